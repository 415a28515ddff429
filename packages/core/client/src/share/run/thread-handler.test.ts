import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PermanentError } from '../../errors/permanent-error.ts';
import { threadHandler } from './thread-handler.ts';

const MODULE = `
class PermanentError extends Error {}
let calls = 0;
export default (value, { attempt }) => {
  while (value === 'loop');
  if (value === 'exit') process.exit(3);
  if (value === 'invalid') throw new PermanentError('invalid');
  return [value, attempt, ++calls];
};`;

test('reuses a thread after a result or an error, and replaces it after an abort or an exit', async () => {
  const handler = threadHandler(new URL(`data:text/javascript,${encodeURIComponent(MODULE)}`));
  const call = (value: string, { signal } = new AbortController()) =>
    handler({ value }, { attempt: 2, lastError: undefined, signal });
  assert.deepEqual(await call('a'), ['a', 2, 1]);
  await assert.rejects(call('invalid'), PermanentError);
  assert.deepEqual(await call('b'), ['b', 2, 2]);
  const timeout = new AbortController();
  const looping = call('loop', timeout);
  timeout.abort(new Error('timed out'));
  await assert.rejects(looping, /timed out/);
  assert.deepEqual(await call('c'), ['c', 2, 1]);
  await assert.rejects(call('exit'), /exited with code 3/);
});

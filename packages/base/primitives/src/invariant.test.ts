import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';

// A violation in this process would fail the test run.
test('publishes a violation even if the caller catches its error', async () => {
  const script = `
    import { subscribe } from 'node:diagnostics_channel';
    import { invariant } from ${JSON.stringify(import.meta.resolve('./invariant.ts'))};
    subscribe('moldau:invariant-violation', (error) => console.log('published', error.message));
    invariant(true, 'first');
    try { invariant(false, 'second'); } catch (error) { console.log('thrown', error.code); }`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script]);
  assert.deepEqual(stdout.trim().split('\n'), ['published second', 'thrown ERR_ASSERTION']);
});

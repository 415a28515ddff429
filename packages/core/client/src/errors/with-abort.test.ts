import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { withAbort } from './with-abort.ts';

test('settles with whichever comes first and removes its abort listener', async () => {
  const abort = new AbortController();
  assert.equal(await withAbort(Promise.resolve(7), abort.signal, 'send'), 7);
  await assert.rejects(withAbort(Promise.reject(new Error('lost')), abort.signal, 'send'), /lost/);
  assert.equal(getEventListeners(abort.signal, 'abort').length, 0);
  const waiting = withAbort(new Promise(() => {}), abort.signal, 'send');
  abort.abort();
  await assert.rejects(waiting, { code: 'ABORTED', message: /send/ });
  await assert.rejects(withAbort(Promise.resolve(7), abort.signal, 'send'), { code: 'ABORTED' });
});

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fairLimit, ReadWindow } from './read-window.ts';

it('reads ahead three times the recent peak, which shrinks to 37 % in five seconds', () => {
  const window = new ReadWindow();
  window.consumed(1000, 10_000, 100);
  // After 1.5 latencies, the first read counts as 368 bytes.
  window.consumed(1000, 10_150, 100);
  assert.equal(Math.round(window.bytes(10_150) / 3), 1368);
  window.consumed(1, 15_150, 100);
  assert.equal(Math.round(window.bytes(15_150) / 3), 503);
});

it('divides what the small readers leave among the large ones', () => {
  const limits = [130, 129, 70, 15].map((totalBytes) => fairLimit([70, 10, 50], totalBytes));
  assert.deepEqual(limits, [Infinity, 69, 30, 5]);
});

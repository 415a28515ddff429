import assert from 'node:assert/strict';
import { it } from 'node:test';
import { StallWatch } from './stall-watch.ts';

it('counts only time without progress while work is pending', () => {
  const watch = new StallWatch();
  watch.sample(0, 5, true);
  watch.sample(1000, 6, true);
  watch.sample(4000, 6, true);
  assert.equal(watch.longestMs, 3000);
  watch.sample(5000, 7, true);
  watch.sample(20_000, 7, false);
  watch.sample(21_000, 7, true);
  assert.equal(watch.longestMs, 3000);
  watch.sample(25_000, 7, true);
  assert.deepEqual([watch.longestMs, watch.endedAtMs], [5000, 25_000]);
});

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { StallWatch } from './stall-watch.ts';

it('counts only time without progress while work is pending', () => {
  const watch = new StallWatch();
  watch.look(0, 5, true);
  watch.look(1000, 6, true);
  watch.look(4000, 6, true);
  assert.equal(watch.longestMs, 3000);
  watch.look(5000, 7, true);
  watch.look(20_000, 7, false);
  watch.look(21_000, 7, true);
  assert.equal(watch.longestMs, 3000);
  watch.look(25_000, 7, true);
  assert.deepEqual([watch.longestMs, watch.endedAtMs], [5000, 25_000]);
});

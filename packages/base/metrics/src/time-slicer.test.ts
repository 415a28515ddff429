import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_SLICE_MS, MIN_SLICE_MS, TimeSlicer } from './time-slicer.ts';

/** Returns the length of a slice that follows `otherWorkMs` of other work. */
async function measureSlice(otherWorkMs: number): Promise<number> {
  let nowMs = 0;
  const slicer = new TimeSlicer({
    now: () => 0,
    monotonic: () => nowMs,
    setTimer: () => assert.fail('no timer is needed'),
    defer(callback) {
      nowMs += otherWorkMs;
      callback();
    },
  });
  nowMs = 1;
  await slicer.yieldIfNeeded();
  const startMs = nowMs;
  let stopMs = nowMs;
  while (slicer.yieldIfNeeded() === undefined) stopMs = nowMs += 2 ** -10;
  return Number((stopMs - startMs).toFixed(2));
}

test('a slice is a third of the other work before it, within its limits', async () => {
  assert.deepEqual(await Promise.all([0, 3, 50].map(measureSlice)), [MIN_SLICE_MS, 1, MAX_SLICE_MS]);
});

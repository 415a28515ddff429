import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Mutex } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { Repeats } from './repeats.ts';

/** Counts the deliveries of a record that repeats every 100 ms for 100 s. */
async function countOccurrences(bytes: number): Promise<number> {
  let nowMs = 0;
  const clock = { now: () => nowMs, monotonic: () => nowMs } as Clock;
  const repeats = new Repeats(clock, clock, new Mutex());
  const repeat = { rule: { every: 100 }, isStarted: true };
  const schedule = { due: { atMs: 0 }, key: null, value: new Uint8Array(bytes), headers: [], repeat };
  let count = 0;
  for (; nowMs < 100_000; count++) {
    const next = await repeats.findSuccessor(schedule, nowMs);
    assert.ok(next.ok && 'atMs' in next.schedule.due);
    repeats.onDelivered(schedule);
    nowMs = next.schedule.due.atMs;
  }
  return count;
}

test('skips occurrences only above 1 MB per second, after a burst of 60 MB', async () => {
  assert.equal(await countOccurrences(90_000), 1000);
  assert.equal(await countOccurrences(1_000_000), 161);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { HeartbeatSchedule } from './heartbeat-schedule.ts';

test("doubles the delay after a change up to the coordinator's interval", () => {
  const schedule = new HeartbeatSchedule(3_000);
  const waits = (count: number): number[] => Array.from({ length: count }, () => schedule.next(5_000));
  assert.deepEqual(waits(9), [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000, 5_000]);
  schedule.reset();
  assert.deepEqual(waits(2), [100, 200]);
});

test('respects a short interval and keeps the previous one if the response has none', () => {
  const schedule = new HeartbeatSchedule(3_000);
  assert.deepEqual([schedule.next(50), schedule.next(0)], [50, 50]);
  const other = new HeartbeatSchedule(150);
  assert.deepEqual([other.next(0), other.next(0)], [100, 150]);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '@moldau/runtime';
import { ProcessingWatchdog } from './handler-invoker.ts';

test('the watchdog reports a task although rounding makes its elapsed time too short', () => {
  let nowMs = 24.1;
  const timers: (() => void)[] = [];
  const clock = {
    monotonic: () => nowMs,
    setTimer: (_delayMs: number, callback: () => void) => void timers.push(callback),
  } as unknown as Clock;
  const overdue: string[] = [];
  new ProcessingWatchdog<string>(clock, 1000, (task) => overdue.push(task)).begin('slow');
  nowMs += 1000;
  assert.ok(nowMs - 24.1 < 1000);
  timers[0]!();
  assert.deepEqual(overdue, ['slow']);
});

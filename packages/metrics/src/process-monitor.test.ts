import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EventLoopMonitor } from './process-monitor.ts';

test('measures how late its timer fires, and the idle fraction of each window', () => {
  let nowMs = 0;
  let busyMs = 0;
  let fire = (): void => {};
  const monitor = new EventLoopMonitor(
    {
      now: () => 0,
      monotonic: () => nowMs,
      setTimer: (_, callback) => {
        fire = callback;
        return { cancel: () => {} };
      },
      defer: () => {},
    },
    () => busyMs,
  );
  nowMs = 350;
  fire();
  assert.deepEqual([monitor.delays.count, monitor.delays.sum, monitor.idleFraction], [1, 0.25, 1]);
  [nowMs, busyMs] = [10_000, 7500];
  fire();
  assert.equal(monitor.idleFraction, 0.25);
  [nowMs, busyMs] = [20_000, 12_500];
  fire();
  assert.equal(monitor.idleFraction, 0.5);
});

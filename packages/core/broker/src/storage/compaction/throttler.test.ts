import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Clock } from '@moldau/runtime';
import { Throttler } from './throttler.ts';

it('yields once the slice has ended, until the next iteration and a timer have passed', async () => {
  let nowMs = 0;
  const deferred: (() => void)[] = [];
  const timers: (() => void)[] = [];
  const clock = {
    monotonic: () => nowMs,
    defer: (callback: () => void) => deferred.push(callback),
    setTimer: (_ms: number, callback: () => void) => timers.push(callback),
  };
  const throttler = new Throttler(clock as unknown as Clock, () => Infinity);
  assert.equal(throttler.yieldIfNeeded(), undefined);
  assert.equal(Array.from({ length: 64 }, () => throttler.countRecord()).indexOf(true), 63);
  nowMs = 1;
  let resumed = false;
  void throttler.yieldIfNeeded()?.then(() => (resumed = true));
  for (const callbacks of [deferred, timers]) {
    assert.equal(resumed, false);
    callbacks.shift()!();
    await nextTurn();
  }
  assert.equal(resumed, true);
});

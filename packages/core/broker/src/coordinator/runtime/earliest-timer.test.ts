import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { EarliestTimer } from './earliest-timer.ts';

test('fires at the earliest deadline and ignores later ones until it is set again', () => {
  const clock = new SimulatedClock();
  const start = clock.monotonic();
  const fired: number[] = [];
  const timer = new EarliestTimer(clock, () => fired.push(clock.monotonic() - start));
  timer.setTo(start + 50);
  timer.setTo(start + 20);
  timer.setTo(start + 80);
  timer.setTo(Infinity);
  clock.advance(100);
  assert.deepEqual(fired, [20]);
  timer.setTo(start + 90);
  clock.advance(0);
  assert.deepEqual(fired, [20, 100], 'a deadline in the past fires immediately');
});

test('a cancelled timer does not fire and can be set to a later time', () => {
  const clock = new SimulatedClock();
  const start = clock.monotonic();
  let fired = 0;
  const timer = new EarliestTimer(clock, () => (fired += 1));
  timer.setTo(start + 10);
  timer.cancel();
  timer.setTo(start + 30);
  clock.advance(20);
  assert.equal(fired, 0);
  clock.advance(10);
  assert.equal(fired, 1);
});

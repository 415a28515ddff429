import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ChangeTracker } from '../../partition/change-tracker.ts';
import { DelayedFetches } from './delayed-fetches.ts';

test('a wakeup that arrives during a read causes exactly one more read', async () => {
  const clock = new SimulatedClock();
  const wait = new DelayedFetches(clock, { maxFetches: 1, maxPartitions: 1 }).open(
    new ChangeTracker(() => []),
    500,
  )!;
  const next = () => {
    const reason = wait.next();
    clock.advance(300);
    return reason;
  };
  wait.wake();
  clock.advance(1);
  const reasons = [next(), next()];
  assert.equal(await Promise.race([reasons[0], Promise.resolve('asleep')]), 'records');
  assert.equal(await reasons[1], 'time');
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { CompletionWaiters } from './transaction-shards.ts';

test('wakes all waiters of the completed ID and no others', async () => {
  const clock = new SimulatedClock();
  const waiters = new CompletionWaiters(clock);
  const waiting = [
    waiters.waitForCompletion('a', 10),
    waiters.waitForCompletion('a', 10),
    waiters.waitForCompletion('b', 10),
  ];
  waiters.notifyCompleted('a');
  waiters.notifyCompleted('nobody');
  clock.advance(10);
  assert.deepEqual(await Promise.all(waiting), [true, true, false]);
});

test('resolves with false for a zero timeout or once the timeout expires', async () => {
  const clock = new SimulatedClock();
  const waiters = new CompletionWaiters(clock);
  assert.equal(await waiters.waitForCompletion('a', 0), false);
  const early = waiters.waitForCompletion('a', 5);
  const late = waiters.waitForCompletion('a', 20);
  clock.advance(5);
  assert.equal(await early, false);
  waiters.notifyCompleted('a');
  assert.equal(await late, true);
  assert.equal(clock.pending, 0, 'no timer is left');
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { RateLimiter } from './rate-limiter.ts';

test('admits a burst and then the rate, however long the client was idle', () => {
  const clock = new SimulatedClock();
  const limiter = new RateLimiter(clock, 100, 10_000);
  const admitted = [0, 1000, 3_600_000].map((idleMs) => {
    clock.advance(idleMs);
    let count = 0;
    for (; limiter.delayMs('a') === 0; count++) limiter.charge('a', 1);
    return count;
  });
  assert.deepEqual(admitted, [1000, 100, 1000]);
  assert.equal(limiter.delayMs('b'), 0);
});

test('remembers a debt among 50,000 clients, and forgets it among 100,000', () => {
  const limiter = new RateLimiter(new SimulatedClock(), 1, 10_000);
  limiter.charge('a', 64);
  const delays = ['x', 'y'].map((prefix) => {
    for (let index = 0; index < 50_000; index++) limiter.charge(prefix + index, 1);
    return limiter.delayMs('a');
  });
  assert.deepEqual(delays, [55_000, 0]);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimiter } from './pace.ts';

test('spaces records evenly from the start and does not delay a late caller', () => {
  const limiter = new RateLimiter(10, 1000);
  assert.equal(limiter.next(1000), 0);
  assert.equal(limiter.next(1000), 100);
  assert.equal(limiter.next(1150), 50);
  assert.equal(limiter.next(2000), 0);
});

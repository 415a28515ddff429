import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimiter } from './rate-limiter.ts';

test('delays a fetch until the previous responses are paid, and gives no credit for idle time', () => {
  const limiter = new RateLimiter();
  limiter.record(1_000_000, 0);
  assert.equal(limiter.delayMs(0), 0);
  limiter.bytesPerSecond = 1000;
  limiter.record(500, 60_000);
  limiter.record(1500, 60_000);
  assert.deepEqual(
    [60_000, 61_500, 62_000].map((nowMs) => limiter.delayMs(nowMs)),
    [2000, 500, 0],
  );
});

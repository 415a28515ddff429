import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ShareRateLimits } from './share-rate-limits.ts';

const createLimits = () => new ShareRateLimits(() => ({ records: 5, windowMs: 1000 }));

test('frees a permit one window after it was taken, or when it is returned', () => {
  const limits = createLimits();
  const take = (nowMs: number) => limits.take('group', 1, 9, nowMs);
  limits.release('group', take(0).grantId, 2);
  assert.deepEqual(
    [600, 999, 1000, 1599, 1600].map((nowMs) => take(nowMs).permits),
    [2, 0, 3, 0, 2],
  );
  assert.equal(take(1700).retryAfterMs, 300);
});

test('serves denied brokers in turn, and skips one that does not ask again', () => {
  const limits = createLimits();
  const take = (brokerId: number, nowMs: number) => limits.take('group', brokerId, 5, nowMs).permits;
  assert.deepEqual([take(1, 0), take(2, 50), take(1, 1000), take(2, 1001), take(2, 2500)], [5, 0, 0, 5, 5]);
});

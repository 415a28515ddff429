// Tests when JoinGroup and SyncGroup are resent.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { JoinRetry } from './join-retry.ts';

const createRetry = (): JoinRetry => new JoinRetry((failures) => 100 * failures);

test('resends after 4, 8, 16, 30 and 30 s without a response', () => {
  const retry = createRetry();
  const times = [0];
  retry.startAttempt(0, true);
  while (times.length < 7) {
    times.push(retry.due);
    retry.startAttempt(retry.due, true);
  }
  assert.deepEqual(times, [0, 4_000, 12_000, 28_000, 58_000, 88_000, 118_000]);
});

test("accepts only the latest attempt's response, and then resets the resend delay", () => {
  const retry = createRetry();
  const first = retry.startAttempt(0, true);
  const second = retry.startAttempt(4_000, true);
  assert.equal(retry.tryComplete(first), false);
  assert.equal(retry.due, 12_000);
  assert.equal(retry.tryComplete(second), true);
  assert.equal(retry.due, Infinity);
  retry.startAttempt(20_000, true);
  assert.equal(retry.due, 24_000);
});

test('markOverdue() allows one more second and never extends the wait', () => {
  const retry = createRetry();
  retry.startAttempt(0, true);
  retry.markOverdue(500);
  retry.markOverdue(1_400);
  assert.equal(retry.due, 1_500);
  retry.cancel();
  retry.markOverdue(2_000);
  assert.equal(retry.due, Infinity);
});

test('does not resend a request that the coordinator cannot delay', () => {
  const retry = createRetry();
  retry.startAttempt(0, false);
  assert.equal(retry.due, Infinity);
});

test('grows the backoff with failures and resets it on any coordinator response', () => {
  const retry = createRetry();
  const waits = [1, 2, 3].map(() => {
    retry.scheduleRetry(1_000, 'cut');
    return retry.due - 1_000;
  });
  assert.deepEqual(waits, [100, 200, 300]);
  retry.resetBackoff();
  retry.scheduleRetry(1_000, 'cut again');
  assert.equal(retry.due, 1_100);
  // The failure count resets only when the join succeeds.
  assert.deepEqual(retry.failures, { count: 4, reason: 'cut again' });
  retry.succeeded();
  assert.equal(retry.failures.count, 0);
});

// Tests when JoinGroup and SyncGroup are resent.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Entry } from './entry.ts';

const entry = (): Entry => new Entry((failures) => 100 * failures);

test('resends after 4, 8, 16, 30 and 30 s without a response', () => {
  const under = entry();
  const times = [0];
  under.send(0, true);
  while (times.length < 7) {
    times.push(under.due);
    under.send(under.due, true);
  }
  assert.deepEqual(times, [0, 4_000, 12_000, 28_000, 58_000, 88_000, 118_000]);
});

test('accepts only the latest attempt\'s response, and then resets the resend delay', () => {
  const under = entry();
  const first = under.send(0, true);
  const second = under.send(4_000, true);
  assert.equal(under.answered(first), false);
  assert.equal(under.due, 12_000);
  assert.equal(under.answered(second), true);
  assert.equal(under.due, Infinity);
  under.send(20_000, true);
  assert.equal(under.due, 24_000);
});

test('markOverdue() allows one more second and never extends the wait', () => {
  const under = entry();
  under.send(0, true);
  under.doubt(500);
  under.doubt(1_400);
  assert.equal(under.due, 1_500);
  under.drop();
  under.doubt(2_000);
  assert.equal(under.due, Infinity);
});

test('does not resend a request that the coordinator cannot delay', () => {
  const under = entry();
  under.send(0, false);
  assert.equal(under.due, Infinity);
});

test('grows the backoff with failures and resets it on any coordinator response', () => {
  const under = entry();
  const waits = [1, 2, 3].map(() => {
    under.later(1_000, 'cut');
    return under.due - 1_000;
  });
  assert.deepEqual(waits, [100, 200, 300]);
  under.coordinatorAnswered();
  under.later(1_000, 'cut again');
  assert.equal(under.due, 1_100);
  // The failure count resets only when the join succeeds.
  assert.deepEqual(under.failures, { count: 4, why: 'cut again' });
  under.succeeded();
  assert.equal(under.failures.count, 0);
});

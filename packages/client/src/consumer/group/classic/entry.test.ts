// Tests when JoinGroup and SyncGroup are resent.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Entry } from './entry.ts';

const entry = (): Entry => new Entry((failures) => 100 * failures);

test('without an answer it is sent again after 4, 8, 16, 30 and again 30 s', () => {
  const under = entry();
  const times = [0];
  under.send(0, true);
  while (times.length < 7) {
    times.push(under.due);
    under.send(under.due, true);
  }
  assert.deepEqual(times, [0, 4_000, 12_000, 28_000, 58_000, 88_000, 118_000]);
});

test('an answer counts for the last attempt only, and patience begins anew after it', () => {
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

test('doubt leaves one more second, and never makes the wait longer', () => {
  const under = entry();
  under.send(0, true);
  under.doubt(500);
  under.doubt(1_400);
  assert.equal(under.due, 1_500);
  under.drop();
  under.doubt(2_000);
  assert.equal(under.due, Infinity);
});

test('what cannot be held back is not sent again for want of an answer', () => {
  const under = entry();
  under.send(0, false);
  assert.equal(under.due, Infinity);
});

test('the back-off grows with failures, and begins anew once the coordinator has answered anything', () => {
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

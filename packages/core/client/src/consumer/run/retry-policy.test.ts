import assert from 'node:assert/strict';
import { test } from 'node:test';

import { RetryPolicy } from './retry-policy.ts';

const middle = { integer: (bound: number) => bound / 2, bytes: (count: number) => new Uint8Array(count) };

test('grows the delay by the factor up to the maximum, until the attempts are exhausted', () => {
  const policy = new RetryPolicy({ attempts: 5, backoff: { initial: 100, max: 350, factor: 2 } }, middle);
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((attempt) => policy.nextDelay(new Error('no'), attempt)),
    [100, 200, 350, 350, undefined],
  );
});

test('applies jitter in both directions', () => {
  const lowest = new RetryPolicy({ backoff: { initial: 100, jitter: 0.5 } }, { ...middle, integer: () => 0 });
  const highest = new RetryPolicy(
    { backoff: { initial: 100, jitter: 0.5 } },
    { ...middle, integer: (bound) => bound - 1 },
  );
  assert.equal(lowest.nextDelay(undefined, 1), 50);
  assert.equal(Math.round(highest.nextDelay(undefined, 1)!), 150);
});

test('does not retry an error that retryIf rejects', () => {
  const policy = new RetryPolicy({ attempts: 2, retryIf: (error) => error !== 'poison' }, middle);
  assert.equal(policy.nextDelay('poison', 1), undefined);
  assert.equal(policy.nextDelay('passing', 1), 200);
});

test('rejects an invalid option and names it', () => {
  assert.throws(() => new RetryPolicy({ attempts: 0 }, middle), /INVALID_ARGUMENT: retry\.attempts/);
  assert.throws(
    () => new RetryPolicy({ backoff: { initial: Number.NaN } }, middle),
    /retry\.backoff\.initial/,
  );
});

import assert from 'node:assert/strict';
import { it } from 'node:test';

import { KafkaJSNonRetriableError } from './errors.ts';
import { retryBackoffMs, resolveRetryPolicy, totalRetryTimeMs } from './retry.ts';

it('backoff grows by the multiplier, has jitter and is capped at maxRetryTime', () => {
  const policy = resolveRetryPolicy({ initialRetryTime: 100, multiplier: 3, factor: 0.1, maxRetryTime: 800 });
  const backoffs = (random: number): number[] =>
    [1, 2, 3].map((failures) =>
      retryBackoffMs(policy, failures, { integer: (bound) => Math.floor(random * bound) }),
    );
  assert.deepEqual(backoffs(0.5), [100, 300, 800]);
  assert.deepEqual(backoffs(0), [90, 270, 800]);
});

it('later options override earlier ones, and invalid values are rejected', () => {
  assert.equal(resolveRetryPolicy({ retries: 8 }, undefined, { retries: 2 }).retries, 2);
  assert.throws(() => resolveRetryPolicy({ retries: -1 }), KafkaJSNonRetriableError);
});

it('the total time is one timeout per attempt plus the backoffs', () => {
  const policy = resolveRetryPolicy({ initialRetryTime: 100, multiplier: 2, factor: 0, retries: 2 });
  assert.equal(totalRetryTimeMs(policy, 1_000), 3_300);
});

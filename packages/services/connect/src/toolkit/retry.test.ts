import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { retryPolicy } from './retry-config.ts';
import { isRejection, retry, type RetryOptions } from './retry.ts';

/** Retries an operation that always fails, and returns the backoffs until the task fails. */
async function listBackoffs(limits: Partial<RetryOptions>): Promise<number[]> {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const backoffs: number[] = [];
  const options: RetryOptions = {
    clock: scheduler.clock,
    random: scheduler.random,
    timeoutMs: -1,
    maxBackoffMs: 60_000,
    onFailure: (_, ms) => assert.ok(backoffs.push(ms) < 100, 'the retries do not end'),
    onRecovery() {},
    ...limits,
  };
  const retrying = retry(options, new AbortController().signal, () => Promise.reject(new RetriableError()));
  await scheduler.run(assert.rejects(retrying, ConnectorFailure));
  return backoffs;
}

for (const limit of [0, 3])
  test(`retries exactly ${limit} times with max.retries=${limit}`, async () => {
    const policy = retryPolicy({ 'max.retries': limit, 'retry.backoff.ms': undefined });
    assert.equal((await listBackoffs(policy)).length, limit);
  });

test('backs off from retry.backoff.ms up to the maximum', async () => {
  const policy = retryPolicy({ 'max.retries': 8, 'retry.backoff.ms': 2000 });
  const backoffs = await listBackoffs({ ...policy, maxBackoffMs: 4000 });
  // A backoff has a jitter.
  assert.ok(Math.min(...backoffs) >= 1000 && Math.max(...backoffs) <= 5000, backoffs.join());
});

test('a missing ACL is a rejection, but a password that is being rotated and an outage are not', () => {
  const codes = ['TOPIC_AUTHORIZATION_FAILED', 'SASL_AUTHENTICATION_FAILED', 'TIMED_OUT'] as const;
  assert.deepEqual(
    codes.filter((code) => isRejection(new KafkaError(code))),
    ['TOPIC_AUTHORIZATION_FAILED'],
  );
});

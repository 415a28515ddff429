// The KafkaJS retry policy.
//
// Invariant: the n-th backoff (from 0) is initialRetryTime * multiplier^n, with jitter of ±`factor`, capped
// at maxRetryTime.

import { backoff } from '@moldau/primitives';
import type { Random } from '@moldau/runtime';
import { KafkaJSNonRetriableError } from './errors.ts';

export interface RetryOptions {
  /** Maximum backoff in ms. Default: 30,000. */
  maxRetryTime?: number;
  /** Initial backoff in ms. Default: 300. */
  initialRetryTime?: number;
  /** Jitter, as a fraction of the backoff. Default: 0.2. */
  factor?: number;
  /** Exponential growth factor. Default: 2. */
  multiplier?: number;
  /** Maximum number of retries. Default: 5. */
  retries?: number;
  /**
   * Consumers only: decides whether to restart after a crash. By default, a consumer restarts after a
   * retriable error.
   */
  restartOnFailure?: (error: Error) => Promise<boolean>;
}

export interface RetryPolicy {
  readonly maxRetryTime: number;
  readonly initialRetryTime: number;
  readonly factor: number;
  readonly multiplier: number;
  readonly retries: number;
}

export function resolveRetryPolicy(...options: readonly (RetryOptions | undefined)[]): RetryPolicy {
  const merged = Object.assign({}, ...options) as RetryOptions;
  return {
    maxRetryTime: nonNegative('maxRetryTime', merged.maxRetryTime ?? 30_000),
    initialRetryTime: nonNegative('initialRetryTime', merged.initialRetryTime ?? 300),
    factor: nonNegative('factor', merged.factor ?? 0.2),
    multiplier: nonNegative('multiplier', merged.multiplier ?? 2),
    retries: nonNegative('retries', merged.retries ?? 5),
  };
}

function nonNegative(name: string, value: number): number {
  if (typeof value === 'number' && value >= 0) return value;
  throw new KafkaJSNonRetriableError(`retry.${name} must be a non-negative number, but is ${String(value)}`);
}

/**
 * Returns the backoff in ms.
 *
 * @param failures the number of consecutive failures, at least 1
 */
export function retryBackoffMs(
  policy: RetryPolicy,
  failures: number,
  random: Pick<Random, 'integer'>,
): number {
  const { initialRetryTime: initial, multiplier: factor, factor: jitter, maxRetryTime } = policy;
  const delay = backoff({ initial, factor, jitter }, failures, random);
  // KafkaJS applies `maxRetryTime` after the jitter.
  return Math.min(Math.ceil(delay), maxRetryTime);
}

/** Returns the total time in ms for a call with all its retries, if each attempt takes `timeout`. */
export function totalRetryTimeMs(policy: RetryPolicy, timeout: number): number {
  let time = timeout;
  for (let failures = 1; failures <= Math.min(policy.retries, 1_000); failures++)
    time += timeout + retryBackoffMs(policy, failures, { integer: (bound) => Math.floor(bound / 2) });
  return Math.min(Math.ceil(time), 2 ** 31 - 1);
}

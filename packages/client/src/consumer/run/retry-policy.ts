// The retry policy for failed handler calls.

import { backoff, type BackoffPolicy } from '@moldau/primitives';
import type { Random } from '@moldau/runtime';

import { isSerdeLoadError } from '../../cluster/load-serde.ts';
import { clientError } from '../../errors/kafka-error.ts';

/** Controls how a failed handler call is retried. Durations are in milliseconds. */
export interface RetryOptions {
  /**
   * Maximum number of handler calls per record, including the first. `Infinity` retries forever. Default: 3.
   */
  readonly attempts?: number;
  readonly backoff?: {
    /** Delay before the first retry, in ms. Default: 200. */
    readonly initial?: number;
    /** Maximum delay before jitter, in ms. Default: 30,000. */
    readonly max?: number;
    /** Multiplier applied to the delay after each retry. Default: 2. */
    readonly factor?: number;
    /**
     * Random variation as a fraction of the delay, so that records that failed together do not retry
     * together. Default: 0.2.
     */
    readonly jitter?: number;
  };
  /** Returns whether an error should be retried. Default: all errors are retried. */
  readonly retryIf?: (error: unknown, attempt: number) => boolean;
}

export class RetryPolicy {
  readonly #attempts: number;
  readonly #backoff: BackoffPolicy;
  readonly #retryIf: (error: unknown, attempt: number) => boolean;
  readonly #random: Random;

  /** @throws KafkaError INVALID_ARGUMENT if an option is out of range */
  constructor(options: RetryOptions, random: Random) {
    this.#attempts = checkMinimum(options.attempts ?? 3, 1, 'retry.attempts');
    this.#backoff = {
      initial: checkMinimum(options.backoff?.initial ?? 200, 0, 'retry.backoff.initial'),
      max: checkMinimum(options.backoff?.max ?? 30_000, 0, 'retry.backoff.max'),
      factor: checkMinimum(options.backoff?.factor ?? 2, 1, 'retry.backoff.factor'),
      jitter: checkMinimum(options.backoff?.jitter ?? 0.2, 0, 'retry.backoff.jitter'),
    };
    this.#retryIf = options.retryIf ?? (() => true);
    this.#random = random;
  }

  /** Returns the delay in ms before the next attempt, or undefined if the call must not be retried. */
  nextDelay(error: unknown, attempt: number): number | undefined {
    // The handler could not send a record, for example because a schema registry is down. That says nothing
    // about the handler's record, so it must not use up the attempts.
    if (isSerdeLoadError(error) && error.retriable) return this.backoffMs(attempt);
    if (attempt >= this.#attempts || !this.#retryIf(error, attempt)) return undefined;
    return this.backoffMs(attempt);
  }

  /** Returns the backoff in ms after `failures` failures, ignoring the attempt limit. */
  backoffMs(failures: number): number {
    return backoff(this.#backoff, failures, this.#random);
  }
}

function checkMinimum(value: number, min: number, name: string): number {
  if (typeof value === 'number' && value >= min) return value;
  throw clientError('INVALID_ARGUMENT', `${name} must be a number of at least ${min}, got ${String(value)}`);
}

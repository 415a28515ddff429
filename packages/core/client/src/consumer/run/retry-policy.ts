// The retry policy for failed handler calls.

import { backoff, type BackoffPolicy, type JitterSource, type OptionRules } from '@moldau/primitives';
import { MAX_SCHEDULE_MS } from '@moldau/protocol/records/schedule';

import { isSerdeLoadError } from '../../cluster/load-serde.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { PermanentError } from '../../errors/permanent-error.ts';

const CONSUMER_DEFAULTS = { attempts: 3, initial: 200, max: 30_000 };

/** Controls how a failed handler call is retried. Durations are in milliseconds. */
export interface RetryOptions {
  /**
   * Maximum number of handler calls per record, including the first. `Infinity` retries forever. Default: 3.
   */
  readonly attempts?: number;
  readonly backoff?: {
    /** Delay before the first retry, in ms. Default: 200. */
    readonly initial?: number;
    /** Maximum delay before jitter, in ms. Default: 30,000, or `initial` if that is longer. */
    readonly max?: number;
    /** Multiplier applied to the delay after each retry. Default: 2. */
    readonly factor?: number;
    /**
     * Random variation as a fraction of the delay, so that records that failed together do not retry
     * together. Default: 0.2.
     */
    readonly jitter?: number;
  };
  /** Returns whether an error should be retried. Default: every error except a `PermanentError`. */
  readonly retryIf?: (error: unknown, attempt: number) => boolean;
}

/**
 * Retries a failed record through the scheduler, so that it blocks neither its partition nor a worker. The
 * record waits in the topic `_retries.GROUP`, which only the failing group reads. It loses its order.
 */
export interface ScheduledRetryOptions extends Omit<RetryOptions, 'backoff' | 'attempts'> {
  /** The delay before each retry, in ms, such as `[10_000, 600_000, 21_600_000]`. */
  readonly backoff: readonly number[];
  /**
   * Maximum number of handler calls per record, including the first. The last delay is repeated as needed.
   * Default: one more than the number of delays.
   */
  readonly attempts?: number;
}

export const RETRY_RULES: OptionRules<RetryOptions | ScheduledRetryOptions> = {
  attempts: true,
  backoff: { initial: 'duration', max: 'duration', factor: true, jitter: true },
  retryIf: true,
};

export class RetryPolicy {
  readonly #given: {
    readonly options: RetryOptions | ScheduledRetryOptions;
    readonly defaults: typeof CONSUMER_DEFAULTS;
  };
  readonly #attempts: number;
  readonly #backoff: BackoffPolicy;
  readonly #retryIf: (error: unknown, attempt: number) => boolean;
  readonly #random: JitterSource;
  /** The delays of scheduled retries. Empty if retries wait in this process. */
  readonly #delays: readonly number[];

  /** @throws KafkaError INVALID_ARGUMENT if an option is out of range */
  constructor(
    options: RetryOptions | ScheduledRetryOptions,
    random: JitterSource,
    defaults = CONSUMER_DEFAULTS,
  ) {
    if (typeof options !== 'object' || Array.isArray(options))
      throw clientError('INVALID_ARGUMENT', 'retry must be an object, such as { attempts: 5 }');
    const isScheduled = isScheduledRetry(options);
    this.#delays = isScheduled ? checkDelays(options.backoff) : [];
    const attempts = options.attempts ?? (isScheduled ? this.#delays.length + 1 : defaults.attempts);
    this.#attempts = checkMinimum(attempts, 1, 'retry.attempts');
    const policy = isScheduled ? undefined : options.backoff;
    if (policy !== undefined && typeof policy !== 'object')
      throw clientError(
        'INVALID_ARGUMENT',
        `retry.backoff must be an object or an array, got ${String(policy)}`,
      );
    this.#backoff = {
      initial: checkMinimum(policy?.initial ?? defaults.initial, 0, 'retry.backoff.initial'),
      max: checkMinimum(policy?.max ?? Math.max(defaults.max, policy?.initial ?? 0), 0, 'retry.backoff.max'),
      factor: checkMinimum(policy?.factor ?? 2, 1, 'retry.backoff.factor'),
      jitter: checkMinimum(policy?.jitter ?? 0.2, 0, 'retry.backoff.jitter'),
    };
    this.#retryIf = options.retryIf ?? (() => true);
    this.#random = random;
    this.#given = { options, defaults };
  }

  /** Returns this policy with some of its options replaced. */
  with(overrides: RetryOptions | undefined): RetryPolicy {
    if (overrides === undefined) return this;
    const { options, defaults } = this.#given;
    return new RetryPolicy({ ...(options as RetryOptions), ...overrides }, this.#random, defaults);
  }

  /** Returns the delay in ms before the next attempt, or undefined if this process must not retry. */
  nextDelay(error: unknown, attempt: number): number | undefined {
    // The handler could not send a record, for example because a schema registry is down. That says nothing
    // about the handler's record, so it must not use up the attempts.
    if (isSerdeLoadError(error) && error.retriable) return this.backoffMs(attempt);
    return this.#delays.length === 0 && this.#allows(error, attempt) ? this.backoffMs(attempt) : undefined;
  }

  /** Returns the delay in ms of a scheduled retry, or undefined if there must be none. */
  scheduledDelay(error: unknown, attempt: number): number | undefined {
    if (!this.#allows(error, attempt)) return undefined;
    if (this.#delays.length === 0) return Math.min(MAX_SCHEDULE_MS, this.backoffMs(attempt));
    return this.#delays[Math.min(attempt, this.#delays.length) - 1];
  }

  #allows(error: unknown, attempt: number): boolean {
    return attempt < this.#attempts && !(error instanceof PermanentError) && this.#retryIf(error, attempt);
  }

  /** Returns the backoff in ms after `failures` failures, ignoring the attempt limit. */
  backoffMs(failures: number): number {
    return backoff(this.#backoff, failures, this.#random);
  }
}

export function isScheduledRetry(
  options: RetryOptions | ScheduledRetryOptions | undefined,
): options is ScheduledRetryOptions {
  return Array.isArray(options?.backoff);
}

function checkDelays(delays: readonly number[]): readonly number[] {
  if (delays.length > 0 && delays.every((ms) => typeof ms === 'number' && ms >= 0 && ms <= MAX_SCHEDULE_MS))
    return [...delays];
  throw clientError(
    'INVALID_ARGUMENT',
    `retry.backoff must list at least one delay in ms, got [${delays.join()}]`,
  );
}

function checkMinimum(value: number, min: number, name: string): number {
  if (typeof value === 'number' && value >= min) return value;
  throw clientError('INVALID_ARGUMENT', `${name} must be a number of at least ${min}, got ${String(value)}`);
}

// Options of `consumer.run()`. Durations are in milliseconds.

import { inspect } from 'node:util';
import type { OptionRules } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import type { Logger } from '../../diagnostics/logger.ts';
import { clientError } from '../../errors/kafka-error.ts';
import type { DeadLetterProducer } from './dead-letter.ts';
import type { RetryTarget } from './failure-writer.ts';
import type { OnFailure } from './on-failure.ts';
import { RETRY_RULES, type RetryOptions, type ScheduledRetryOptions } from './retry-policy.ts';
import type { StallTracker } from './stall-tracker.ts';
import type { ProcessingOrder, SchedulerLimits } from './task-scheduler.ts';

/** The context of one handler call. */
export interface ProcessingContext {
  /**
   * Aborted when the handler's result will be ignored: the partition was lost, its revocation timed out, its
   * position changed (reason POSITION_MOVED), or the handler exceeded `drainTimeout`. Pass it to cancellable
   * operations.
   */
  readonly signal: AbortSignal;
  /**
   * Aborted when the partition is being revoked or the run is stopping. The handler is still allowed to
   * finish, and its record then counts as processed. If a handler that has accessed this signal throws after
   * the abort, the record is redelivered to the partition's next owner.
   */
  readonly stopSignal: AbortSignal;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The message of the previous attempt's error, or undefined in the first attempt. */
  readonly lastError: string | undefined;
}

/**
 * Options of the watchdog, which detects slow handlers. The action `report` publishes an event on
 * `moldau.processing` and sets the consumer's status to `stalled`. The action `leave` also fails the run and
 * leaves the group.
 */
export interface WatchdogOptions {
  /**
   * Time in ms after which a handler call counts as slow. `Infinity` disables the watchdog. Default: 300,000.
   */
  readonly after?: number;
  /**
   * What to do about a slow handler. With the default, `report`, the member stays in its group, unlike a Java
   * consumer that exceeds `max.poll.interval.ms`.
   */
  readonly action?: 'report' | 'leave';
}

interface CommonRunOptions {
  /** Maximum number of concurrent handler calls. Default: 1. */
  readonly concurrency?: number;
  /**
   * The ordering guarantee. Default: `partition`.
   * - `partition`: one record per partition at a time.
   * - `key`: one record per key at a time. Records without a key keep their partition order.
   * - `none`: no ordering.
   */
  readonly order?: ProcessingOrder;
  /**
   * By default, a failed record is retried in this process, and holds back the records after it. With a list
   * of delays as `backoff`, it is retried through the scheduler, and the partition continues.
   */
  readonly retry?: RetryOptions | ScheduledRetryOptions;
  /**
   * What to do with a record that fails all attempts or cannot be deserialized: send a `deadLetter()`, `skip`
   * it or `stop`. Default: `stop`, which makes `run()` throw the error.
   */
  readonly onFailure?: OnFailure;
  readonly watchdog?: WatchdogOptions;
  /** Stops the run gracefully: no new call starts, running calls finish and their offsets are committed. */
  readonly signal?: AbortSignal;
  /** Maximum time in ms that a stopping run waits for handlers. Default: 30,000. */
  readonly drainTimeout?: number;
  /** Maximum number of polled but unfinished records, across all partitions. Default: 2,000. */
  readonly maxRecords?: number;
  /** Maximum estimated size of the polled but unfinished records, in bytes. Default: 32 MiB. */
  readonly maxBytes?: number;
  /**
   * Maximum number of records of one partition that are polled beyond its first unfinished record. Default:
   * 250.
   */
  readonly maxRecordsPerPartition?: number;
}

interface RecordRunOptions<R> extends CommonRunOptions {
  readonly handler: (record: R, context: ProcessingContext) => unknown;
  readonly batch?: undefined;
}

interface BatchRunOptions<R> extends CommonRunOptions {
  /**
   * Processes consecutive records of one partition or key. A batch that fails all attempts is retried record
   * by record, and records that still fail go to `onFailure`.
   */
  readonly handler: (records: readonly R[], context: ProcessingContext) => unknown;
  readonly batch: {
    /** Maximum number of records per batch. The run never waits to fill a batch. */
    readonly records: number;
  };
}

export type RunOptions<R> = RecordRunOptions<R> | BatchRunOptions<R>;

/** What a run needs from its consumer. */
export interface RunContext {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The client's `Cluster`. It is used to detect that a handler is closing its own client. */
  readonly owner?: object;
  /** Returns the default dead-letter producer. Called when the first dead letter is sent. */
  readonly deadLetters?: () => DeadLetterProducer;
  /** Set if the run has scheduled retries. */
  readonly retries?: RetryTarget | undefined;
  /** Collects stall reasons for `consumer.status`. */
  readonly stallTracker: StallTracker;
  /** Leaves the group, for the watchdog's `leave` action. */
  readonly leave?: () => Promise<void>;
}

const ORDERS: readonly ProcessingOrder[] = ['partition', 'key', 'none'];

export const RUN_OPTION_RULES: OptionRules<RunOptions<never>> = {
  handler: true,
  batch: { records: true },
  concurrency: true,
  order: true,
  retry: RETRY_RULES,
  onFailure: 'opaque',
  watchdog: { after: 'duration', action: true },
  signal: true,
  drainTimeout: 'duration',
  maxRecords: true,
  maxBytes: true,
  maxRecordsPerPartition: true,
};

/**
 * Validates the limits of a run and applies their defaults.
 *
 * @throws KafkaError INVALID_ARGUMENT if an option is invalid
 */
export function resolveLimits(options: RunOptions<never>): SchedulerLimits {
  if (typeof options.handler !== 'function')
    throw clientError('INVALID_ARGUMENT', 'run() requires a `handler` function');
  const order = options.order ?? 'partition';
  if (!ORDERS.includes(order))
    throw clientError(
      'INVALID_ARGUMENT',
      `order must be 'partition', 'key' or 'none', got ${order as string}`,
    );
  return {
    order,
    concurrency: positiveInteger(options.concurrency ?? 1, 'concurrency'),
    batch: positiveInteger(options.batch?.records ?? 1, 'batch.records'),
    maxRecords: positiveInteger(options.maxRecords ?? 2_000, 'maxRecords'),
    maxBytes: positiveInteger(options.maxBytes ?? 32 * 1024 * 1024, 'maxBytes'),
    maxRecordsPerPartition: positiveInteger(options.maxRecordsPerPartition ?? 250, 'maxRecordsPerPartition'),
  };
}

function positiveInteger(value: number, name: string): number {
  if (Number.isSafeInteger(value) && value >= 1) return value;
  throw clientError('INVALID_ARGUMENT', `${name} must be a positive integer, got ${inspect(value)}`);
}

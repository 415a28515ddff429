// Options of `exactlyOnce()`. Durations are in milliseconds.

import type { Clock, Random } from '@moldau/runtime';

import type { GroupMetadata } from '../consumer/membership.ts';
import type { RecordSource } from '../consumer/record-source.ts';
import type { OnFailure } from '../consumer/run/on-failure.ts';
import type { RetryOptions } from '../consumer/run/retry-policy.ts';
import type { Logger } from '../diagnostics/logger.ts';
import type { Status } from '../diagnostics/status.ts';
import type { Transaction, TransactionOptions } from '../producer/transaction/transactional-producer.ts';

/**
 * The part of a group consumer that `exactlyOnce()` uses. Do not read from the consumer with `for await` or
 * `run()` while `exactlyOnce()` is running.
 */
export interface ExactlyOnceConsumer<R> {
  readonly source: RecordSource<R>;
  readonly groupMetadata: GroupMetadata | undefined;
}

/** The part of a transactional producer that `exactlyOnce()` uses. */
interface ExactlyOnceProducer {
  readonly transactionTimeout?: number;
  readonly status?: Status;
  transaction<T>(body: (tx: Transaction) => Promise<T> | T, options?: TransactionOptions): Promise<T>;
}

export interface ExactlyOnceOptions {
  readonly producer: ExactlyOnceProducer;
  /**
   * Maximum number of input records per transaction. Default: 1,000. If the handler is slow, it gets fewer
   * records, so that it finishes well within the producer's `transactionTimeout`.
   */
  readonly maxRecords?: number;
  /**
   * Maximum time in ms to collect records for a transaction, measured from the arrival of its first record.
   * Default: 100.
   */
  readonly maxWait?: number;
  /**
   * How a failed transaction is retried. If the handler throws, the transaction is aborted and its records
   * are redelivered. Default: 3 attempts, after which `onFailure` applies.
   */
  readonly retry?: RetryOptions;
  /**
   * What to do when a batch fails all attempts. Default: `stop`, which throws the error.
   *
   * With `skip` or `deadLetter()`, each record is retried in its own transaction. A record that still fails,
   * or cannot be deserialized, is skipped or dead-lettered in the transaction that commits its offset. Do not
   * pass a `producer` to `deadLetter()`, because the transaction sends the dead letter.
   */
  readonly onFailure?: OnFailure;
  /** Stops the loop after committing the open transaction. */
  readonly signal?: AbortSignal;
}

export interface ExactlyOnceContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Used in diagnostics events. */
  readonly clientId?: string;
}

/**
 * Processes the records of one transaction. The records of each partition are in order. Send all output
 * through `tx`.
 */
export type ExactlyOnceHandler<R> = (records: readonly R[], tx: Transaction) => unknown;

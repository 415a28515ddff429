// The public types of a running application.

import type { Logger, OnFailure, RetryOptions, Service, Status } from '@moldau/client';
import type { TopologyBuilder } from './streams-and-tables.ts';

/** The result of `connect()` in @moldau/client. */
export interface KafkaClient {
  readonly admin: object;
  readonly cluster: object;
  consumer(options: never): unknown;
  producer(options: never): unknown;
}

/** Durations are in milliseconds, and sizes in bytes. */
export interface StreamsOptions {
  /**
   * Identifies the application (`application.id`), with letters, digits, hyphens and underscores. Instances
   * with the same id share the work. It is also the consumer group, and `ID.` is the prefix of the internal
   * topics and the transactional ids.
   */
  readonly id: string;
  /**
   * Where the instance keeps its state, in a subdirectory named after `id`. The state is restored from Kafka
   * if the directory is lost. Default: `.moldau-state` in the working directory.
   */
  readonly stateDirectory?: string;
  /**
   * Where a new stream starts (`auto.offset.reset`). A table and an added partition start at the beginning.
   * With `latest`, `start()` resolves once the instance has committed its offsets. Default: `earliest`.
   */
  readonly from?: 'earliest' | 'latest';
  /**
   * How a failed call of `mapAsync()` is retried. Default: 3 attempts. The other callbacks are not retried,
   * because they are synchronous and would fail again.
   */
  readonly retry?: RetryOptions;
  /**
   * What happens to a record that cannot be decoded, or for which a callback throws. The record changes no
   * state. With `deadLetter(topic)`, its dead letter is a part of the transaction. Default: `stop`.
   */
  readonly onFailure?: OnFailure;
  /** The address at which other instances reach this one. `locate()` returns it. Default: none. */
  readonly endpoint?: string;
  /**
   * Lets `range()` gather the rows of all instances. It passes `query` to `handleQuery()` of the instance at
   * `endpoint`, and returns the result. A failed call is retried until the query's timeout. Default: none.
   */
  readonly sendQuery?: (endpoint: string, query: string, signal: AbortSignal) => Promise<string>;
  /** How many other instances keep a copy of each task's state (`num.standby.replicas`). Default: 0. */
  readonly standbys?: number;
  /** The shortest time between the starts of two commits, unless the buffers are full. Default: 100. */
  readonly commitInterval?: number;
  /** The memory for committed state. The rest is on disk. Default: 32 MiB. */
  readonly cacheBytes?: number;
  /** The time after which the tasks of an unresponsive instance move to others. Default: 15,000. */
  readonly sessionTimeout?: number;
  /** The replication factor of new internal topics. Default: the broker's. */
  readonly replicationFactor?: number;
  /** The compression of outputs and internal topics. Default: `none`. */
  readonly compression?: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';
  /** A record fails if it causes a larger output or store entry. Default: 1,000,000. */
  readonly maxRecordBytes?: number;
  /**
   * A record fails if its event time is more than this ahead of the wall clock. Infinity accepts any time,
   * and lets a record close windows that end in the future. Default: 3,600,000, like the broker's
   * `message.timestamp.after.max.ms`.
   */
  readonly maxTimestampLead?: number;
  /**
   * How long an empty partition holds back windows and timers after the rest of its topic has passed them. A
   * record that is delayed by more than this and the grace period can be late. Default: 5,000.
   */
  readonly quietPartitionTimeout?: number;
  /** How long a join or a merge waits for a quiet topic after its other input has moved. Default: 600,000. */
  readonly quietTopicTimeout?: number;
  /**
   * With `time`, records are sorted after a repartition, and watermarks close windows. With `arrival`, a task
   * never waits for another task, and each operator's highest timestamp closes its windows, as in Kafka
   * Streams. That lowers the latency, but the results then depend on the speed of the tasks. Default: `time`.
   */
  readonly ordering?: 'time' | 'arrival';
  /**
   * The stores that may continue although they have missed records. Any other store stops the application:
   * with INCOMPATIBLE_CHANGE if a topology without it was running, and with DATA_LOST if it is a table whose
   * topic has lost changes to retention or compaction. Default: none.
   */
  readonly acceptGaps?: readonly string[];
  /** Receives the application's log events. Default: the client's logger. */
  readonly logger?: Logger;
  /** Closes the application when it is aborted. */
  readonly signal?: AbortSignal;
}

/** One instance of a stream processing application. */
export interface StreamsApplication extends TopologyBuilder, Service {
  readonly id: string;
  /**
   * Creates the internal topics and joins the other instances. Resolves when this instance has restored its
   * tasks, has taken them over and is processing records. It first waits for the topic of each `cdcTable()`.
   *
   * @throws StreamsError INVALID_STATE if the application is closed meanwhile
   * @throws StreamsError INVALID_ARGUMENT, INVALID_TOPICS, INCOMPATIBLE_CHANGE, DATA_LOST or STATE_FAILED, or
   *   a KafkaError
   */
  start(): Promise<void>;
  /**
   * Resolves when the application has been closed. Rejects if an error stops it after `start()` has resolved.
   * Unless you handle that rejection, it ends the process.
   */
  readonly stopped: Promise<void>;
  /** A snapshot of the instance's tasks and counters. */
  readonly status: StreamsStatus;
  /**
   * Responds to the `sendQuery` of another instance. A query can read every store, so authenticate the
   * caller.
   *
   * @throws StreamsError INVALID_ARGUMENT if the text is not a query, or names an unknown store
   */
  handleQuery(query: string): string;
  /**
   * Commits, leaves the group and releases the state directory. The client stays open. Safe to call more than
   * once. Never rejects.
   *
   * With `leave: false`, the tasks wait `sessionTimeout` for this instance to start again, instead of moving.
   * `timeout` limits the wait for the brokers, in ms, and defaults to the client's `closeTimeout`.
   */
  close(options?: { readonly leave?: boolean; readonly timeout?: number }): Promise<void>;
}

export type StreamsStatus = Status & StreamsProgress;

export interface StreamsProgress {
  readonly tasks: readonly TaskStatus[];
  /** The totals since the start. A record that is processed again after a failed commit counts again. */
  readonly counters: StreamsCounters;
  /** The memory that the stores' caches use, in bytes. */
  readonly cacheBytes: number;
}

export interface TaskStatus {
  /** The first input topic and the partition, such as `clicks-3`. */
  readonly id: string;
  readonly state: 'restoring' | 'running' | 'standby';
  /** The offsets that are yet to be read: of the inputs if the task is running, or else of the changelogs. */
  readonly lag: number;
  /** The event time that a running task has reached, in ms since the Unix epoch. Absent until it has one. */
  readonly watermark?: number;
  /** The partition, such as `payments-2`, or the topic for which the task's records or windows wait. */
  readonly heldBy?: string;
  /**
   * Whether `heldBy` has no new records, has unprocessed ones, is read by a task that has an earlier window
   * or timer open, follows a processor and needs a later record, or is a topic whose readers are behind.
   */
  readonly heldBecause?: 'quiet' | 'lag' | 'results' | 'processor' | 'readers';
  /** The new stores and outputs to which the task is still passing the existing rows of its tables. */
  readonly backfills?: readonly string[];
  /** The number of committed entries in each store. */
  readonly entries: Readonly<Record<string, number>>;
}

export interface StreamsCounters {
  /** Input records, including those of repartition topics. */
  readonly processed: number;
  /** Records that missed a window because it had closed. */
  readonly late: number;
  /** Records that an operator ignored because their key or value was null, and copies redriven for a sink. */
  readonly dropped: number;
  /** Records of a stream that found no row in an inner join with a table, and so had no result. */
  readonly joinMisses: number;
  /**
   * Records that came after their turn, so that a result can differ from a batch computation: a record that
   * met a newer row or followed a newer record, and a row whose key had already been joined at a later time.
   * It also counts the joins for which a CDC topic lacks the row of the record's time.
   */
  readonly unsorted: number;
  /** Events after which a row of a `cdcTable()` has Debezium's placeholder instead of a large value. */
  readonly incomplete: number;
  /** Records that were skipped or sent to the dead-letter topic. */
  readonly failed: number;
  /** Records that were read from changelogs and global tables. */
  readonly restored: number;
  readonly commits: number;
  readonly failedCommits: number;
  readonly rebalances: number;
}

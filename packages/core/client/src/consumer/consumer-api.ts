// The public consumer interface.

import type { CloseOptions } from '../cluster/close-options.ts';
import type { Status } from '../diagnostics/status.ts';
import type { ConsumerRecord, TopicPartition } from '../record.ts';
import type { StartPosition, RebalanceListener, Assignment } from './consumer-options.ts';
import type { RecordBatch } from './delivery/loops.ts';
import type { GroupMetadata } from './membership.ts';
import type { RecordSource } from './record-source.ts';
import type { FoundOffset } from './position/list-offsets.ts';
import type { RunOptions } from './run/run-options.ts';
import type { Run } from './run/run.ts';

/** Cancellation and timeout for a call. */
export interface CallOptions {
  readonly signal?: AbortSignal;
  /**
   * Timeout in ms. Default: the client's `requestTimeout`. By default, `commit()` retries for 60,000 ms
   * and `committed()` waits until pending transactions end. A commit that times out might still take effect.
   */
  readonly timeout?: number;
}

/** An offset to commit. `offset` is the next record to read, not the last one processed. */
export interface CommitOffset extends TopicPartition {
  readonly offset: number;
  /** Leader epoch of the last record read (KIP-320). Default: unknown. */
  readonly leaderEpoch?: number;
  /** A string that is stored with the offset and returned by `committed()`. */
  readonly metadata?: string;
}

export interface CommittedOffset extends TopicPartition {
  readonly offset: number;
  /** The leader epoch, or -1 if unknown. */
  readonly leaderEpoch: number;
  readonly metadata: string;
}

export interface PartitionLag extends TopicPartition {
  /** The next offset to deliver. */
  readonly position: number;
  /** The last stable offset with `read_committed`, otherwise the high watermark. */
  readonly endOffset: number;
  readonly lag: number;
  /**
   * The time since a broker last confirmed `endOffset`, in ms. It grows while the partition is not fetched.
   * It includes the time by which the broker's response arrived after the end of the long poll.
   */
  readonly age: number;
}

/**
 * The records of one partition. Each stream has its own backpressure, so an unread stream does not block
 * other partitions. If the consumer reads several topics, this type is a union discriminated by `topic`.
 */
export type PartitionStream<R extends ConsumerRecord = ConsumerRecord> = R extends ConsumerRecord
  ? TopicPartitionStream<R>
  : never;

interface TopicPartitionStream<R extends ConsumerRecord> extends TopicPartition, AsyncIterable<R, undefined> {
  readonly topic: R['topic'];
  /** Aborted when the partition is revoked or lost. The stream then ends. */
  readonly signal: AbortSignal;
  batches(options?: {
    readonly max?: number;
    readonly signal?: AbortSignal;
  }): AsyncIterableIterator<RecordBatch<R>, undefined>;
}

/**
 * A Kafka consumer with at-least-once delivery.
 *
 *     for await (const record of consumer) await handle(record);
 *
 * A record counts as processed when the `for await` loop requests the next record or batch. Only processed
 * records are committed. If the loop exits with `break` or `throw`, its last record is redelivered to the
 * next loop or the partition's next owner. To prevent that, call `processed(record)` before exiting the loop.
 *
 * A stream reads ahead, so `pipeline()` and `Readable.from()` fail with INVALID_STATE if the consumer has a
 * group.
 *
 * Only one reader can be active at a time. A reader is a loop over records, batches or `partitionStreams()`,
 * or a `run()` call. Individual partition streams can stay open after the loop over `partitionStreams()` has
 * ended. Starting a new reader ends those streams, and the records that they were processing are redelivered.
 */
export interface Consumer<R extends ConsumerRecord = ConsumerRecord>
  extends AsyncIterable<R, undefined>, AsyncDisposable {
  /**
   * Iterates over records, like `for await` on the consumer. The loop throws ABORTED when `signal` is
   * aborted.
   */
  records(options?: { readonly signal?: AbortSignal }): AsyncIterableIterator<R, undefined>;
  /** Iterates over batches. Each holds up to `max` (default 1,000) consecutive records of one partition. */
  batches(options?: {
    readonly max?: number;
    readonly signal?: AbortSignal;
  }): AsyncIterableIterator<RecordBatch<R>, undefined>;
  /** Yields a stream for each current and future assigned partition. Read the streams concurrently. */
  partitionStreams(options?: {
    readonly signal?: AbortSignal;
  }): AsyncIterableIterator<PartitionStream<R>, undefined>;
  /**
   * Calls a handler for each record, with optional concurrency, retries and dead letters. The result
   * resolves once processing has stopped. Closing it leaves the consumer open.
   */
  run(options: RunOptions<R>): Run;
  /** The low-level interface that `run()` uses, for custom processing loops. */
  readonly source: RecordSource<R>;

  /** Marks this record and all earlier records of its partition as processed. */
  processed(record: TopicPartition & { readonly offset: number }): void;
  /**
   * Commits the given offsets, or by default the offsets of all processed records.
   *
   * @throws KafkaError if the commit fails
   */
  commit(offsets?: readonly CommitOffset[], options?: CallOptions): Promise<void>;
  /**
   * Fetches the committed offsets of the given partitions (default: all assigned). Partitions without a
   * committed offset are omitted.
   *
   * @throws KafkaError INVALID_STATE if the consumer has no group, or the coordinator's error
   */
  committed(
    partitions?: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<readonly CommittedOffset[]>;
  /**
   * Returns the next offset to deliver, or undefined if it is not yet known.
   *
   * @throws KafkaError INVALID_STATE if the partition is not assigned
   */
  position(partition: TopicPartition): number | undefined;
  /**
   * Moves the position to an offset, `earliest`, `latest` or a timestamp. Buffered records are discarded.
   * Records that were delivered before the seek no longer advance the committed offset.
   *
   * @throws KafkaError INVALID_STATE if the partition is not assigned
   */
  seek(partition: TopicPartition, to: number | Exclude<StartPosition, 'error'>): void;
  /** Stops delivering records of these partitions until `resume()`. No record is lost. */
  pause(partitions: readonly TopicPartition[]): void;
  resume(partitions: readonly TopicPartition[]): void;
  readonly paused: readonly TopicPartition[];

  readonly assignment: readonly TopicPartition[];
  /**
   * Replaces the assignment of a consumer that was created with the `assign` option. A partition that stays
   * assigned keeps its position, unless its entry has an `offset`.
   *
   * @throws KafkaError INVALID_STATE if the consumer was created with `topics`
   */
  assign(partitions: readonly Assignment[]): void;
  /** The lag of each assigned partition whose end offset is known from a fetch response. */
  readonly lag: readonly PartitionLag[];
  /** Returns the entry of `lag` for one partition, if it has one, without visiting the other partitions. */
  lagOf(partition: TopicPartition): PartitionLag | undefined;
  beginningOffsets(
    partitions?: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<readonly FoundOffset[]>;
  endOffsets(partitions?: readonly TopicPartition[], options?: CallOptions): Promise<readonly FoundOffset[]>;
  /** Finds the first record with a timestamp at or after `time`. The offset is -1 if there is none. */
  offsetsForTimes(
    times: readonly (TopicPartition & { readonly time: number | Date })[],
    options?: CallOptions,
  ): Promise<readonly FoundOffset[]>;

  readonly status: Status;
  /** Adds a rebalance listener. Returns a function that removes it. */
  onRebalance(listener: RebalanceListener): () => void;
  /**
   * The group membership, for `sendOffsets()` in a transaction. Undefined if the consumer is not a group
   * member.
   */
  readonly groupMetadata: GroupMetadata | undefined;
  /** Joins the group and starts fetching. Loops and `run()` call this automatically. */
  start(): void;
  /**
   * Ends all loops, commits processed offsets (with `autoCommit`) and leaves the group. Safe to call more
   * than once.
   *
   * Closing takes at most `timeout` ms. Running handlers get two thirds of that time, and the rest is for the
   * final commit and for leaving the group. Uncommitted records are redelivered to the partition's next
   * owner.
   *
   * With `leave: false`, the coordinator is not notified. The partitions stay assigned to this member until
   * its session times out.
   *
   * @throws KafkaError TIMED_OUT or another retriable error if the final commit or leaving the group failed.
   *   Only the first close() call from outside a `run()` handler gets the error.
   */
  close(options?: CloseOptions & { readonly leave?: boolean }): Promise<void>;
}

// The interface between the fetcher and record processors: `for await`, `batches()`, partition streams and
// `run()`.
//
//   fetcher ──> partition buffers ──> poll() ──> processing ──> done(partition, next offset) ──> commits
//
// Invariants:
// - A partition's records are delivered in order, to one reader at a time.
// - A delivered record is never committed before it is marked done.
// - A partition paused with `hold()` keeps its buffer and is fetched only up to its portion of the memory
//   budget.
// - A slow partition never blocks another.

import { KafkaError } from '../errors/kafka-error.ts';
import type { ConsumerRecord, Headers, TopicPartition } from '../record.ts';
import type { LogHistory, LogPosition } from './position/log-position.ts';

/**
 * A handle to an assigned partition. It becomes invalid on revocation, seek, rewind, log truncation or topic
 * recreation. Later records come with a new handle, and calls with the old one are ignored.
 */
export interface OwnedPartition extends TopicPartition {
  /**
   * Aborted when the handle becomes invalid. `reason` is a KafkaError, with code POSITION_MOVED unless the
   * partition was revoked or lost.
   */
  readonly signal: AbortSignal;
  /** The id of the topic that is being read, if known. */
  readonly topicId?: Uint8Array | undefined;
  /** Identifies the log that the records come from. Read it before `signal` is aborted. */
  readonly history?: LogHistory;
  /** Increases whenever the log may have changed, after the consumer has validated its own position. */
  readonly validations?: number;
  /** The offset from which this handle reads. Its first record can have a higher one. */
  readonly startOffset?: number;
  /** Whether the consumer has read a record of a transaction from the partition. */
  readonly hasTransactions?: boolean;
}

/** Consecutive records of one partition. */
export interface FetchedRecords<R = ConsumerRecord> {
  readonly partition: OwnedPartition;
  readonly records: readonly R[];
  /**
   * The offset after the last record and after any transaction markers or compacted offsets that follow it.
   */
  readonly nextOffset: number;
  /** The partition's high watermark at fetch time. */
  readonly highWatermark: number;
}

/** A record before deserialization. */
export interface RawRecord extends TopicPartition {
  readonly offset: number;
  /** Milliseconds since the Unix epoch, or -1 if the record has no timestamp. */
  readonly timestamp: number;
  readonly leaderEpoch: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: Headers;
}

/** A record that was skipped because it could not be deserialized. It counts as delivered. */
export interface SkippedRecord {
  readonly partition: OwnedPartition;
  readonly record: RawRecord;
  /** The offset after the record and after any transaction markers or compacted offsets that follow it. */
  readonly nextOffset: number;
}

export interface RecordSource<R = ConsumerRecord> {
  /**
   * Waits for records and returns up to `maxRecords` from one partition. Partitions are served round-robin,
   * except those paused with `hold()`. Returns undefined once the consumer is closed.
   *
   * @throws KafkaError if the consumer has failed, or with code DESERIALIZATION_FAILED if a record cannot be
   *   deserialized. Call `skip(error)` to continue after that record.
   */
  poll(maxRecords: number, signal?: AbortSignal): Promise<FetchedRecords<R> | undefined>;
  /** Like `poll()`, but returns undefined instead of waiting if nothing is buffered. */
  tryPoll(maxRecords: number): FetchedRecords<R> | undefined;
  /**
   * Skips the record for which `poll()` threw DESERIALIZATION_FAILED. Returns undefined if its partition has
   * been revoked since.
   */
  skip(error: KafkaError): SkippedRecord | undefined;
  /**
   * Returns the raw bytes of a polled record, for example to send it to a dead-letter topic.
   *
   * @throws KafkaError INVALID_STATE once the record is marked done or its partition is revoked
   */
  raw(record: R): RawRecord;
  /**
   * Marks all records before `nextOffset` as processed, so that they can be committed. This method, `hold()`,
   * `release()`, `redeliver()` and `rewind()` do nothing once `partition.signal` is aborted.
   */
  done(partition: OwnedPartition, nextOffset: number): void;
  /** Applies backpressure. `poll()` skips the partition until `release()` or a position change. */
  hold(partition: OwnedPartition): void;
  release(partition: OwnedPartition): void;
  /**
   * Redelivers the partition's polled but unprocessed records. Also resumes the partition if `hold()` has
   * paused it.
   */
  redeliver(partition: OwnedPartition): void;
  /** Seeks to `offset`. Discards buffered and polled records and aborts `partition.signal`. */
  rewind(partition: OwnedPartition, offset: number): void;
  /**
   * Seeks to a position that was stored with its history. If the log has lost records before that position,
   * the consumer continues where the log diverges, and reports an offset reset.
   */
  seekToStored(partition: TopicPartition, position: LogPosition): void;
  /** Turns the event `consumer.stalled` off, for a service that logs its stalls itself. */
  stopLoggingStalls(): void;
  /** Finds a new topic that matches a pattern within seconds, unless the cluster has many topics. */
  watchNewTopics(): void;
  /**
   * Adds a listener that runs before partitions are revoked. The listener must resolve once their records are
   * no longer being processed. `deadline` is aborted when the revocation times out. Returns a function that
   * removes the listener.
   */
  onRevoke(
    listener: (partitions: readonly OwnedPartition[], deadline: AbortSignal) => Promise<void>,
  ): () => void;
  /** Commits all processed offsets now. */
  commit(signal?: AbortSignal): Promise<void>;
  /**
   * Disables auto-commit (periodic, on revocation and on close) so that transactions can commit offsets
   * instead. Resolves once no commit is in flight, because a late commit could overwrite a transaction's
   * offsets. The result is a function that re-enables auto-commit.
   */
  suspendAutoCommit(): Promise<() => void>;
  /**
   * Notifies the source that a transaction has committed `nextOffset`. All earlier records count as
   * processed.
   */
  committed(partition: OwnedPartition, nextOffset: number): void;
  /**
   * Set by the code that processes the records. While the function returns a reason, the consumer's status is
   * `stalled`.
   */
  stallReason?: (() => string | undefined) | undefined;
  /**
   * Set by code that stores its own position. A poll then also returns a result without records, whose
   * `nextOffset` is after transaction markers or aborted records.
   */
  pollsEmpty?: boolean;
}

/**
 * Thrown when a record's key or value cannot be deserialized. Its code is DESERIALIZATION_FAILED, and `cause`
 * is the serde's error. It carries the raw record, which can be skipped or sent to a dead-letter topic.
 */
export class DeserializationError extends KafkaError {
  override readonly name: string = 'DeserializationError';
  /** The record, with its key and value as bytes. */
  readonly record: RawRecord;

  constructor(part: 'key' | 'value', serde: string, record: RawRecord, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super('DESERIALIZATION_FAILED', {
      message: `cannot deserialize the ${part} as ${serde}: ${reason}`,
      topic: record.topic,
      partition: record.partition,
      offset: record.offset,
      hint: 'Skip it with onDeserializationError, or subscribe by topic name to read the raw bytes.',
      cause,
    });
    this.record = record;
  }
}

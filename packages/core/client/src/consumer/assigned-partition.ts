// The state of one assigned partition: its fetch position, buffer, processed offset and committed offset. It
// corresponds to `TopicPartitionState` in the Java client.
//
// Phases:
//
//   finding ──committed offset──> validating ──> ready ──offset out of range──> resetting
//      └─────no committed offset──> resetting ──> ready
//
// Usual order of the offsets:
//
//   committed ≤ processed ≤ position (next to deliver) ≤ fetchOffset (next to fetch)
//
// An OwnedPosition is a handle to an assigned partition:
//
//   assigned ──> OwnedPosition ──seek, rewind, truncation, topic recreated──> new OwnedPosition ──> revoked
//
// Code that processes records holds this handle instead of the partition. Calls with an invalidated handle
// are ignored. Otherwise a slow handler that started before a seek could commit offsets afterwards, and the
// records that the seek should replay would be skipped.
//
// Invariants:
// - The partition is fetched only in the `ready` phase.
// - A fetch response is discarded if `positionVersion` changed after the request was sent.
// - Records that were delivered before a seek or reset are never committed afterwards (see OwnedPosition).
// - The processed offset never passes the delivered offset.
// - Every change that affects the next fetch calls `markChanged()`.
// - A closed partition stays closed. A reassigned partition gets a new object.

import { partitionKey } from '@moldau/primitives';
import type { SerdeLoadContext } from '../cluster/load-serde.ts';
import type { OffsetResetMessage } from '../diagnostics/channels.ts';
import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { ByteBudget } from './fetch/byte-budget.ts';
import { PartitionBuffer, type ReadRecords, type RecordSerdes } from './fetch/partition-buffer.ts';
import { type BatchMark, type LogHistory, type LogPosition, topicIdText } from './position/log-position.ts';
import type { OwnedPartition } from './record-source.ts';
import type { Renewal } from './renewal.ts';

/** The target of an offset reset or seek. */
export type StartPoint = 'earliest' | 'latest' | { readonly time: number };

export type PositionPhase =
  /** The committed offset is being fetched. */
  | { readonly phase: 'finding' }
  /**
   * The offset is being looked up with ListOffsets.
   * - `to` is the reset target, and defaults to the consumer's `from` option.
   * - `outOfRangeOffset` is the position that was out of range, if that caused the reset.
   * - `end` is the log end offset, which is fetched before a timestamp lookup.
   */
  | {
      readonly phase: 'resetting';
      readonly to: StartPoint | undefined;
      readonly outOfRangeOffset?: number;
      readonly end?: number;
    }
  /** The position is being validated against the leader's log to detect log truncation. */
  | { readonly phase: 'validating' }
  | { readonly phase: 'ready' };

/** Why the consumer itself moves a partition's position. */
export interface ResetCause {
  readonly reason: OffsetResetMessage['reason'];
  readonly previousOffset: number | undefined;
}

/** An offset that the group has committed, as far as this consumer knows. */
export interface KnownCommit {
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata?: string | undefined;
  /** Monotonic time of the commit, in ms. -Infinity if the offset was fetched from the coordinator. */
  readonly at: number;
}

export type Isolation = 'read_committed' | 'read_uncommitted';

/** Observes partitions that the FetchPlanner skips. */
export interface IdleWatch {
  /** The `endConfirmedAt` of all these partitions. */
  endConfirmedAt: number;
  onChanged(partition: AssignedPartition): void;
}

export interface AssignedPartitionOptions {
  readonly topic: string;
  readonly partition: number;
  readonly serdes: RecordSerdes;
  readonly cluster: SerdeLoadContext;
  readonly budget: ByteBudget;
  readonly checkCrcs: boolean;
  readonly maxDecompressedSize: number;
  readonly onReadable: (partition: AssignedPartition) => void;
  /**
   * Called before a seek, reset or truncation, so that the application's `for await` loops can return their
   * undelivered records to the buffer.
   */
  readonly beforeSeek?: (partition: AssignedPartition) => void;
}

export class AssignedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly key: string;
  readonly buffer: PartitionBuffer;
  /** Set while the FetchPlanner skips the partition. */
  idleWatch: IdleWatch | undefined;
  /** Whether a record processor, such as `run()`, has paused the partition for backpressure. */
  backpressured = false;
  /** Whether the partition is in the queue of readable partitions. */
  queued = false;
  fetchOffset = -1;
  /** Leader epoch of the last record before `fetchOffset`, or -1 if unknown. */
  offsetEpoch = -1;
  /** Id of the topic that the position refers to. Undefined if unknown or unsupported by the brokers. */
  topicId: Uint8Array | undefined;
  /** The batches by which a validation recognizes the log that was read. */
  marks: readonly BatchMark[] = [];
  /** The topic id of a stored position that has not been validated yet. */
  storedTopicId: string | undefined;
  /** The connection of the last fetch. Another connection can lead to a restored log, or to a copy. */
  connection: symbol | undefined;
  /** The number of validations that have completed. */
  validations = 0;
  /** Leader epoch at the last position validation, or -1 if unknown. */
  leaderEpoch = -1;
  highWatermark = -1;
  lastStableOffset = -1;
  logStartOffset = -1;
  /**
   * The monotonic time, in ms, since which an open transaction has held the last stable offset at its current
   * value. Undefined if no transaction holds it back, and always undefined with `read_uncommitted`.
   */
  blockedByTransactionSince: number | undefined;
  /** Incremented on every seek, reset or truncation. */
  positionVersion = 0;
  /** Monotonic time at which the retry backoff ends, in ms. */
  retryAt = 0;
  failures = 0;
  /** The last error, or undefined after recovery. */
  lastError: KafkaError | undefined;
  /**
   * The size in bytes of a batch that arrived truncated, or an estimate if its header is missing. The next
   * fetch requests at least this many bytes. 0 if there is no such batch.
   */
  oversizedBatchBytes = 0;
  preferredReplica = -1;
  preferredUntil = 0;
  /**
   * Whether the application reads this partition slowly. Set if the fetcher delayed a fetch to let this
   * partition's buffer drain, and the buffer did not drain in time. While this is set, no fetch is delayed
   * for this partition. It is cleared once the buffer has space again.
   */
  slow = false;
  /** The cause of the reset in progress. Undefined if the application asked for it. */
  resetCause: ResetCause | undefined;
  /** Monotonic time since which fetches have returned nothing although the log has more records, in ms. */
  emptyFetchesSince: number | undefined;
  /** The last commit, which the Committer repeats so that the offset does not expire. */
  lastCommit: KnownCommit | undefined;
  /**
   * The offset after the record that was last handed to the application, or -1 if there is none. The
   * application might commit offsets up to this one in a transaction, without the consumer's knowledge.
   */
  deliveredEnd = -1;
  /** Set while `lastCommit` is being repeated. */
  renewal: Renewal | undefined;
  readonly #controller = new AbortController();
  readonly #beforeSeek: (partition: AssignedPartition) => void;
  #state: PositionPhase = { phase: 'finding' };
  #paused = false;
  #revoking = false;
  #endConfirmedAt = 0;
  #owned: OwnedPosition;
  /** The first unprocessed offset, or -1 if unknown. */
  #processed = -1;
  #delivered = -1;
  #committed = -1;
  /**
   * The offset at which each leader epoch starts among the delivered records. Commits include the leader
   * epoch.
   */
  #epochs: { readonly from: number; readonly epoch: number }[] = [];

  constructor(options: AssignedPartitionOptions) {
    this.topic = options.topic;
    this.partition = options.partition;
    this.key = partitionKey(options);
    this.buffer = new PartitionBuffer({ ...options, onReadable: () => options.onReadable(this) });
    this.#beforeSeek = options.beforeSeek ?? (() => {});
    this.#owned = new OwnedPosition(this);
  }

  get state(): PositionPhase {
    return this.#state;
  }

  set state(state: PositionPhase) {
    this.#state = state;
    this.markChanged();
  }

  /** Whether the application paused the partition. */
  get paused(): boolean {
    return this.#paused;
  }

  set paused(paused: boolean) {
    this.#paused = paused;
    this.markChanged();
  }

  /** Whether the partition is being revoked. No more records are delivered. */
  get revoking(): boolean {
    return this.#revoking;
  }

  set revoking(revoking: boolean) {
    this.#revoking = revoking;
    this.markChanged();
  }

  /**
   * The monotonic time of the last Fetch response that had the end offsets, or left them unchanged. For a
   * delayed response, it is the time at which the response was due.
   */
  get endConfirmedAt(): number {
    return Math.max(this.#endConfirmedAt, this.idleWatch?.endConfirmedAt ?? 0);
  }

  set endConfirmedAt(time: number) {
    this.#endConfirmedAt = time;
  }

  /** Returns the offset up to which the consumer can read, or -1 if unknown. */
  endOffset(isolation: Isolation): number {
    return isolation === 'read_committed' ? this.lastStableOffset : this.highWatermark;
  }

  /** Makes the next fetch plan visit the partition. */
  markChanged(): void {
    this.#endConfirmedAt = this.endConfirmedAt;
    this.idleWatch?.onChanged(this);
    this.idleWatch = undefined;
  }

  /**
   * The handle through which record processors access the partition. A seek or reset replaces the handle if
   * any record was delivered through it.
   */
  get owned(): OwnedPosition {
    return this.#owned;
  }

  /** Aborted when the partition is revoked or lost. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get closed(): boolean {
    return this.#controller.signal.aborted;
  }

  /** The next offset to deliver, or -1 if not yet known. */
  get position(): number {
    return this.fetchOffset < 0 ? -1 : this.buffer.position;
  }

  /** The first unprocessed offset, or -1 if unknown. */
  get processedOffset(): number {
    return this.#processed;
  }

  /** Whether some delivered records are not yet processed. */
  get hasUnprocessed(): boolean {
    return this.#delivered > this.#processed;
  }

  /** The offset to commit, or undefined if there is nothing new. */
  get toCommit(): { readonly offset: number; readonly leaderEpoch: number } | undefined {
    if (this.closed || this.#processed < 0 || this.#processed === this.#committed) return undefined;
    return { offset: this.#processed, leaderEpoch: this.processedEpoch };
  }

  /** Leader epoch of the last processed record, or -1 if unknown. */
  get processedEpoch(): number {
    return this.#epochs.findLast(({ from }) => from < this.#processed)?.epoch ?? this.offsetEpochAtStart;
  }

  /**
   * Leader epoch of the last record before the offset that was last passed to `startAt()`, or -1 if unknown.
   */
  offsetEpochAtStart = -1;

  /** Whether `poll()` can return records now. */
  get pollable(): boolean {
    if (this.paused || this.backpressured || this.revoking || this.closed) return false;
    return this.renewal?.heldSince === undefined && this.buffer.readable;
  }

  /**
   * Moves the position to `offset`. Buffered records are discarded, and records delivered so far can no
   * longer be marked as processed.
   * @param isCommitted whether `offset` is the group's committed offset
   */
  startAt(offset: number, offsetEpoch: number, isCommitted: boolean): void {
    this.#invalidatePosition();
    const isInHistory =
      offset >= (this.marks[0]?.offset ?? Infinity) && offset <= this.marks.at(-1)!.nextOffset;
    if (!isInHistory) this.#forgetHistory();
    this.#owned.startOffset = offset;
    this.fetchOffset = offset;
    this.offsetEpoch = offsetEpoch;
    this.offsetEpochAtStart = offsetEpoch;
    this.buffer.reset(offset);
    this.#processed = offset;
    this.#delivered = offset;
    this.#epochs = [];
    if (isCommitted) this.#committed = offset;
    this.clearError();
    this.emptyFetchesSince = undefined;
    this.retryAt = 0;
    this.preferredReplica = -1;
  }

  /** Moves to a stored position, which is validated when the first fetch returns. */
  startAtStored({ offset, topicId, marks }: LogPosition, isCommitted: boolean): void {
    this.startAt(offset, -1, isCommitted);
    this.marks = marks;
    this.storedTopicId = topicId;
    this.connection = undefined;
    this.state = { phase: 'ready' };
  }

  get history(): LogHistory {
    return { topicId: this.storedTopicId ?? topicIdText(this.topicId), marks: this.marks };
  }

  /**
   * Handles log truncation at `offset` by discarding the buffered records that have not been delivered. If
   * all delivered records are still in the log, their processing continues. Otherwise consumption restarts
   * from the first unprocessed record, or from `offset` if that is earlier.
   */
  truncateTo(offset: number, offsetEpoch: number): void {
    this.#beforeSeek(this);
    const { position } = this;
    if (position > offset) {
      const reprocess = this.hasUnprocessed && this.#processed < offset;
      this.startAt(
        reprocess ? this.#processed : offset,
        reprocess ? this.processedEpoch : offsetEpoch,
        false,
      );
      return;
    }
    this.positionVersion++;
    this.markChanged();
    this.fetchOffset = position;
    this.#epochs = this.#epochs.filter(({ from }) => from < position);
    this.offsetEpoch = this.#epochs.at(-1)?.epoch ?? this.offsetEpochAtStart;
    this.buffer.discardUnread();
    // Release the processed batches now, because `done()` might not be called again. Unreleased batches would
    // count against the buffer limit and block fetching forever.
    this.buffer.done(this.#processed);
    this.clearError();
    this.retryAt = 0;
    this.preferredReplica = -1;
  }

  /**
   * Starts an offset reset.
   * @param outOfRangeOffset the position that was out of range, if that is the cause of the reset
   */
  resetTo(to: StartPoint | undefined, outOfRangeOffset?: number): void {
    this.#invalidatePosition();
    this.#forgetHistory();
    this.fetchOffset = -1;
    this.buffer.reset(-1);
    // As in the Java client, nothing is committed until the new position is known.
    this.#processed = -1;
    this.#delivered = -1;
    this.state =
      outOfRangeOffset === undefined
        ? { phase: 'resetting', to }
        : { phase: 'resetting', to, outOfRangeOffset };
    this.retryAt = 0;
  }

  /** Discards all progress because the topic was deleted and recreated. */
  onTopicRecreated(): void {
    this.#invalidatePosition();
    this.#processed = -1;
    this.#delivered = -1;
    this.forgetCommit();
    this.deliveredEnd = -1;
    this.#epochs = [];
    this.leaderEpoch = -1;
  }

  /** Records a retriable error and suspends requests until `until`. */
  backOff(until: number, lastError: KafkaError): void {
    this.markChanged();
    this.failures++;
    this.retryAt = until;
    this.lastError = lastError;
  }

  clearError(): void {
    this.failures = 0;
    this.lastError = undefined;
  }

  /**
   * Reads up to `max` records.
   *
   * @param returnsEmpty whether to return a read that has only skipped offsets
   * @throws KafkaError see `PartitionBuffer.read`
   */
  poll(max: number, returnsEmpty = false): ReadRecords | undefined {
    const allProcessed = !this.hasUnprocessed;
    try {
      for (;;) {
        const read = this.buffer.read(max);
        if (read === undefined) return undefined;
        const position = this.buffer.position;
        if (read.records.length > 0) {
          this.#recordEpochStarts(read);
          this.#delivered = position;
          this.#onDelivered(read.records.at(-1)!.offset + 1);
          return read;
        }
        // The read skipped only transaction markers or aborted batches, so there is nothing to process.
        if (returnsEmpty) {
          this.#delivered = position;
          this.#onDelivered(position);
          return read;
        }
        if (allProcessed) {
          this.#delivered = position;
          this.done(position);
        }
      }
    } catch (error) {
      if (allProcessed) {
        this.#delivered = this.buffer.position;
        this.done(this.buffer.position);
      }
      throw error;
    }
  }

  /** Puts polled records back into the buffer. Use it for records that did not reach the application. */
  putBack(read: ReadRecords): void {
    this.buffer.putBack(read);
    this.#delivered = Math.max(this.#processed, this.buffer.position);
    this.deliveredEnd = Math.min(this.deliveredEnd, this.#delivered);
  }

  /**
   * Skips the record that caused a DESERIALIZATION_FAILED error, and counts it as delivered. Returns the
   * offset after that record, or undefined if `error` is not the buffer's current failure.
   */
  skip(error: KafkaError): number | undefined {
    const next = this.buffer.skip(error);
    if (next === undefined) return undefined;
    this.#delivered = next;
    this.#onDelivered(next);
    return next;
  }

  /**
   * Like `skip()`, for a record that no reader passes to `done()`. Like a transaction marker, it counts as
   * processed once the records before it are. Returns false if `error` is not the buffer's current failure.
   */
  discard(error: KafkaError): boolean {
    const next = this.buffer.skip(error);
    if (next === undefined) return false;
    this.#onDelivered(next);
    if (!this.hasUnprocessed) this.done(next);
    return true;
  }

  /** Marks the records before `nextOffset` as processed. */
  done(nextOffset: number): void {
    if (this.closed || nextOffset <= this.#processed) return;
    // Once all delivered records are processed, the transaction markers that follow them count as processed
    // too.
    const offset =
      nextOffset >= this.#delivered ? Math.max(this.#delivered, this.buffer.position) : nextOffset;
    this.#delivered = Math.max(this.#delivered, offset);
    this.#processed = offset;
    this.buffer.done(offset);
    while (this.#epochs.length > 1 && this.#epochs[1]!.from < offset) this.#epochs.shift();
  }

  /** Stops repeating the last commit. After a seek, a transaction might commit the new position. */
  forgetCommit(): void {
    this.#committed = -1;
    this.lastCommit = undefined;
    this.renewal?.cancel();
  }

  markCommitted(offset: number): void {
    this.#committed = offset;
    // The position may have been moved back.
    this.deliveredEnd = Math.min(this.deliveredEnd, Math.max(offset, this.#delivered));
  }

  /**
   * Marks everything before `nextOffset` as processed and externally committed, for example by a transaction.
   */
  markCommittedExternally(nextOffset: number, now: number): void {
    this.done(nextOffset);
    this.lastCommit = { offset: nextOffset, leaderEpoch: this.processedEpoch, at: now };
    if (this.#processed >= nextOffset) this.#committed = nextOffset;
  }

  close(reason: KafkaError): void {
    if (this.closed) return;
    this.positionVersion++;
    this.markChanged();
    this.#controller.abort(reason);
    this.#owned.invalidate(reason);
    this.buffer.reset(this.buffer.position);
  }

  /**
   * Increments `positionVersion`, so that in-flight fetches are ignored. If any record was delivered through
   * the `owned` handle, also invalidates that handle and creates a new one.
   */
  #invalidatePosition(): void {
    const previous = this.#owned;
    if (previous.hasDelivered) this.#beforeSeek(this);
    this.positionVersion++;
    this.markChanged();
    if (!previous.hasDelivered) return;
    this.backpressured = false;
    this.#owned = new OwnedPosition(this);
    const { topic, partition } = this;
    previous.invalidate(
      clientError('POSITION_MOVED', "the partition's position was changed by a seek or reset", {
        topic,
        partition,
      }),
    );
  }

  #forgetHistory(): void {
    this.marks = [];
    this.storedTopicId = undefined;
  }

  #onDelivered(end: number): void {
    this.deliveredEnd = end;
    this.renewal?.cancel();
    this.#owned.hasDelivered = true;
  }

  /** One read can span several leader epochs, and can repeat records that were put back. */
  #recordEpochStarts({ records }: ReadRecords): void {
    if (this.#epochs.at(-1)?.epoch === records.at(-1)!.leaderEpoch) return;
    for (const { offset: from, leaderEpoch: epoch } of records) {
      const last = this.#epochs.at(-1);
      if (last === undefined || (from > last.from && epoch !== last.epoch))
        this.#epochs.push({ from, epoch });
    }
  }
}

/**
 * A handle to an assigned partition. The handle is invalidated when the partition is revoked, or when the
 * position is moved after records were delivered through the handle.
 */
export class OwnedPosition implements OwnedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly assigned: AssignedPartition;
  /** Whether any record was delivered through this handle. */
  hasDelivered = false;
  startOffset = -1;
  readonly #controller = new AbortController();

  constructor(assigned: AssignedPartition) {
    this.topic = assigned.topic;
    this.partition = assigned.partition;
    this.assigned = assigned;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get topicId(): Uint8Array | undefined {
    return this.assigned.topicId;
  }

  get history(): LogHistory {
    return this.assigned.history;
  }

  get validations(): number {
    return this.assigned.validations;
  }

  get hasTransactions(): boolean {
    return this.assigned.buffer.hasTransactions;
  }

  /** Whether this handle is still current. */
  get valid(): boolean {
    return !this.#controller.signal.aborted;
  }

  invalidate(reason: KafkaError): void {
    this.#controller.abort(reason);
  }
}

/**
 * Returns true if the handle was invalidated by a position change (a seek or reset). Returns false if it is
 * still valid or its partition was revoked.
 */
export function hasMoved({ signal }: OwnedPartition): boolean {
  return signal.reason instanceof KafkaError && signal.reason.code === 'POSITION_MOVED';
}

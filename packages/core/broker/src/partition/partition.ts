// The leader's view of one partition. Appends batches, and owns the high watermark and the producer state.
// The partition is also the observer of its log, which reports commits and drives recovery.
//
//   append                             validates the batch header
//     v
//   #verifyTransaction                 the first batch of a transaction waits for the coordinator
//     v
//   AppendQueue                        validates the records, and keeps the order of each connection
//     v
//   #store <-- appendFromCoordinator   checks the sequence, and updates the producer state
//     v
//   #write <-- appendMarker            sets offsets, epoch and timestamp in place, and calls log.append
//     :
//   durable                            advances the high watermark, acknowledges producers, wakes fetches
//   or discarded                       rolls back; producers get KAFKA_STORAGE_ERROR (retriable)
// Only `append` applies the topic's rules. log-validator.ts says why the other ways are exempt.
//
// During recovery, the log calls `restore` with a producer snapshot, and then `replay` for each later batch.
// `attach` ends recovery. On a follower, the log continues to call `replay`.
//
// Invariants:
// - Nothing that a client can observe changes before the batch is durable.
// - The high watermark is the durable end offset, so every record that a consumer has seen survives a power
//   failure.
// - All waiters are woken by every change that a fetch at the high watermark would report.
// - Every append completes exactly once, in offset order.
// - A duplicate batch of an idempotent producer gets the original's offset, once the original is durable.
import assert from 'node:assert';
import { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode, isRetriable } from '@moldau/protocol';
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchLastOffsetDelta,
  batchMaxTimestamp,
  batchProducerId,
  batchRecordCount,
  buildEndTransactionBatch,
  setBatchBaseOffset,
  setBatchLeaderEpoch,
  setBatchMaxTimestamp,
  type TimestampType,
} from '@moldau/protocol/records';
import { type Clock, expiryNow } from '@moldau/runtime';
import type { TopicConfig } from '../config/topic-config.ts';
import { TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import type { AbortedTransaction } from '../storage/aborted-transaction.ts';
import { readMarker } from '../storage/batches.ts';
import {
  type AppendedBatch,
  LogError,
  type LogObserver,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ProducerLastRecord,
  type ReadLimits,
} from '../storage/partition-log.ts';
import { AppendQueue, type AppendTarget, type ProducedAppend } from './append-queue.ts';
import { appendError, type AppendResult, appendSuccess, fromLogError } from './append-result.ts';
import { BatchPreparer, type Preparer } from './batch-preparer.ts';
import { validateProducedBatch } from './log-validator.ts';
import { PendingAppends } from './pending-appends.ts';
import { decodeProducerSnapshot, encodeProducerSnapshot } from './producer-snapshot.ts';
import { type ProducerMemory, ProducerStateManager } from './producer-state-manager.ts';
import { type BatchMetadata, readSequencedBatch } from './producer-validation.ts';
import type { TransactionMarker } from './transaction-marker.ts';
import {
  TRANSACTION_ENDED_MESSAGE,
  type TransactionGate,
  TransactionVerifications,
  type Verified,
} from './transaction-verifications.ts';

/** One partition's record batch from a produce request. */
type ProducedRequest = Omit<ProducedAppend, 'nowMs' | 'verified'>;
/** A valid batch from a producer or a coordinator. Only a producer's batch has an `owner`. */
type ValidBatch = Pick<ProducedAppend, 'records' | 'memory' | 'leaderEpoch' | 'isIdShared' | 'done'> & {
  readonly owner?: object;
};

/**
 * A request that waits for new records. `wake` may be called spuriously, so the waiter must recheck its
 * condition.
 */
export interface PartitionWaiter {
  wake(): void;
}

const MAX_OFFSET = Number.MAX_SAFE_INTEGER;
const CLOSED = appendError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The partition is closed on this broker.');
const LEADER_CHANGED = appendError(
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  'The partition leader changed while the request was being processed.',
);
const SHARED_ID = appendError(
  ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
  "A producer of a mirror's source has used the same producer id and sequence. Restart this producer.",
);
const OFFSET_OVERFLOW = appendError(
  ErrorCode.INVALID_RECORD,
  'The partition has reached the maximum offset of 2^53.',
);

export class Partition implements LogObserver, AppendTarget {
  readonly id: PartitionId;
  readonly producers: ProducerStateManager;
  readonly preparer: Preparer;
  /** The counters of the partition's topic. */
  readonly traffic: TopicTraffic;
  readonly #clock: Clock;
  readonly #producerMemory: ProducerMemory | undefined;
  // These are created on first use, because most partitions of a large broker are idle.
  #appendQueue: AppendQueue | undefined;
  #pendingAppends: PendingAppends | undefined;
  #verifications: TransactionVerifications | undefined;
  #waiters: Set<PartitionWaiter> | undefined;
  #config: TopicConfig;
  #log: PartitionLog | undefined;
  #highWatermark = 0;
  /** The highest leader epoch of any append so far. */
  #leaderEpoch = 0;
  /** Aborted transactions found during recovery. They are passed to the log once it is attached. */
  #replayedAborts: AbortedTransaction[] | undefined;
  #closed = false;
  /** Set by the partition manager. */
  holds: { limitExpiry(id: PartitionId, expiredEnd: number): Promise<number> } | undefined;

  /** Open the log with the new partition as its observer, and then call `attach`. */
  constructor(
    id: PartitionId,
    config: TopicConfig,
    clock: Clock,
    preparer: Preparer = new BatchPreparer(new CooperativeScheduler(clock)),
    producerMemory?: ProducerMemory,
    traffic = new TopicTraffic(),
  ) {
    this.traffic = traffic;
    this.id = id;
    this.#config = config;
    this.#clock = clock;
    this.#producerMemory = producerMemory;
    this.producers = new ProducerStateManager(producerMemory);
    this.preparer = preparer;
  }

  get log(): PartitionLog {
    assert(this.#log !== undefined, 'the partition log is not open');
    return this.#log;
  }

  get config(): TopicConfig {
    return this.#config;
  }

  get #queue(): AppendQueue {
    return (this.#appendQueue ??= new AppendQueue(this));
  }

  get #pending(): PendingAppends {
    return (this.#pendingAppends ??= new PendingAppends());
  }

  /** The first offset that can be read. */
  get logStartOffset(): number {
    return this.log.startOffset;
  }

  /** The offset after the last record that consumers may see. */
  get highWatermark(): number {
    return this.#highWatermark;
  }

  /** The offset after the last record that read_committed consumers may see. */
  get lastStableOffset(): number {
    const unstable = this.producers.transactions.firstUnstableOffset;
    if (unstable === undefined) return this.#highWatermark;
    // An open transaction may begin before the log start offset.
    return Math.min(this.#highWatermark, Math.max(unstable, this.log.startOffset));
  }

  configure(config: TopicConfig): void {
    this.#config = config;
    this.log.configure(config.log);
  }

  /**
   * Appends the batch of a produce request. The partition takes ownership of `request.records`, and modifies
   * those bytes in place. It also takes ownership of `request.memory`, the pooled buffer that holds the
   * records.
   * If `gate` is given, the first batch of a transaction waits until the transaction coordinator confirms
   * that the partition is part of the transaction.
   *
   * `request.done` is called exactly once: synchronously for most rejections, otherwise when the batch is
   * durable or has failed.
   */
  append(request: ProducedRequest, gate?: TransactionGate): void {
    const { records, done } = request;
    const validationError = validateProducedBatch(records, this.#config);
    if (validationError !== undefined)
      return done(appendError(validationError.error, validationError.message));
    const nowMs = this.#clock.now();
    if (gate !== undefined && batchIsTransactional(records, 0)) this.#verifyTransaction(request, gate, nowMs);
    else this.#queue.add({ ...request, nowMs });
  }

  #verifyTransaction(request: ProducedRequest, gate: TransactionGate, nowMs: number): void {
    const batch = readSequencedBatch(request.records, 0);
    const epochError = this.producers.checkEpoch(batch);
    if (epochError !== undefined) return request.done(appendError(epochError.error, epochError.message));
    const onVerified = (error: ErrorCode, message: string | null, verified: Verified): void => {
      if (error === ErrorCode.NONE) this.#queue.add({ ...request, nowMs, verified });
      else request.done(appendError(error, message));
    };
    this.#verifications ??= new TransactionVerifications(
      ({ producerId, producerEpoch }) => this.producers.isInTransaction(producerId, producerEpoch),
      this.#producerMemory?.pendingLimit,
    );
    this.#verifications.verify({ batch, gate, onVerified }, nowMs);
  }

  onPrepared(append: ProducedAppend): void {
    if (append.verified?.() === false)
      append.done(appendError(ErrorCode.INVALID_TXN_STATE, TRANSACTION_ENDED_MESSAGE));
    else this.#store(append, this.#config.messageTimestampType);
  }

  /** Writes the batch unless it is a duplicate or out of sequence, and updates the producer state. */
  #store(valid: ValidBatch, timestampType: TimestampType): void {
    const { records, memory, leaderEpoch, owner, done } = valid;
    const batch = batchProducerId(records, 0) < 0 ? undefined : readSequencedBatch(records, 0);
    if (batch !== undefined) {
      const result = this.producers.check(batch, this.#verifications?.get(batch.producerId));
      if (result.kind === 'duplicate') {
        // A retry has the timestamp of its original.
        const isForeign =
          valid.isIdShared === true &&
          timestampType === 'CreateTime' &&
          result.original.timestamp !== batchMaxTimestamp(records, 0);
        return isForeign ? this.#reject(SHARED_ID, done) : this.#acknowledgeDuplicate(result.original, done);
      }
      if (result.kind === 'rejected') return this.#reject(appendError(result.error, result.message), done);
    }
    const client = batch && owner && this.#producerMemory?.getClientId(owner);
    // Read these now, because the batch's buffer can be reused once the batch is durable.
    const bytes = records.length;
    const recordCount = batchRecordCount(records, 0);
    const countAndComplete = (outcome: AppendResult): void => {
      if (outcome.error === ErrorCode.NONE) {
        this.traffic.bytesIn += bytes;
        this.traffic.messagesIn += recordCount;
      }
      done(outcome);
    };
    const nowMs = this.#clock.now();
    const baseOffset = this.#write(
      { records, memory, leaderEpoch, done: countAndComplete },
      timestampType,
      nowMs,
    );
    if (batch === undefined) return;
    if (baseOffset === undefined) return this.producers.onAppendRejected(batch);
    this.producers.append(batch, baseOffset, batchMaxTimestamp(records, 0), nowMs, client);
    if (batch.transactional) this.#verifications?.onAppended(batch.producerId);
  }

  /**
   * Assigns offsets to the batch and appends it to the log. Returns the base offset, or undefined if the
   * append was rejected. After a rejection, `done` has already been called.
   */
  #write(
    { records, memory, leaderEpoch, done }: ValidBatch,
    timestampType: TimestampType,
    nowMs: number,
  ): number | undefined {
    if (this.#closed || leaderEpoch < this.#leaderEpoch) {
      done(this.#closed ? CLOSED : LEADER_CHANGED);
      return undefined;
    }
    this.#leaderEpoch = leaderEpoch;
    const log = this.log;
    const baseOffset = log.endOffset;
    const lastOffset = baseOffset + batchLastOffsetDelta(records, 0);
    if (lastOffset >= MAX_OFFSET) {
      done(OFFSET_OVERFLOW);
      return undefined;
    }
    setBatchBaseOffset(records, 0, baseOffset);
    setBatchLeaderEpoch(records, 0, leaderEpoch);
    if (timestampType === 'LogAppendTime') setBatchMaxTimestamp(records, 0, timestampType, nowMs);
    const maxTimestamp = batchMaxTimestamp(records, 0);
    try {
      log.append([{ bytes: records, memory, baseOffset, lastOffset, leaderEpoch, maxTimestamp }]);
    } catch (error) {
      if (!(error instanceof LogError)) throw error;
      done(fromLogError(error));
      return undefined;
    }
    const outcome = appendSuccess(baseOffset, timestampType === 'LogAppendTime' ? nowMs : -1);
    this.#pending.add({ lastOffset, outcome, done });
    return baseOffset;
  }

  durable(endOffset: number): void {
    if (endOffset <= this.#highWatermark) return;
    this.#highWatermark = endOffset;
    this.producers.onDurable(endOffset);
    this.#pending.onDurable(endOffset);
    this.wake();
  }

  discarded(endOffset: number, error: LogError): void {
    this.producers.discard(endOffset);
    this.#pending.onDiscarded(endOffset, error);
    this.wake();
  }

  /** Responds with the offset of the original batch, once the original is durable. */
  #acknowledgeDuplicate(original: BatchMetadata, done: (outcome: AppendResult) => void): void {
    const { baseOffset, lastOffset, timestamp } = original;
    const appendTime = this.#config.messageTimestampType === 'LogAppendTime' ? timestamp : -1;
    const outcome = appendSuccess(baseOffset, appendTime);
    if (lastOffset < this.#highWatermark) done(outcome);
    else this.#pending.addDependent({ lastOffset, outcome, done });
  }

  /**
   * Reports a rejection that is based on the producer state. If the log supports it, first confirms that this
   * broker is still the leader, because a former leader's producer state can be outdated. A rejection from a
   * former leader would make the client bump its epoch and resend batches that the new leader has already
   * stored.
   */
  #reject(outcome: AppendResult, done: (outcome: AppendResult) => void): void {
    const confirmation = this.log.confirmLeadership?.();
    if (confirmation === undefined) done(outcome);
    else void completeAfterConfirmation(confirmation, outcome, done);
  }

  /**
   * Rejects a batch that failed schema validation, unless it is the retry of a stored batch. The schemas or
   * the topic's configs can have changed since the original was accepted.
   */
  onSchemaError({ records, done }: ProducedAppend, outcome: AppendResult): void {
    if (this.#closed) return done(CLOSED);
    if (batchProducerId(records, 0) < 0) return done(outcome);
    const batch = readSequencedBatch(records, 0);
    const result = this.producers.check(batch, this.#verifications?.get(batch.producerId));
    if (result.kind === 'duplicate') return this.#acknowledgeDuplicate(result.original, done);
    if (!isRetriable(outcome.error)) return this.#reject(outcome, done);
    this.producers.onAppendRejected(batch);
    done(outcome);
  }

  /**
   * Appends a batch built by one of this broker's coordinators. The batch is not validated, except that the
   * producer epoch of a transactional batch is checked. A coordinator's transactional batch carries offset
   * commits and has no sequence.
   */
  appendFromCoordinator(
    records: Uint8Array,
    leaderEpoch: number,
    done: (outcome: AppendResult) => void,
  ): void {
    this.#store({ records, memory: undefined, leaderEpoch, done }, 'CreateTime');
  }

  /**
   * Appends a transaction marker. The last stable offset advances once it is durable. The marker is appended
   * even without an open transaction, because its epoch fences late batches.
   */
  appendMarker(marker: TransactionMarker, leaderEpoch: number, done: (outcome: AppendResult) => void): void {
    const rejection = this.producers.checkMarker(marker);
    if (rejection !== undefined) return done(appendError(rejection.error, rejection.message));
    const nowMs = this.#clock.now();
    const { producerId, producerEpoch, coordinatorEpoch, committed } = marker;
    const type = committed ? 'commit' : 'abort';
    const records = buildEndTransactionBatch({
      type,
      coordinatorEpoch,
      producerId,
      producerEpoch,
      timestamp: nowMs,
    });
    const offset = this.#write({ records, memory: undefined, leaderEpoch, done }, 'CreateTime', nowMs);
    if (offset === undefined) return;
    this.#verifications?.onAppended(producerId);
    const aborted = this.producers.appendMarker(marker, offset, nowMs, nowMs);
    if (aborted !== undefined) this.log.recordAborted(aborted);
  }

  /**
   * Imports an existing batch unchanged. The caller must ensure that no other append runs concurrently.
   * @throws LogError if the batch was not added
   */
  importBatch(batch: AppendedBatch): void {
    this.log.importBatches([batch]);
    this.replay(batch.bytes, 0);
  }

  /**
   * Appends a batch of a mirror's source unchanged. Unlike `importBatch`, it can be rolled back, and it
   * fences the appends of earlier leader epochs.
   * @throws LogError if the batch was not added
   */
  appendCopy(batch: AppendedBatch, leaderEpoch: number): void {
    this.#leaderEpoch = Math.max(this.#leaderEpoch, leaderEpoch);
    this.log.importBatches([batch]);
    const { bytes, baseOffset, maxTimestamp } = batch;
    this.traffic.bytesIn += bytes.length;
    if (!batchIsControl(bytes, 0)) this.traffic.messagesIn += batchRecordCount(bytes, 0);
    if (batchProducerId(bytes, 0) < 0) return;
    const nowMs = this.#clock.now();
    if (!batchIsControl(bytes, 0))
      return this.producers.append(readSequencedBatch(bytes, 0), baseOffset, maxTimestamp, nowMs);
    const marker = readMarker(bytes, 0);
    const aborted = marker && this.producers.appendMarker(marker, baseOffset, maxTimestamp, nowMs);
    if (aborted !== undefined) this.log.recordAborted(aborted);
  }

  /**
   * Reads complete batches from `offset` up to `limits.upToOffset`. The caller must ensure that `offset` is
   * between the log start offset and the high watermark.
   */
  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    return this.log.read(offset, limits);
  }

  /** Resolves when all appends so far are durable or discarded. */
  drain(): Promise<void> {
    const lastOffset = this.log.endOffset - 1;
    if (lastOffset < this.#highWatermark) return Promise.resolve();
    return new Promise((resolve) => {
      this.#pending.addDependent({
        lastOffset,
        outcome: appendSuccess(-1, -1),
        done: () => resolve(),
      });
    });
  }

  addWaiter(waiter: PartitionWaiter): void {
    (this.#waiters ??= new Set()).add(waiter);
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.#waiters?.delete(waiter);
  }

  get hasWaiters(): boolean {
    return (this.#waiters?.size ?? 0) > 0;
  }

  /** Closes the partition after a leader change or deletion, and wakes all waiters. */
  close(): void {
    this.#closed = true;
    this.wake();
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Expires producers that have not appended for `expirationMs`. */
  expireProducers(expirationMs: number): void {
    const oldestMs = expiryNow(this.#clock) - expirationMs;
    this.producers.expire(oldestMs);
    this.#verifications?.expire(oldestMs);
  }

  /** Clears the producer state, so that it no longer counts against the ProducerMemory limit. */
  releaseProducers(): void {
    this.producers.clear();
    this.#verifications?.release();
  }

  /** Wakes all waiting fetches. */
  wake(): void {
    if (this.#waiters !== undefined) for (const waiter of this.#waiters) waiter.wake();
  }

  startMoved(): void {
    this.wake();
  }

  wentOffline(): void {
    this.wake();
  }

  async limitExpiry(expiredEnd: number): Promise<number> {
    return (await this.holds?.limitExpiry(this.id, expiredEnd)) ?? expiredEnd;
  }

  stableEndOffset(): number {
    return this.lastStableOffset;
  }

  lastRecordForProducer(producerId: number): ProducerLastRecord | undefined {
    const entry = this.producers.get(producerId);
    return entry && { lastDataOffset: entry.batches.at(-1)?.lastOffset ?? -1, epoch: entry.epoch };
  }

  takeSnapshot(): Uint8Array | undefined {
    return encodeProducerSnapshot(this.producers);
  }

  restore(snapshot: Uint8Array | undefined): boolean {
    this.producers.clear();
    this.#replayedAborts = undefined;
    if (snapshot === undefined) return true;
    const entries = decodeProducerSnapshot(snapshot);
    if (entries === undefined) return false;
    for (const [producerId, entry] of entries) this.producers.load(producerId, entry);
    return true;
  }

  replay(bytes: Uint8Array, position: number): void {
    if (batchProducerId(bytes, position) < 0) return;
    const timestamp = batchMaxTimestamp(bytes, position);
    const offset = batchBaseOffset(bytes, position);
    if (!batchIsControl(bytes, position)) {
      this.producers.replay(readSequencedBatch(bytes, position), offset, timestamp, timestamp);
      return;
    }
    const marker = readMarker(bytes, position);
    if (marker === undefined) return;
    const aborted = this.producers.replayMarker(marker, offset, timestamp, timestamp);
    if (aborted === undefined) return;
    // On a follower, replay continues after the log is attached.
    if (this.#log === undefined) (this.#replayedAborts ??= []).push(aborted);
    else this.#log.recordAborted(aborted);
  }

  /** Ends recovery. Before this call, only `restore` and `replay` may be called. */
  attach(log: PartitionLog): void {
    assert(this.#log === undefined, 'a log is already attached to the partition');
    this.#log = log;
    this.#highWatermark = log.durableEndOffset;
    this.producers.onDurable(this.#highWatermark);
    for (const aborted of this.#replayedAborts ?? []) log.recordAborted(aborted);
    this.#replayedAborts = undefined;
  }
}

async function completeAfterConfirmation(
  confirmation: Promise<void>,
  outcome: AppendResult,
  done: (outcome: AppendResult) => void,
): Promise<void> {
  let response = outcome;
  try {
    await confirmation;
  } catch (error) {
    response = fromLogError(error as LogError);
  }
  done(response);
}

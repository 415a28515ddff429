// The leader's view of one partition. Validates and appends batches, serves reads and tracks waiting fetches.
//
//   produce     --> validate header and records --> set offsets, epoch and timestamps --> log.append
//   durable     --> producer state and high watermark advance --> acknowledge producers, wake fetches
//   discarded   --> roll back --> producers get KAFKA_STORAGE_ERROR (retriable)
//
// Invariants:
// - Nothing that a client can observe changes before the batch is durable.
// - Every append completes exactly once, in offset order.
// - A duplicate batch of an idempotent producer gets the original's offset, once the original is durable.
import { CooperativeScheduler } from '@moldau/primitives';
import { ErrorCode, isRetriable } from '@moldau/protocol';
import {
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
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import {
  type AppendedBatch,
  LogError,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../storage/partition-log.ts';
import { AppendQueue, type ProducedAppend } from './append-queue.ts';
import { appendError, type AppendResult, appendSuccess, fromLogError } from './append-result.ts';
import { BatchPreparer, type Preparer } from './batch-preparer.ts';
import { validateProducedBatch } from './log-validator.ts';
import { PartitionObserver, type PartitionWaiter } from './partition-observer.ts';
import type { ProducerMemory, ProducerStateManager } from './producer-state-manager.ts';
import { readSequencedBatch } from './producer-validation.ts';
import type { TransactionMarker } from './transaction-marker.ts';
import {
  TRANSACTION_ENDED_MESSAGE,
  type TransactionGate,
  TransactionVerifications,
  type Verified,
} from './transaction-verifications.ts';

export type { AppendResult } from './append-result.ts';

/** One partition's record batch from a produce request. */
export type ProducedRequest = Omit<ProducedAppend, 'nowMs' | 'verified'>;

const MAX_OFFSET = Number.MAX_SAFE_INTEGER;
const CLOSED = appendError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The partition is closed on this broker.');

export class Partition {
  readonly id: PartitionId;
  /**
   * Receives the log's events. Pass the observer to the log store when opening the log, and then call
   * `observer.attach(log)`.
   */
  readonly observer: PartitionObserver;
  readonly verifications: TransactionVerifications;
  /** The counters of the partition's topic. */
  readonly traffic: TopicTraffic;
  readonly #clock: Clock;
  #config: TopicConfig;
  /** The highest leader epoch of any append so far. */
  #leaderEpoch = 0;
  readonly #appends: AppendQueue;
  readonly #producerMemory: ProducerMemory | undefined;
  #closed = false;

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
    this.observer = new PartitionObserver(producerMemory);
    this.verifications = new TransactionVerifications(
      ({ producerId, producerEpoch }) => this.producers.isInTransaction(producerId, producerEpoch),
      producerMemory?.pendingLimit,
    );
    this.#appends = new AppendQueue({
      preparer,
      config: () => this.#config,
      append: (append) => {
        if (append.verified?.() === false)
          append.done(appendError(ErrorCode.INVALID_TXN_STATE, TRANSACTION_ENDED_MESSAGE));
        else this.#appendVerified(append);
      },
      rejectForSchema: (append, outcome) => this.#rejectForSchema(append, outcome),
    });
  }

  get log(): PartitionLog {
    return this.observer.log;
  }

  get producers(): ProducerStateManager {
    return this.observer.producers;
  }

  get config(): TopicConfig {
    return this.#config;
  }

  /** The first offset that can be read. */
  get logStartOffset(): number {
    return this.log.startOffset;
  }

  /** The offset after the last record that consumers may see. */
  get highWatermark(): number {
    return this.observer.highWatermark;
  }

  /** The offset after the last record that read_committed consumers may see. */
  get lastStableOffset(): number {
    return this.observer.stableEndOffset();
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
    if (validationError !== undefined) {
      done(appendError(validationError.error, validationError.message));
      return;
    }
    const nowMs = this.#clock.now();
    if (gate === undefined || !batchIsTransactional(records, 0)) {
      this.#appends.append({ ...request, nowMs });
      return;
    }
    const batch = readSequencedBatch(records, 0);
    const epochError = this.producers.checkEpoch(batch);
    if (epochError !== undefined) {
      done(appendError(epochError.error, epochError.message));
      return;
    }
    const onVerified = (error: ErrorCode, message: string | null, verified: Verified): void => {
      if (error === ErrorCode.NONE) this.#appends.append({ ...request, nowMs, verified });
      else done(appendError(error, message));
    };
    this.verifications.verify({ batch, gate, onVerified }, nowMs);
  }

  #appendVerified({ records, memory, leaderEpoch, owner, done }: ProducedAppend): void {
    const idempotent = batchProducerId(records, 0) >= 0;
    if (idempotent && !this.#admitSequence(records, done)) return;
    const timestampType = this.#config.messageTimestampType;
    const client = idempotent ? this.#producerMemory?.getClientId(owner) : undefined;
    this.#appendChecked(records, memory, leaderEpoch, timestampType, this.#clock.now(), done, client);
  }

  /**
   * Rejects a batch that failed schema validation, unless it is the retry of a stored batch. The schemas or
   * the topic's configs can have changed since the original was accepted.
   */
  #rejectForSchema({ records, done }: ProducedAppend, outcome: AppendResult): void {
    if (this.#closed) return done(CLOSED);
    if (batchProducerId(records, 0) < 0) return done(outcome);
    const batch = readSequencedBatch(records, 0);
    if (this.producers.check(batch, this.verifications.get(batch.producerId)).kind === 'duplicate') {
      this.#admitSequence(records, done);
    } else if (isRetriable(outcome.error)) {
      this.producers.onAppendRejected(batch);
      done(outcome);
    } else this.#reject(outcome, done);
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
    if (batchProducerId(records, 0) >= 0 && !this.#admitSequence(records, done)) return;
    this.#appendChecked(records, undefined, leaderEpoch, 'CreateTime', this.#clock.now(), done);
  }

  /**
   * Appends a transaction marker. The last stable offset advances once it is durable. The marker is appended
   * even without an open transaction, because its epoch fences late batches.
   */
  appendMarker(marker: TransactionMarker, leaderEpoch: number, done: (outcome: AppendResult) => void): void {
    const rejection = this.producers.checkMarker(marker);
    if (rejection !== undefined) {
      done(appendError(rejection.error, rejection.message));
      return;
    }
    const nowMs = this.#clock.now();
    const { producerId, producerEpoch, coordinatorEpoch, committed } = marker;
    const type = committed ? 'commit' : 'abort';
    const batch = buildEndTransactionBatch({
      type,
      coordinatorEpoch,
      producerId,
      producerEpoch,
      timestamp: nowMs,
    });
    const offset = this.#appendBytes(batch, undefined, leaderEpoch, 'CreateTime', nowMs, done);
    if (offset === undefined) return;
    this.verifications.onAppended(producerId);
    const aborted = this.producers.appendMarker(marker, offset, nowMs, nowMs);
    if (aborted !== undefined) this.log.recordAborted(aborted);
  }

  /**
   * Returns true if the batch should be appended. Returns false for a duplicate or invalid batch. In that
   * case, this method calls `done`, either immediately or later.
   */
  #admitSequence(records: Uint8Array, done: (outcome: AppendResult) => void): boolean {
    const batch = readSequencedBatch(records, 0);
    const result = this.producers.check(batch, this.verifications.get(batch.producerId));
    if (result.kind === 'next') return true;
    if (result.kind === 'rejected') {
      this.#reject(appendError(result.error, result.message), done);
      return false;
    }
    const appendTime = this.#config.messageTimestampType === 'LogAppendTime' ? result.original.timestamp : -1;
    const outcome = appendSuccess(result.original.baseOffset, appendTime);
    const { lastOffset } = result.original;
    if (lastOffset < this.highWatermark) done(outcome);
    else this.observer.pending.addDependent({ lastOffset, outcome, done });
    return false;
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

  /** Appends a validated batch and updates the producer state. */
  #appendChecked(
    records: Uint8Array,
    memory: PooledBuffer | undefined,
    leaderEpoch: number,
    timestampType: TimestampType,
    nowMs: number,
    done: (outcome: AppendResult) => void,
    client?: number,
  ): void {
    // Read these now, because the batch's buffer can be reused once the batch is durable.
    const bytes = records.length;
    const recordCount = batchRecordCount(records, 0);
    const baseOffset = this.#appendBytes(records, memory, leaderEpoch, timestampType, nowMs, (outcome) => {
      if (outcome.error === ErrorCode.NONE) {
        this.traffic.bytesIn += bytes;
        this.traffic.messagesIn += recordCount;
      }
      done(outcome);
    });
    if (batchProducerId(records, 0) < 0) return;
    const batch = readSequencedBatch(records, 0);
    if (baseOffset === undefined) {
      this.producers.onAppendRejected(batch);
      return;
    }
    this.producers.append(batch, baseOffset, batchMaxTimestamp(records, 0), nowMs, client);
    if (batch.transactional) this.verifications.onAppended(batch.producerId);
  }

  /**
   * Imports an existing batch unchanged. The caller must ensure that no other append runs concurrently.
   * @throws LogError if the batch was not added
   */
  importBatch(batch: AppendedBatch): void {
    this.log.importBatches([batch]);
    this.observer.replay(batch.bytes, 0);
  }

  /**
   * Assigns offsets to the batch and appends it to the log. Returns the base offset, or undefined if the
   * append was rejected. After a rejection, `done` has already been called.
   */
  #appendBytes(
    records: Uint8Array,
    memory: PooledBuffer | undefined,
    leaderEpoch: number,
    timestampType: TimestampType,
    nowMs: number,
    done: (outcome: AppendResult) => void,
  ): number | undefined {
    if (this.#closed) {
      done(CLOSED);
      return undefined;
    }
    if (leaderEpoch < this.#leaderEpoch) {
      done(
        appendError(
          ErrorCode.NOT_LEADER_OR_FOLLOWER,
          'The partition leader changed while the request was being processed.',
        ),
      );
      return undefined;
    }
    this.#leaderEpoch = leaderEpoch;
    const log = this.log;
    const baseOffset = log.endOffset;
    const lastOffset = baseOffset + batchLastOffsetDelta(records, 0);
    if (lastOffset >= MAX_OFFSET) {
      done(appendError(ErrorCode.INVALID_RECORD, 'The partition has reached the maximum offset of 2^53.'));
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
    this.observer.pending.add({ lastOffset, outcome, done });
    return baseOffset;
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
    if (lastOffset < this.highWatermark) return Promise.resolve();
    return new Promise((resolve) => {
      this.observer.pending.addDependent({
        lastOffset,
        outcome: appendSuccess(-1, -1),
        done: () => resolve(),
      });
    });
  }

  addWaiter(waiter: PartitionWaiter): void {
    this.observer.waiters.add(waiter);
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.observer.waiters.delete(waiter);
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
    this.verifications.expire(oldestMs);
  }

  /** Wakes all waiting fetches. */
  wake(): void {
    this.observer.wake();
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

// One partition as its leader sees it: what may be appended, what may be read, who waits for what.
//
//   produce --> checks of the header, then of the records (a large batch takes its time) --> offsets, epoch and timestamps patched in --> log.append
//                                                                                                                         (nothing observable has moved)
//   log says durable   --> producer window, high watermark move --> producers are answered, waiting fetches wake       (partition-observer.ts)
//   log says discarded --> everything since is taken back       --> producers get KAFKA_STORAGE_ERROR (retriable)
//
// Must stay true:
//   - every append is answered exactly once, in the order of its offsets;
//   - a repeated batch of an idempotent producer is answered with the first one's offset, once that one is durable.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  batchIsTransactional,
  batchLastOffsetDelta,
  batchMaxTimestamp,
  batchProducerId,
  setBatchBaseOffset,
  setBatchLeaderEpoch,
  setBatchMaxTimestamp,
  type TimestampType,
} from '@moldau/protocol/records/batch-header.ts';
import { buildEndTransactionBatch } from '@moldau/protocol/records/control-record.ts';
import { expiryNow, type Clock } from '@moldau/runtime';
import type { BatchMemory } from '../log/batch-memory.ts';
import {
  LogError,
  type AppendedBatch,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../log/partition-log.ts';
import { Turns } from '../fairness/turns.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import { notStored, refusal, success, type AppendOutcome } from './append-outcome.ts';
import { BatchPreparer } from './batch-preparer.ts';
import { checkProduced } from './check-produced.ts';
import { PartitionObserver, type PartitionWaiter } from './partition-observer.ts';
import { ProducedAppends, type ProducedAppend } from './produced-appends.ts';
import type { ProducerMemory } from './producer-memory.ts';
import type { ProducerState } from './producer-state.ts';
import { sequencedBatch } from './sequenced-batch.ts';
import type { TransactionMarker } from './transaction-marker.ts';
import {
  ENDED,
  TransactionVerifications,
  type TransactionGate,
  type Verified,
} from './transaction-verifications.ts';

export type { AppendOutcome } from './append-outcome.ts';

/** The record batch that a produce request has for one partition. */
export type ProducedRequest = Omit<ProducedAppend, 'nowMs' | 'verified'>;

const SAFE_END = Number.MAX_SAFE_INTEGER;

export class Partition {
  readonly id: PartitionId;
  /** The log is opened with it, and attached to it. */
  readonly observer: PartitionObserver;
  readonly verifications: TransactionVerifications;
  readonly #clock: Clock;
  #config: TopicConfig;
  /** The newest that was appended with. */
  #leaderEpoch = 0;
  readonly #appends: ProducedAppends;
  readonly #producerMemory: ProducerMemory | undefined;
  #closed = false;

  constructor(
    id: PartitionId,
    config: TopicConfig,
    clock: Clock,
    preparer = new BatchPreparer(new Turns(clock)),
    producerMemory?: ProducerMemory,
  ) {
    this.id = id;
    this.#config = config;
    this.#clock = clock;
    this.#producerMemory = producerMemory;
    this.observer = new PartitionObserver(producerMemory);
    this.verifications = new TransactionVerifications(
      ({ producerId, producerEpoch }) => this.producers.isInTransaction(producerId, producerEpoch),
      producerMemory?.noted,
    );
    this.#appends = new ProducedAppends({
      preparer,
      config: () => this.#config,
      append: (append) => {
        if (append.verified?.() === false) append.done(refusal(ErrorCode.INVALID_TXN_STATE, ENDED));
        else this.#appendVerified(append);
      },
    });
  }

  get log(): PartitionLog {
    return this.observer.log;
  }

  get producers(): ProducerState {
    return this.observer.producers;
  }

  get config(): TopicConfig {
    return this.#config;
  }

  /** The first offset that can be read. */
  get logStartOffset(): number {
    return this.log.startOffset;
  }

  /** The offset behind the last record that a consumer may see. */
  get highWatermark(): number {
    return this.observer.highWatermark;
  }

  /** The offset up to which every transaction is decided; what read_committed may see. */
  get lastStableOffset(): number {
    return this.observer.stableEndOffset();
  }

  configure(config: TopicConfig): void {
    this.#config = config;
    this.log.configure(config.log);
  }

  /**
   * Appends the record batch of one produce request. Its `records` become the partition's: they are patched in place and kept, as is `memory`, in which
   * they lie if that is used again.
   * With a `gate` the first batch of a transaction waits until its coordinator knows that the partition is part of it.
   * `done` is called exactly once: at once for most refusals, else when the batch is durable or has failed.
   */
  append(request: ProducedRequest, gate?: TransactionGate): void {
    const { records, done } = request;
    const problem = checkProduced(records, this.#config);
    if (problem !== undefined) {
      done(refusal(problem.error, problem.message));
      return;
    }
    const nowMs = this.#clock.now();
    if (gate === undefined || !batchIsTransactional(records, 0)) {
      this.#appends.append({ ...request, nowMs });
      return;
    }
    const batch = sequencedBatch(records, 0);
    const fenced = this.producers.checkEpoch(batch);
    if (fenced !== undefined) {
      done(refusal(fenced.error, fenced.message));
      return;
    }
    const settle = (error: ErrorCode, message: string | null, verified: Verified): void => {
      if (error === ErrorCode.NONE) this.#appends.append({ ...request, nowMs, verified });
      else done(refusal(error, message));
    };
    this.verifications.verify({ batch, gate, settle }, nowMs);
  }

  #appendVerified({ records, memory, leaderEpoch, owner, done }: ProducedAppend): void {
    const idempotent = batchProducerId(records, 0) >= 0;
    if (idempotent && !this.#checkSequence(records, done)) return;
    const timestampType = this.#config.messageTimestampType;
    const client = idempotent ? this.#producerMemory?.clientOf(owner) : undefined;
    this.#appendChecked(records, memory, leaderEpoch, timestampType, this.#clock.now(), done, client);
  }

  /**
   * Appends a batch that a coordinator of this broker built. Of a transaction's batch (offsets to commit: no sequence) the producer's epoch is checked;
   * of others nothing.
   */
  appendOwn(records: Uint8Array, leaderEpoch: number, done: (outcome: AppendOutcome) => void): void {
    if (batchProducerId(records, 0) >= 0 && !this.#checkSequence(records, done)) return;
    this.#appendChecked(records, undefined, leaderEpoch, 'CreateTime', this.#clock.now(), done);
  }

  /**
   * Ends a producer's transaction: appends its marker as a control batch. The last stable offset moves once that is durable. A marker that ends nothing is
   * appended as well, since its epoch fences what may still come.
   */
  appendMarker(marker: TransactionMarker, leaderEpoch: number, done: (outcome: AppendOutcome) => void): void {
    const refused = this.producers.checkMarker(marker);
    if (refused !== undefined) {
      done(refusal(refused.error, refused.message));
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
    this.verifications.appended(producerId);
    const aborted = this.producers.appendMarker(marker, offset, nowMs, nowMs);
    if (aborted !== undefined) this.log.noteAborted(aborted);
  }

  /** False when the batch was answered (or will be, by the one that it repeats). */
  #checkSequence(records: Uint8Array, done: (outcome: AppendOutcome) => void): boolean {
    const batch = sequencedBatch(records, 0);
    const verdict = this.producers.check(batch, this.verifications.of(batch.producerId));
    if (verdict.kind === 'next') return true;
    if (verdict.kind === 'refused') {
      this.#refuse(refusal(verdict.error, verdict.message), done);
      return false;
    }
    const appendTime = this.#config.messageTimestampType === 'LogAppendTime' ? verdict.of.timestamp : -1;
    const outcome = success(verdict.of.baseOffset, appendTime);
    const { lastOffset } = verdict.of;
    if (lastOffset < this.highWatermark) done(outcome);
    else this.observer.pending.addDuplicate({ lastOffset, outcome, done });
    return false;
  }

  /**
   * Refuses for what is known of the producer. A leader that was replaced without hearing of it knows too little: its client would take a new epoch, and send again
   * what others have stored.
   */
  #refuse(outcome: AppendOutcome, done: (outcome: AppendOutcome) => void): void {
    const confirmed = this.log.confirm?.();
    if (confirmed === undefined) done(outcome);
    else void answerOnce(confirmed, outcome, done);
  }

  /** Appends a batch that has been checked. */
  #appendChecked(
    records: Uint8Array,
    memory: BatchMemory | undefined,
    leaderEpoch: number,
    timestampType: TimestampType,
    nowMs: number,
    done: (outcome: AppendOutcome) => void,
    client?: number,
  ): void {
    const baseOffset = this.#appendBytes(records, memory, leaderEpoch, timestampType, nowMs, done);
    if (batchProducerId(records, 0) < 0) return;
    const batch = sequencedBatch(records, 0);
    if (baseOffset === undefined) {
      this.producers.refused(batch);
      return;
    }
    this.producers.append(batch, baseOffset, batchMaxTimestamp(records, 0), nowMs, client);
    if (batch.transactional) this.verifications.appended(batch.producerId);
  }

  /** Adds a batch that the partition has elsewhere, as it is. Nobody else appends meanwhile. @throws LogError: it was not added */
  bring(batch: AppendedBatch): void {
    this.log.bring([batch]);
    this.observer.replay(batch.bytes, 0);
  }

  /** Returns the offset of the first record; undefined when the batch was refused (and `done` was called). */
  #appendBytes(
    records: Uint8Array,
    memory: BatchMemory | undefined,
    leaderEpoch: number,
    timestampType: TimestampType,
    nowMs: number,
    done: (outcome: AppendOutcome) => void,
  ): number | undefined {
    if (this.#closed) {
      done(refusal(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The partition is closed on this broker.'));
      return undefined;
    }
    if (leaderEpoch < this.#leaderEpoch) {
      done(refusal(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The partition got another leader meanwhile.'));
      return undefined;
    }
    this.#leaderEpoch = leaderEpoch;
    const log = this.log;
    const baseOffset = log.endOffset;
    const lastOffset = baseOffset + batchLastOffsetDelta(records, 0);
    if (lastOffset >= SAFE_END) {
      done(refusal(ErrorCode.INVALID_RECORD, 'The partition has no offsets left: they end at 2^53.'));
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
      done(notStored(error));
      return undefined;
    }
    const outcome = success(baseOffset, timestampType === 'LogAppendTime' ? nowMs : -1);
    this.observer.pending.add({ lastOffset, outcome, done });
    return baseOffset;
  }

  /**
   * Whole batches from `offset` on, below `limits.upToOffset`. The caller has made sure that the offset lies from the log start offset to the high
   * watermark.
   */
  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    return this.log.read(offset, limits);
  }

  /** Resolves when everything that has been appended is durable, or discarded. */
  settled(): Promise<void> {
    const lastOffset = this.log.endOffset - 1;
    if (lastOffset < this.highWatermark) return Promise.resolve();
    return new Promise((resolve) => {
      this.observer.pending.addDuplicate({ lastOffset, outcome: success(-1, -1), done: () => resolve() });
    });
  }

  addWaiter(waiter: PartitionWaiter): void {
    this.observer.waiters.add(waiter);
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.observer.waiters.delete(waiter);
  }

  /** Answers whoever waits: the partition is led elsewhere, or gone. */
  close(): void {
    this.#closed = true;
    this.wake();
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Forgets producers that were silent for `expirationMs`. */
  expireProducers(expirationMs: number): void {
    const oldestMs = expiryNow(this.#clock) - expirationMs;
    this.producers.expire(oldestMs);
    this.verifications.expire(oldestMs);
  }

  /** Tells whoever waits to look again. */
  wake(): void {
    this.observer.wake();
  }
}

async function answerOnce(
  confirmed: Promise<void>,
  outcome: AppendOutcome,
  done: (outcome: AppendOutcome) => void,
): Promise<void> {
  let answer = outcome;
  try {
    await confirmed;
  } catch (error) {
    answer = notStored(error as LogError);
  }
  done(answer);
}

// Handles the outcome of a batch: complete it, retry it, split it or resequence it. The rules follow the Java
// producer (KIP-98, KIP-360). partition-queue.ts describes the sequence states.
//
// - out-of-order or unknown-producer: retry if an earlier batch is outstanding. Otherwise, restart sequences
//   under a new epoch. A broker that does not know the producer cannot detect duplicates, so a batch that it
//   may have stored fails instead. Java resends such a batch.
// - old-epoch: handled like out-of-order, but sequences restart under a new producer id. If an earlier
//   attempt may have been stored, the batch fails instead.
// - If a failed batch may have been stored, the response to the next batch shows whether it was. Success
//   means that it was stored. OUT_OF_ORDER_SEQUENCE_NUMBER means that it was not.
//
// Invariants: a batch that the broker may already have stored is never resent with a different sequence
// number.

import { backoff } from '@moldau/primitives';
import { refreshesMetadata } from '@moldau/protocol';
import type { Clock, Random } from '@moldau/runtime';
import type { KafkaError } from '../../errors/kafka-error.ts';
import type { BufferPool } from '../batch/buffer-pool.ts';
import { type ProducerBatch, splitBatch } from '../batch/producer-batch.ts';
import { NO_LEADER, type PartitionQueue } from '../partition-queue.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerConfig } from '../producer-options.ts';
import {
  type BatchOutcome,
  type BatchResponse,
  classifyProduceError,
  mayBeStored,
  produceError,
  toBatchError,
  unknownOutcomeError,
} from './produce-result.ts';

export interface SenderCounters {
  requests: number;
  batches: number;
  records: number;
  bytes: number;
  retries: number;
  splits: number;
  failedRecords: number;
}

export interface BatchOutcomeDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly config: ProducerConfig;
  readonly identity: ProducerIdentity;
  readonly pool: BufferPool;
  readonly counters: SenderCounters;
  refreshMetadata(): void;
  leaderMoved(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
  release(batch: ProducerBatch): void;
  /** Builds the payload of a closed batch synchronously. */
  seal(batch: ProducerBatch): void;
}

/** The result for a batch that is stored at an unknown offset. */
const UNKNOWN_OFFSET = { baseOffset: -1, logAppendTime: -1 };

export class BatchOutcomeHandler {
  readonly #deps: BatchOutcomeDeps;

  constructor(deps: BatchOutcomeDeps) {
    this.#deps = deps;
  }

  handle(queue: PartitionQueue, batch: ProducerBatch, outcome: BatchOutcome, broker: number): void {
    queue.markNotInFlight(batch);
    if ('requestError' in outcome) {
      this.#handleRequestError(queue, batch, outcome.requestError, outcome.unsent);
      // The backoff protects the broker that failed. It must not delay a retry to the next leader.
      if (queue.leader !== broker && queue.leader !== NO_LEADER) queue.retryNow();
    } else this.#handleResponse(queue, batch, outcome, broker);
  }

  /** Fails the batch permanently. */
  fail(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, possiblyStored: boolean): void {
    this.#failCallers(queue, batch, error, possiblyStored);
    this.#drop(queue, batch, possiblyStored);
  }

  /**
   * Reports the failure to the callers of a batch whose delivery timeout has passed, and removes the batch
   * from its queue. There are two exceptions to the removal:
   * - A batch that is in flight stays until its request completes.
   * - A batch that the broker might have stored keeps being retried while later batches depend on its
   *   sequence (see `#mustResend()`).
   */
  expire(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): void {
    const possiblyStored = batch.possiblyStored;
    this.#failCallers(queue, batch, error, possiblyStored);
    if (!batch.inFlight && !this.#mustResend(queue, batch)) this.#drop(queue, batch, possiblyStored);
    // Drop already failed batches that were kept only because this batch depended on their sequences.
    for (const earlier of queue.unacked.toReversed())
      if (earlier.settled && !earlier.inFlight && !this.#mustResend(queue, earlier))
        this.#drop(queue, earlier, earlier.uncertain);
  }

  #handleResponse(
    queue: PartitionQueue,
    batch: ProducerBatch,
    response: BatchResponse,
    broker: number,
  ): void {
    const { errorCode } = response;
    if (errorCode !== 0) {
      if (mayBeStored(errorCode)) batch.uncertain = true;
      if (response.leader >= 0 && response.leaderEpoch > queue.leaderEpoch)
        this.#deps.leaderMoved(queue, response.leader, response.leaderEpoch);
      else if (refreshesMetadata(errorCode) && !isHintApplied(queue, response, broker))
        this.#deps.refreshMetadata();
    }
    const { identity } = this.#deps;
    const createError = (): KafkaError =>
      produceError(batch, errorCode, response.errorMessage, broker, identity.transactional);
    switch (classifyProduceError(errorCode, batch.count)) {
      case 'stored':
        this.#handleStored(queue, batch, response);
        return;
      case 'retry':
        this.#retry(queue, batch, createError());
        return;
      case 'split':
        this.#split(queue, batch);
        return;
      case 'out-of-order':
        if (!identity.sequenced) break;
        if (!batch.uncertain || !this.#probeIfStored(queue, batch, createError()))
          this.#resequence(queue, batch, createError(), false);
        return;
      case 'unknown-producer':
        if (!identity.sequenced) break;
        this.#handleLostState(queue, batch, createError(), false);
        return;
      case 'old-epoch':
        if (!identity.sequenced || batch.uncertain) break;
        this.#handleLostState(queue, batch, createError(), true);
        return;
      case 'failed':
        break;
    }
    this.#handleRejected(queue, batch, response, createError());
  }

  #handleStored(
    queue: PartitionQueue,
    batch: ProducerBatch,
    response: Pick<BatchResponse, 'baseOffset' | 'logAppendTime'>,
  ): void {
    const { counters, identity } = this.#deps;
    this.#restartIfBroken(queue, batch, queue.removeAcknowledged(batch));
    queue.acknowledgedAt = this.#deps.clock.monotonic();
    counters.batches++;
    counters.records += batch.count;
    counters.bytes += batch.size;
    identity.acknowledged(queue.topic, queue.partition);
    batch.acknowledge(response.baseOffset, response.logAppendTime);
    this.#deps.release(batch);
  }

  #handleRequestError(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, unsent: boolean): void {
    if (unsent) batch.attempts--;
    else {
      batch.uncertain = true;
      batch.bufferPinned = true;
    }
    const batchError = toBatchError(batch, error, this.#deps.identity.transactional);
    if (error.retriable) this.#retry(queue, batch, batchError);
    else this.fail(queue, batch, batchError, batch.uncertain);
  }

  #retry(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): void {
    const { clock, config, random, counters } = this.#deps;
    batch.lastError = error;
    if (batch.settled && !this.#mustResend(queue, batch)) {
      this.#drop(queue, batch, batch.uncertain);
      return;
    }
    const now = clock.monotonic();
    if (!batch.settled && now >= batch.deadline) {
      this.fail(queue, batch, error, batch.uncertain);
      return;
    }
    counters.retries++;
    queue.retry(now + backoff(config.retryBackoff, queue.failures + 1, random));
  }

  /**
   * Handles OUT_OF_ORDER_SEQUENCE_NUMBER for a batch that the broker may already have stored. After a crash,
   * Kafka remembers only each producer's last batch, so it does not recognize a retry of an earlier batch as
   * a duplicate. If the broker accepts a later batch, this batch was stored.
   *
   * Returns false if the caller must resequence the batch. Otherwise this method has completed the batch,
   * scheduled a retry, or arranged for the next batch to be sent first as a probe.
   */
  #probeIfStored(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): boolean {
    if (queue.hasLaterAck(batch)) {
      this.#handleStored(queue, batch, UNKNOWN_OFFSET);
      return true;
    }
    if (queue.followsUnacked(batch)) return false;
    if (queue.inFlight === 0) return queue.probeWithNext(batch);
    this.#retry(queue, batch, error);
    return true;
  }

  /**
   * Handles a response which shows that the broker no longer has the sequences of this producer id and epoch.
   * The outcome of an earlier attempt can then never be known.
   */
  #handleLostState(
    queue: PartitionQueue,
    batch: ProducerBatch,
    error: KafkaError,
    newProducerId: boolean,
  ): void {
    if (batch.uncertain && queue.hasLaterAck(batch)) return this.#handleStored(queue, batch, UNKNOWN_OFFSET);
    if (!queue.followsUnacked(batch)) {
      // `batch` has unacknowledged predecessors only if it was sent as their probe.
      for (const unknown of queue.unacked.slice(0, queue.unacked.indexOf(batch) + 1))
        if (unknown.uncertain && !unknown.inFlight)
          this.fail(queue, unknown, unknownOutcomeError(error), true);
      if (batch.uncertain) return;
    }
    this.#resequence(queue, batch, error, newProducerId);
  }

  /**
   * Handles a rejected sequence. Retries the batch if an earlier batch is outstanding or a restart is already
   * pending for it. Otherwise restarts the partition's sequences, or fails the batch if the identity cannot
   * be renewed.
   */
  #resequence(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, newProducerId: boolean): void {
    if (queue.followsUnacked(batch)) {
      this.#retry(queue, batch, error);
      return;
    }
    if (!this.#deps.identity.renew(newProducerId)) {
      this.fail(queue, batch, error, false);
      return;
    }
    queue.restart(queue.unacked[0]!.ordinal);
    this.#retry(queue, batch, error);
  }

  #handleRejected(
    queue: PartitionQueue,
    batch: ProducerBatch,
    response: BatchResponse,
    error: KafkaError,
  ): void {
    const recordErrors = response.recordErrors;
    if (recordErrors.length === 0) {
      this.fail(queue, batch, error, batch.uncertain);
      return;
    }
    const { transactional } = this.#deps.identity;
    const toError = (message: string | null, cause?: KafkaError): KafkaError =>
      produceError(batch, response.errorCode, message, Number(error.broker ?? -1), transactional, cause);
    const errorsByIndex = new Map(
      recordErrors.map((recordError) => [
        recordError.batchIndex,
        toError(recordError.batchIndexErrorMessage ?? response.errorMessage),
      ]),
    );
    const batchError = toError(
      'another record in the same batch was rejected, which fails the whole batch',
      errorsByIndex.values().next().value,
    );
    if (!batch.settled) this.#deps.counters.failedRecords += batch.count;
    batch.fail(error, (index) => errorsByIndex.get(index) ?? batchError);
    this.fail(queue, batch, error, batch.uncertain);
  }

  #split(queue: PartitionQueue, batch: ProducerBatch): void {
    const { counters, identity, pool } = this.#deps;
    if (batch.settled) {
      this.#drop(queue, batch, batch.uncertain);
      return;
    }
    counters.splits++;
    queue.batchLimit = Math.ceil(batch.records.end / 2);
    const parts = splitBatch(batch);
    for (const part of parts) {
      pool.charge(part.records.bytes.length);
      this.#deps.seal(part);
    }
    queue.replace(batch, parts, identity.transactional);
    batch.replacedBy(parts);
    this.#deps.release(batch);
  }

  /**
   * Whether a batch whose callers have already received an error must still be resent, because later batches
   * depend on its sequence.
   */
  #mustResend(queue: PartitionQueue, batch: ProducerBatch): boolean {
    return batch.uncertain && !this.#deps.identity.transactional && queue.hasDependents(batch);
  }

  #failCallers(
    queue: PartitionQueue,
    batch: ProducerBatch,
    error: KafkaError,
    possiblyStored: boolean,
  ): void {
    const { counters, identity } = this.#deps;
    if (!batch.settled) counters.failedRecords += batch.count;
    batch.fail(error);
    identity.failed(queue.topic, queue.partition, error, possiblyStored);
  }

  #drop(queue: PartitionQueue, batch: ProducerBatch, possiblyStored: boolean): void {
    this.#restartIfBroken(queue, batch, queue.abandon(batch, possiblyStored));
    this.#deps.release(batch);
  }

  #restartIfBroken(
    queue: PartitionQueue,
    batch: ProducerBatch,
    sequenceState: 'continues' | 'unresolved' | 'broken',
  ): void {
    if (sequenceState === 'broken' && this.#deps.identity.renew(false)) queue.restart(batch.ordinal);
  }
}

/** Whether the response's leader hint (KIP-951) is already applied, so that no metadata refresh is needed. */
function isHintApplied(queue: PartitionQueue, response: BatchResponse, broker: number): boolean {
  return response.leader >= 0 && response.leader !== broker && response.leader === queue.leader;
}

// Handles the outcome of a batch: complete it, retry it, split it or resequence it. The rules follow the Java
// producer (KIP-98, KIP-360). partition-queue.ts describes the sequence states.
//
// - out-of-order or unknown-producer: retry if an earlier batch is outstanding, else restart sequences under
//   a new epoch.
// - old-epoch: the same with a new producer id, unless an earlier attempt may have been stored.
// - failed but possibly stored: later batches decide. An acknowledgement means that it was stored,
//   out-of-order that it was not.
//
// Invariants: a batch that may be stored is never sent with another sequence.

import type { Clock, Random } from '@moldau/runtime';

import type { KafkaError } from '../../errors/kafka-error.ts';
import type { ProducerBatch } from '../batch/producer-batch.ts';
import type { BufferPool } from '../batch/batch-memory.ts';
import { splitBatch } from '../batch/split-batch.ts';
import type { PartitionQueue } from '../partition-queue.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerConfig } from '../producer-options.ts';
import {
  type BatchResponse,
  type BatchOutcome,
  mayBeStored,
  classifyProduceError,
  needsMetadataRefresh,
} from './produce-answer.ts';
import { lostError, produceError } from './produce-error.ts';
import { retryDelay } from './retry-delay.ts';
import type { SenderCounters } from './sender.ts';

export interface BatchOutcomeDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly config: ProducerConfig;
  readonly identity: ProducerIdentity;
  readonly pool: BufferPool;
  readonly counters: SenderCounters;
  refreshMetadata(reason: string): void;
  leaderMoved(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
  release(batch: ProducerBatch): void;
  /** Seals a closed batch synchronously. */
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
    if ('lost' in outcome) this.#handleLost(queue, batch, outcome.lost, outcome.unsent);
    else this.#handleResponse(queue, batch, outcome, broker);
  }

  /** Fails the batch permanently. */
  fail(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, possiblyStored: boolean): void {
    this.#failCallers(queue, batch, error, possiblyStored);
    this.#drop(queue, batch, possiblyStored);
  }

  /**
   * Fails a batch whose delivery timeout has passed. It stays queued while it is in flight, and is still
   * retried if it may be stored and pending batches depend on its sequence.
   */
  expire(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): void {
    const possiblyStored = batch.possiblyStored;
    this.#failCallers(queue, batch, error, possiblyStored);
    if (!batch.inFlight && !this.#mustResend(queue, batch)) this.#drop(queue, batch, possiblyStored);
    // Drop earlier batches that were kept only for this one.
    for (const earlier of queue.unacked.toReversed())
      if (earlier.settled && !earlier.inFlight && !this.#mustResend(queue, earlier))
        this.#drop(queue, earlier, earlier.uncertain);
  }

  #handleResponse(queue: PartitionQueue, batch: ProducerBatch, response: BatchResponse, broker: number): void {
    const { errorCode } = response;
    if (errorCode !== 0) {
      if (mayBeStored(errorCode)) batch.uncertain = true;
      if (response.leader >= 0 && response.leaderEpoch > queue.leaderEpoch)
        this.#deps.leaderMoved(queue, response.leader, response.leaderEpoch);
      else if (needsMetadataRefresh(errorCode) && !isHintApplied(queue, response, broker))
        this.#deps.refreshMetadata(`${queue.topic}-${queue.partition}: error ${errorCode}`);
    }
    const { identity } = this.#deps;
    const error = (): KafkaError =>
      produceError(batch, errorCode, response.errorMessage, broker, identity.transactional);
    switch (classifyProduceError(errorCode, batch.count)) {
      case 'stored':
        this.#handleStored(queue, batch, response);
        return;
      case 'retry':
        this.#retry(queue, batch, error());
        return;
      case 'split':
        this.#split(queue, batch);
        return;
      case 'out-of-order':
        if (!identity.sequenced) break;
        if (!batch.uncertain || !this.#probeIfStored(queue, batch, error()))
          this.#resequence(queue, batch, error(), false);
        return;
      case 'unknown-producer':
        if (!identity.sequenced) break;
        this.#resequence(queue, batch, error(), false);
        return;
      case 'old-epoch':
        if (!identity.sequenced || batch.uncertain) break;
        this.#resequence(queue, batch, error(), true);
        return;
      case 'failed':
        break;
    }
    this.#handleRejected(queue, batch, response, error());
  }

  #handleStored(
    queue: PartitionQueue,
    batch: ProducerBatch,
    response: Pick<BatchResponse, 'baseOffset' | 'logAppendTime'>,
  ): void {
    const { counters, identity } = this.#deps;
    this.#restartIfBroken(queue, batch, queue.acknowledged(batch));
    counters.batches++;
    counters.records += batch.count;
    counters.bytes += batch.size;
    identity.acknowledged(queue.topic, queue.partition);
    batch.acknowledge(response.baseOffset, response.logAppendTime);
    this.#deps.release(batch);
  }

  #handleLost(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, unsent: boolean): void {
    if (unsent) batch.attempts--;
    else {
      batch.uncertain = true;
      batch.bufferPinned = true;
    }
    const batchError = lostError(batch, error, this.#deps.identity.transactional);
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
    queue.retry(now + retryDelay(queue.failures, config.retryBackoff, random));
  }

  /**
   * Handles a rejected sequence for a batch that may already be stored. After a crash, Kafka remembers only
   * each producer's last batch. If a later sequence is accepted, this batch is stored. Returns false if there
   * is no sign of that.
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

  /** Handles a rejected sequence by retrying or restarting the partition's sequences. */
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

  #handleRejected(queue: PartitionQueue, batch: ProducerBatch, response: BatchResponse, error: KafkaError): void {
    const recordErrors = response.recordErrors;
    if (recordErrors.length === 0) {
      this.fail(queue, batch, error, batch.uncertain);
      return;
    }
    const { transactional } = this.#deps.identity;
    const toError = (message: string | null, cause?: KafkaError): KafkaError =>
      produceError(batch, response.errorCode, message, Number(error.broker ?? -1), transactional, cause);
    const errorsByIndex = new Map(
      recordErrors.map((recordError) => [recordError.batchIndex, toError(recordError.batchIndexErrorMessage ?? response.errorMessage)]),
    );
    const others = toError(
      'another record in the same batch was rejected, which fails the whole batch',
      errorsByIndex.values().next().value,
    );
    if (!batch.settled) this.#deps.counters.failedRecords += batch.count;
    batch.fail(error, (index) => errorsByIndex.get(index) ?? others);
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
    const halves = splitBatch(batch); for (const part of halves) {
      pool.charge(part.records.bytes.length);
      this.#deps.seal(part);
    }
    queue.replace(batch, halves, identity.transactional); batch.replacedBy(halves);
    this.#deps.release(batch);
  }

  /** Whether an already failed batch must still be resent. */
  #mustResend(queue: PartitionQueue, batch: ProducerBatch): boolean {
    return batch.uncertain && !this.#deps.identity.transactional && queue.hasDependents(batch);
  }

  #failCallers(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, possiblyStored: boolean): void {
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

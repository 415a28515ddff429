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
import type { BatchMemory } from '../batch/batch-memory.ts';
import { splitBatch } from '../batch/split-batch.ts';
import type { PartitionQueue } from '../partition-queue.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerSettings } from '../producer-options.ts';
import {
  type BatchAnswer,
  type BatchOutcome,
  mayBeStored,
  verdict,
  wantsMetadata,
} from './produce-answer.ts';
import { lostError, produceError } from './produce-error.ts';
import { retryDelay } from './retry-delay.ts';
import type { SenderCounters } from './sender.ts';

export interface FateParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: ProducerSettings;
  readonly identity: ProducerIdentity;
  readonly memory: BatchMemory;
  readonly counters: SenderCounters;
  stale(reason: string): void;
  leaderMoved(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
  release(batch: ProducerBatch): void;
  /** Seals a closed batch synchronously. */
  seal(batch: ProducerBatch): void;
}

/** The result for a batch that is stored at an unknown offset. */
const SOMEWHERE = { baseOffset: -1, logAppendTime: -1 };

export class BatchFates {
  readonly #parts: FateParts;

  constructor(parts: FateParts) {
    this.#parts = parts;
  }

  decide(queue: PartitionQueue, batch: ProducerBatch, outcome: BatchOutcome, broker: number): void {
    queue.landed(batch);
    if ('lost' in outcome) this.#lost(queue, batch, outcome.lost, outcome.unsent);
    else this.#answered(queue, batch, outcome, broker);
  }

  /** Fails the batch permanently. */
  giveUp(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, storedPerhaps: boolean): void {
    this.#tell(queue, batch, error, storedPerhaps);
    this.#drop(queue, batch, storedPerhaps);
  }

  /**
   * Fails a batch whose delivery timeout has passed. It stays queued while it is in flight, and is still
   * retried if it may be stored and pending batches depend on its sequence.
   */
  expire(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): void {
    const storedPerhaps = batch.perhapsStored;
    this.#tell(queue, batch, error, storedPerhaps);
    if (!batch.inFlight && !this.#goesOn(queue, batch)) this.#drop(queue, batch, storedPerhaps);
    // Drop earlier batches that were kept only for this one.
    for (const before of queue.unacked.toReversed())
      if (before.settled && !before.inFlight && !this.#goesOn(queue, before))
        this.#drop(queue, before, before.uncertain);
  }

  #answered(queue: PartitionQueue, batch: ProducerBatch, answer: BatchAnswer, broker: number): void {
    const { errorCode } = answer;
    if (errorCode !== 0) {
      if (mayBeStored(errorCode)) batch.uncertain = true;
      if (answer.leader >= 0 && answer.leaderEpoch > queue.leaderEpoch)
        this.#parts.leaderMoved(queue, answer.leader, answer.leaderEpoch);
      else if (wantsMetadata(errorCode) && !knowsBetter(queue, answer, broker))
        this.#parts.stale(`${queue.topic}-${queue.partition}: error ${errorCode}`);
    }
    const { identity } = this.#parts;
    const error = (): KafkaError =>
      produceError(batch, errorCode, answer.errorMessage, broker, identity.transactional);
    switch (verdict(errorCode, batch.count)) {
      case 'stored':
        this.#stored(queue, batch, answer);
        return;
      case 'retry':
        this.#retry(queue, batch, error());
        return;
      case 'split':
        this.#split(queue, batch);
        return;
      case 'out-of-order':
        if (!identity.sequenced) break;
        if (!batch.uncertain || !this.#mayBeForgotten(queue, batch, error()))
          this.#renumber(queue, batch, error(), false);
        return;
      case 'forgotten-producer':
        if (!identity.sequenced) break;
        this.#renumber(queue, batch, error(), false);
        return;
      case 'old-epoch':
        if (!identity.sequenced || batch.uncertain) break;
        this.#renumber(queue, batch, error(), true);
        return;
      case 'failed':
        break;
    }
    this.#refused(queue, batch, answer, error());
  }

  #stored(
    queue: PartitionQueue,
    batch: ProducerBatch,
    answer: Pick<BatchAnswer, 'baseOffset' | 'logAppendTime'>,
  ): void {
    const { counters, identity } = this.#parts;
    this.#continue(queue, batch, queue.acknowledged(batch));
    counters.batches++;
    counters.records += batch.count;
    counters.bytes += batch.size;
    identity.acknowledged(queue.topic, queue.partition);
    batch.acknowledge(answer.baseOffset, answer.logAppendTime);
    this.#parts.release(batch);
  }

  #lost(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, unsent: boolean): void {
    if (unsent) batch.attempts--;
    else {
      batch.uncertain = true;
      batch.bytesLent = true;
    }
    const told = lostError(batch, error, this.#parts.identity.transactional);
    if (error.retriable) this.#retry(queue, batch, told);
    else this.giveUp(queue, batch, told, batch.uncertain);
  }

  #retry(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): void {
    const { clock, settings, random, counters } = this.#parts;
    batch.lastError = error;
    if (batch.settled && !this.#goesOn(queue, batch)) {
      this.#drop(queue, batch, batch.uncertain);
      return;
    }
    const now = clock.monotonic();
    if (!batch.settled && now >= batch.deadline) {
      this.giveUp(queue, batch, error, batch.uncertain);
      return;
    }
    counters.retries++;
    queue.retry(now + retryDelay(queue.failures, settings.retryBackoff, random));
  }

  /**
   * Handles a rejected sequence for a batch that may already be stored. After a crash, Kafka remembers only
   * each producer's last batch. If a later sequence is accepted, this batch is stored. Returns false if there
   * is no sign of that.
   */
  #mayBeForgotten(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError): boolean {
    if (queue.hasLater(batch)) {
      this.#stored(queue, batch, SOMEWHERE);
      return true;
    }
    if (queue.followsUnacked(batch)) return false;
    if (queue.inFlight === 0) return queue.passOver(batch);
    this.#retry(queue, batch, error);
    return true;
  }

  /** Handles a rejected sequence by retrying or restarting the partition's sequences. */
  #renumber(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, anotherId: boolean): void {
    if (queue.followsUnacked(batch)) {
      this.#retry(queue, batch, error);
      return;
    }
    if (!this.#parts.identity.renew(anotherId)) {
      this.giveUp(queue, batch, error, false);
      return;
    }
    queue.restart(queue.unacked[0]!.place);
    this.#retry(queue, batch, error);
  }

  #refused(queue: PartitionQueue, batch: ProducerBatch, answer: BatchAnswer, error: KafkaError): void {
    const blamed = answer.recordErrors;
    if (blamed.length === 0) {
      this.giveUp(queue, batch, error, batch.uncertain);
      return;
    }
    const { transactional } = this.#parts.identity;
    const refusal = (message: string | null, cause?: KafkaError): KafkaError =>
      produceError(batch, answer.errorCode, message, Number(error.broker ?? -1), transactional, cause);
    const own = new Map(
      blamed.map((one) => [one.batchIndex, refusal(one.batchIndexErrorMessage ?? answer.errorMessage)]),
    );
    const others = refusal(
      'another record in the same batch was rejected, which fails the whole batch',
      own.values().next().value,
    );
    if (!batch.settled) this.#parts.counters.failedRecords += batch.count;
    batch.fail(error, (index) => own.get(index) ?? others);
    this.giveUp(queue, batch, error, batch.uncertain);
  }

  #split(queue: PartitionQueue, batch: ProducerBatch): void {
    const { counters, identity, memory } = this.#parts;
    if (batch.settled) {
      this.#drop(queue, batch, batch.uncertain);
      return;
    }
    counters.splits++;
    queue.batchLimit = Math.ceil(batch.records.end / 2);
    const halves = splitBatch(batch); for (const part of halves) {
      memory.adopt(part.records.bytes.length);
      this.#parts.seal(part);
    }
    queue.replace(batch, halves, identity.transactional); batch.replacedBy(halves);
    this.#parts.release(batch);
  }

  /** Whether an already failed batch must still be resent. */
  #goesOn(queue: PartitionQueue, batch: ProducerBatch): boolean {
    return batch.uncertain && !this.#parts.identity.transactional && queue.leadsOthers(batch);
  }

  #tell(queue: PartitionQueue, batch: ProducerBatch, error: KafkaError, storedPerhaps: boolean): void {
    const { counters, identity } = this.#parts;
    if (!batch.settled) counters.failedRecords += batch.count;
    batch.fail(error);
    identity.failed(queue.topic, queue.partition, error, storedPerhaps);
  }

  #drop(queue: PartitionQueue, batch: ProducerBatch, storedPerhaps: boolean): void {
    this.#continue(queue, batch, queue.givenUp(batch, storedPerhaps));
    this.#parts.release(batch);
  }

  #continue(
    queue: PartitionQueue,
    batch: ProducerBatch,
    numbers: 'continues' | 'unresolved' | 'broken',
  ): void {
    if (numbers === 'broken' && this.#parts.identity.renew(false)) queue.restart(batch.place);
  }
}

/** Whether the response's leader hint (KIP-951) is already applied, so that no metadata refresh is needed. */
function knowsBetter(queue: PartitionQueue, answer: BatchAnswer, broker: number): boolean {
  return answer.leader >= 0 && answer.leader !== broker && answer.leader === queue.leader;
}

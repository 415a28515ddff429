// The batches of one partition in send order, with their sequence numbers.
//
//   open ─> waiting ──assign sequence──> unacked: in flight ──response──> done
//           (no sequence)                    │  ^
//                                      retry └──┘  one at a time, oldest first
//
// - normal: a new batch gets the next sequence unless an earlier batch awaits a retry.
// - probing: after a crash, a broker may reject the sequence of a batch that it has stored. Later batches are
//   sent first to find out.
// - unresolved: a batch failed and may or may not be stored. No new batch is sequenced until a later one is
//   acknowledged (it was stored) or rejected as out of order (it was not).
// - restarting: the sequence is broken from some batch onward. Earlier batches finish under their old
//   sequences. Once nothing is in flight, the rest restart from 0 under a new epoch.
//
// Invariants:
// - Sequences follow record order without gaps.
// - A sequence that the broker may have seen is never reused for other records.
// - Batches of two epochs are never in flight together.
// - The first batch of a producer id is sent alone. A broker accepts any sequence from an unknown id, so a
//   second batch could overtake a first that failed transiently.
// - At most MAX_SEQUENCED_BATCHES are sequenced from the first unacknowledged batch onward. The broker cannot
//   detect older duplicates.

import assert from 'node:assert';

import { addToSequence, NO_PRODUCER_ID, NO_SEQUENCE } from '@moldau/protocol/records/index.ts';

import type { ProducerBatch } from './batch/producer-batch.ts';
import type { IdAndEpoch, ProducerIdentity } from './producer-identity.ts';

/** The number of batches per producer and partition that a broker remembers for deduplication. */
export const MAX_NUMBERED = 5;

/** The result of `pick()`. */
export type Pick =
  /** This batch can be sent now. */
  | { readonly batch: ProducerBatch }
  /** Nothing can be sent before this monotonic time. Infinity means that an event must occur first. */
  | { readonly after: number };

/** The sender's state at the time of `pick()`. */
export interface PickConditions {
  readonly now: number;
  /**
   * Whether to skip lingering, because the broker has nothing in flight, memory is short or a flush is
   * pending.
   */
  readonly eager: boolean;
  /** The linger time, in ms. */
  readonly linger: number;
}

/** An ordinal that no batch has. */
const NOWHERE = -1;

const NOTHING: Pick = { after: Infinity };

export class PartitionQueue {
  readonly topic: string;
  readonly partition: number;
  leader = -1;
  leaderEpoch = -1;
  /** Batches without a sequence, oldest first. Only the last may be open. */
  readonly waiting: ProducerBatch[] = [];
  /** Batches with a sequence, in sequence order. They are in flight or await a retry. */
  readonly unacked: ProducerBatch[] = [];
  inFlight = 0;
  /** Uncompressed size of recent batches, used as the initial size of the next one. */
  usualSize = 0;
  /** Maximum batch size, if the topic has rejected batches of `batchSize`. */
  batchLimit = Infinity;
  /** Consecutive failures, for the backoff. */
  failures = 0;
  #retryAt = 0;
  #producer: IdAndEpoch | undefined;
  /** The producer id under which the partition has acknowledged a batch. */
  #knownId = NO_PRODUCER_ID;
  #nextSequence = 0;
  /** The ordinal of the next batch that gets a sequence. */
  #nextPlace = 0;
  /** Ordinal of the last failed batch that may have been stored, or NONE. */
  #unresolvedAt = NOWHERE;
  /** Ordinal from which batches get new sequences, or NONE. */
  #restartAt = NOWHERE;
  /** Ordinal of the last batch acknowledged since the sequence started, or NONE. */
  #lastAcknowledged = NOWHERE;
  /** Ordinal of the last batch whose sequence was rejected although it may be stored, or NONE. */
  #passedOver = NOWHERE;

  constructor(topic: string, partition: number) {
    this.topic = topic;
    this.partition = partition;
  }

  /** The batch that accepts new records, or undefined if a new one is needed. */
  get open(): ProducerBatch | undefined {
    const { waiting } = this;
    const last = waiting.length === 0 ? undefined : waiting[waiting.length - 1];
    return last === undefined || last.closed ? undefined : last;
  }

  get idle(): boolean {
    return this.waiting.length === 0 && this.unacked.length === 0;
  }

  /**
   * Whether the queue has sequence state. It must then be kept, because a new queue would restart at 0 and
   * look like duplicates.
   */
  get counts(): boolean {
    return this.#producer !== undefined && this.#producer.producerId !== NO_PRODUCER_ID;
  }

  get state(): 'normal' | 'unresolved' | 'restarting' {
    if (this.#restartAt !== NOWHERE) return 'restarting';
    return this.#unresolvedAt === NOWHERE ? 'normal' : 'unresolved';
  }

  /**
   * Returns the batch that may be sent now. It may still need to be closed, compressed and sequenced by
   * `markInFlight()`.
   */
  pick(conditions: PickConditions): Pick {
    const first = this.unacked[0];
    const restarting = this.#restartAt !== NOWHERE;
    if (restarting && this.inFlight > 0 && (first === undefined || this.#restarts(first))) return NOTHING;
    if (this.#retryAt > conditions.now) return { after: this.#retryAt };
    if (first !== undefined && this.inFlight < this.unacked.length) {
      // Retries are pending. Send one at a time.
      const turn = this.#turn!;
      return turn.inFlight ? NOTHING : { batch: turn };
    }
    if (first !== undefined && (restarting || this.#unresolvedAt !== NOWHERE)) return NOTHING;
    if (
      first !== undefined &&
      (this.#producer!.producerId !== this.#knownId || this.#nextPlace - first.place >= MAX_NUMBERED)
    )
      return NOTHING;
    const next = this.waiting[0];
    if (next === undefined) return NOTHING;
    if (next.closed || conditions.eager) return { batch: next };
    const due = next.createdAt + conditions.linger;
    return due > conditions.now ? { after: due } : { batch: next };
  }

  /**
   * Assigns a sequence to the picked batch and marks it as in flight. Returns false if batches of an earlier
   * epoch must finish first.
   */
  take(batch: ProducerBatch, identity: ProducerIdentity): boolean {
    const current = identity.current;
    if (this.#restartAt !== NOWHERE && (!batch.numbered || this.#restarts(batch))) {
      if (current === undefined) return false;
      this.#restart(current, identity);
    }
    if (!batch.numbered) {
      assert(batch === this.waiting[0] && current !== undefined);
      if (!sameProducer(this.#producer, current)) {
        if (this.unacked.length > 0) return false;
        this.#producer = current;
        this.#nextSequence = 0;
      }
      batch.number(current, identity.sequenced ? this.#nextSequence : NO_SEQUENCE, identity.transactional);
      this.#nextSequence = addToSequence(this.#nextSequence, batch.count);
      batch.place = this.#nextPlace++;
      this.usualSize = Math.max(batch.records.end, this.usualSize >>> 1);
      this.waiting.shift();
      this.unacked.push(batch);
    }
    batch.inFlight = true;
    batch.left = false;
    batch.attempts++;
    this.inFlight++;
    return true;
  }

  /** Marks the batch as no longer in flight, whatever the outcome. */
  landed(batch: ProducerBatch): void {
    assert(batch.inFlight);
    batch.inFlight = false;
    this.inFlight--;
  }

  /**
   * Removes an acknowledged batch. Returns `broken` if a later batch has already failed, so that the sequence
   * cannot continue.
   */
  acknowledged(batch: ProducerBatch): 'continues' | 'broken' {
    this.#remove(batch);
    this.failures = 0;
    this.#passedOver = NOWHERE;
    this.#lastAcknowledged = Math.max(this.#lastAcknowledged, batch.place);
    this.#knownId = batch.producer!.producerId;
    if (this.#unresolvedAt === NOWHERE) return 'continues';
    if (batch.place < this.#unresolvedAt) return this.unacked.length === 0 ? 'broken' : 'continues';
    this.#unresolvedAt = NOWHERE;
    return 'continues';
  }

  /** Whether a later batch has been acknowledged, which proves that `batch` is stored. */
  hasLater(batch: ProducerBatch): boolean {
    return batch.place < this.#lastAcknowledged && !this.#restarts(batch);
  }

  /** Schedules a retry no earlier than `at`. */
  retry(at: number): void {
    this.#passedOver = NOWHERE;
    this.failures++;
    this.#retryAt = at;
  }

  /** Skips the backoff, because the leader has changed. */
  retryNow(): void {
    this.#passedOver = NOWHERE;
    this.#retryAt = 0;
  }

  /** Records that the broker may have lost its state for this producer. */
  logBeginsAnew(): void {
    this.#knownId = NO_PRODUCER_ID;
    this.#lastAcknowledged = NOWHERE;
  }

  /** Whether `batch` needs a ready producer identity before it can be sent. */
  needsIdentity(batch: ProducerBatch): boolean {
    return !batch.numbered || this.#restarts(batch);
  }

  /**
   * Whether a sequence error is expected for `batch`, because an earlier batch is outstanding or it will be
   * resequenced.
   */
  followsUnacked(batch: ProducerBatch): boolean {
    return this.#turn !== batch || this.#restarts(batch);
  }

  /** Sends the next batch ahead of `batch`. Returns false if there is none. */
  passOver(batch: ProducerBatch): boolean {
    if (!this.unacked.some(({ place }) => place > batch.place)) return false;
    this.#passedOver = batch.place;
    return true;
  }

  /**
   * Whether a pending later batch depends on the sequence of `batch`. Their requests may still be buffered in
   * a dead connection, so resequencing now could store a batch twice.
   */
  leadsOthers(batch: ProducerBatch): boolean {
    if (batch.sequence === NO_SEQUENCE || this.#restartAt !== NOWHERE) return false;
    const at = this.unacked.indexOf(batch);
    return at >= 0 && this.unacked.some((other, index) => index > at && !other.settled);
  }

  /** Marks batches from `ordinal` onward for new sequences under the next epoch. */
  restart(place: number): void {
    this.#restartAt = this.#restartAt === NOWHERE ? place : Math.min(this.#restartAt, place);
    this.#unresolvedAt = NOWHERE;
  }

  /**
   * Removes a failed batch. Its sequence is reused only if no broker can have seen it and no batch follows.
   * After `broken`, the caller must call `restart()`.
   */
  givenUp(batch: ProducerBatch, mayBeStored: boolean): 'continues' | 'unresolved' | 'broken' {
    if (!batch.numbered) {
      const at = this.waiting.indexOf(batch);
      assert(at >= 0);
      this.waiting.splice(at, 1);
      return 'continues';
    }
    const last = this.unacked[this.unacked.length - 1] === batch;
    this.#remove(batch);
    if (batch.sequence === NO_SEQUENCE) return 'continues';
    // The responses for later batches reveal whether it was stored. A restart is pending anyway.
    if (this.#restartAt !== NOWHERE) return mayBeStored || this.#restarts(batch) ? 'continues' : 'broken';
    const unresolved = this.#unresolvedAt !== NOWHERE;
    if ((mayBeStored || unresolved) && this.unacked.length > 0) {
      this.#unresolvedAt = Math.max(this.#unresolvedAt, batch.place);
      return 'unresolved';
    }
    if (!mayBeStored && !unresolved && last && batch.attempts <= 1) {
      this.#nextSequence = batch.sequence;
      return 'continues';
    }
    return 'broken';
  }

  /** Replaces an oversized batch with `parts`, which take over its sequence range. */
  replace(batch: ProducerBatch, parts: readonly ProducerBatch[], transactional: boolean): void {
    const at = this.unacked.indexOf(batch);
    assert(at >= 0 && batch.producer !== undefined);
    let sequence = batch.sequence;
    for (const part of parts) {
      part.place = batch.place;
      part.number(batch.producer, sequence, transactional);
      if (sequence !== NO_SEQUENCE) sequence = addToSequence(sequence, part.count);
    }
    this.unacked.splice(at, 1, ...parts);
  }

  /** The batch to retry next. The others wait for its response. */
  get #turn(): ProducerBatch | undefined {
    const [first] = this.unacked;
    if (this.#passedOver === NOWHERE) return first;
    return this.unacked.find(({ place }) => place > this.#passedOver) ?? first;
  }

  /** Whether `batch` will get a new sequence. */
  #restarts(batch: ProducerBatch): boolean {
    return this.#restartAt !== NOWHERE && batch.place >= this.#restartAt;
  }

  #restart(current: IdAndEpoch, identity: ProducerIdentity): void {
    this.#restartAt = NOWHERE;
    this.#passedOver = NOWHERE;
    this.logBeginsAnew();
    this.#producer = current;
    this.#nextSequence = 0;
    for (const batch of this.unacked) {
      batch.number(current, this.#nextSequence, identity.transactional);
      this.#nextSequence = addToSequence(this.#nextSequence, batch.count);
    }
  }

  #remove(batch: ProducerBatch): void {
    const at = this.unacked.indexOf(batch);
    assert(at >= 0);
    this.unacked.splice(at, 1);
  }
}

function sameProducer(a: IdAndEpoch | undefined, b: IdAndEpoch): boolean {
  return a === b || (a?.producerId === b.producerId && a.producerEpoch === b.producerEpoch);
}

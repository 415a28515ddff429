// The batches of one partition in send order, with their sequence numbers.
//
//   open ─> waiting ──assign sequence──> unacked: in flight ──response──> done
//           (no sequence)                    │  ^
//                                      retry └──┘  one at a time, oldest first
//
// The queue is in one of four modes:
// - normal: a new batch gets the next sequence unless an earlier batch awaits a retry.
// - probing: after a crash, a broker can reject the sequence of a batch that it has already stored. Later
//   batches are sent first, to find out whether the rejected batch was stored.
// - unresolved: a batch failed, but the broker might have stored it. No new batch gets a sequence until a
//   later batch gets a response. An acknowledgement means that the failed batch was stored. An out-of-order
//   error means that it was not.
// - restarting: the sequence is broken from some batch onward. Earlier batches finish under their old
//   sequences. Once nothing is in flight, the rest restart from 0 under a new epoch.
//
// The sequence is broken if the broker might expect a different sequence number than the queue would send.
//
// A batch's ordinal is its position in send order. Unlike its sequence, the ordinal never changes.
//
// Invariants:
// - Sequences follow record order without gaps.
// - A sequence that the broker might have stored is never reused for other records.
// - Batches of two epochs are never in flight together.
// - The first batch of a producer id is sent alone. A broker accepts any sequence from an unknown id, so the
//   second batch could overtake the first if the first failed transiently.
// - Counting from the first unacknowledged batch, at most MAX_SEQUENCED_BATCHES batches have a sequence. The
//   broker cannot detect older duplicates.

import assert from 'node:assert';

import { addToSequence, NO_PRODUCER_ID, NO_SEQUENCE } from '@moldau/protocol/records';

import type { ProducerBatch } from './batch/producer-batch.ts';
import type { IdAndEpoch, ProducerIdentity } from './producer-identity.ts';

/** The number of batches per producer and partition that a broker remembers for deduplication. */
const MAX_SEQUENCED_BATCHES = 5;

/** The result of `pick()`. */
export type PickResult =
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

/** The `leader` of a partition that has none. */
export const NO_LEADER = -1;

/** An ordinal that no batch has. */
const NONE = -1;

const NOTHING: PickResult = { after: Infinity };

export class PartitionQueue {
  readonly topic: string;
  readonly partition: number;
  leader: number = NO_LEADER;
  leaderEpoch = -1;
  /** Batches without a sequence, oldest first. Only the last batch can be open. */
  readonly waiting: ProducerBatch[] = [];
  /** Batches with a sequence, in sequence order. They are in flight or await a retry. */
  readonly unacked: ProducerBatch[] = [];
  inFlight = 0;
  /** Uncompressed size of recent batches, used as the initial size of the next one. */
  typicalSize = 0;
  /**
   * Maximum batch size in bytes. It is Infinity until the broker rejects a batch of this partition as too
   * large, and is then set to half of that batch's uncompressed size.
   */
  batchLimit = Infinity;
  /** Consecutive failures, for the backoff. */
  failures = 0;
  /** Monotonic time of the last acknowledgement, in ms. */
  acknowledgedAt = -Infinity;
  #retryAt = 0;
  #producer: IdAndEpoch | undefined;
  /** The producer id with which the broker last acknowledged a batch of this partition. */
  #acknowledgedProducerId = NO_PRODUCER_ID;
  #nextSequence = 0;
  /** The ordinal of the next batch that gets a sequence. */
  #nextOrdinal = 0;
  /** Ordinal of the last failed batch that may have been stored, or NONE. */
  #unresolvedAt = NONE;
  /** Ordinal from which batches get new sequences, or NONE. */
  #restartAt = NONE;
  /** The highest ordinal that has been acknowledged since the last `resetBrokerState()`, or NONE. */
  #lastAcknowledged = NONE;
  /**
   * Ordinal of the last batch whose sequence was rejected although the broker may have stored the batch, or
   * NONE.
   */
  #probeAfter = NONE;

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
   * Whether the queue has sequence state. Such a queue must be kept, because a new queue would restart at
   * sequence 0 and the broker would treat its batches as duplicates.
   */
  get hasSequenceState(): boolean {
    return this.#producer !== undefined && this.#producer.producerId !== NO_PRODUCER_ID;
  }

  /**
   * Returns the batch that can be sent now, or the earliest time at which to call `pick()` again. The batch
   * is not necessarily closed or compressed yet. `markInFlight()` assigns its sequence.
   */
  pick(conditions: PickConditions): PickResult {
    const first = this.unacked[0];
    const restarting = this.#restartAt !== NONE;
    if (restarting && this.inFlight > 0 && (first === undefined || this.#willRestart(first))) return NOTHING;
    if (this.#retryAt > conditions.now) return { after: this.#retryAt };
    if (first !== undefined && this.inFlight < this.unacked.length) {
      // Retries are pending. Send one at a time.
      const nextRetry = this.#nextRetry!;
      return nextRetry.inFlight ? NOTHING : { batch: nextRetry };
    }
    if (first !== undefined && (restarting || this.#unresolvedAt !== NONE)) return NOTHING;
    if (
      first !== undefined &&
      (this.#producer!.producerId !== this.#acknowledgedProducerId ||
        this.#nextOrdinal - first.ordinal >= MAX_SEQUENCED_BATCHES)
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
   * epoch must finish first, or if the producer has no id yet.
   */
  markInFlight(batch: ProducerBatch, identity: ProducerIdentity): boolean {
    const current = identity.current;
    if (this.#restartAt !== NONE && (!batch.hasSequence || this.#willRestart(batch))) {
      if (current === undefined) return false;
      this.#restart(current, identity);
    }
    if (!batch.hasSequence) {
      assert(batch === this.waiting[0] && current !== undefined);
      if (!sameProducer(this.#producer, current)) {
        if (this.unacked.length > 0) return false;
        this.#producer = current;
        this.#nextSequence = 0;
      }
      batch.setSequence(
        current,
        identity.sequenced ? this.#nextSequence : NO_SEQUENCE,
        identity.transactional,
      );
      this.#nextSequence = addToSequence(this.#nextSequence, batch.count);
      batch.ordinal = this.#nextOrdinal++;
      this.typicalSize = Math.max(batch.records.end, this.typicalSize >>> 1);
      this.waiting.shift();
      this.unacked.push(batch);
    }
    batch.inFlight = true;
    batch.written = false;
    batch.attempts++;
    this.inFlight++;
    return true;
  }

  /** Marks the batch as no longer in flight, whatever the outcome. */
  markNotInFlight(batch: ProducerBatch): void {
    assert(batch.inFlight);
    batch.inFlight = false;
    this.inFlight--;
  }

  /**
   * Removes an acknowledged batch. Returns `broken` if a later batch has already failed with an unknown
   * outcome and no unacknowledged batch remains. The next sequence that the broker expects is then unknown.
   */
  removeAcknowledged(batch: ProducerBatch): 'continues' | 'broken' {
    this.#remove(batch);
    this.failures = 0;
    this.#probeAfter = NONE;
    this.#lastAcknowledged = Math.max(this.#lastAcknowledged, batch.ordinal);
    this.#acknowledgedProducerId = batch.producer!.producerId;
    if (this.#unresolvedAt === NONE) return 'continues';
    if (batch.ordinal < this.#unresolvedAt) return this.unacked.length === 0 ? 'broken' : 'continues';
    this.#unresolvedAt = NONE;
    return 'continues';
  }

  /** Whether a later batch has been acknowledged, which proves that `batch` is stored. */
  hasLaterAck(batch: ProducerBatch): boolean {
    return batch.ordinal < this.#lastAcknowledged && !this.#willRestart(batch);
  }

  /** Schedules a retry no earlier than `at`. */
  retry(at: number): void {
    this.#probeAfter = NONE;
    this.failures++;
    this.#retryAt = at;
  }

  /** Skips the backoff, because the leader has changed. */
  retryNow(): void {
    this.#probeAfter = NONE;
    this.#retryAt = 0;
  }

  /** Records that the broker may have lost its state for this producer. */
  resetBrokerState(): void {
    this.#acknowledgedProducerId = NO_PRODUCER_ID;
    this.#lastAcknowledged = NONE;
  }

  /** Whether `batch` needs a ready producer identity before it can be sent. */
  needsIdentity(batch: ProducerBatch): boolean {
    return !batch.hasSequence || this.#willRestart(batch);
  }

  /**
   * Whether a sequence error is expected for `batch`, because an earlier batch is outstanding or `batch` will
   * get a new sequence.
   */
  followsUnacked(batch: ProducerBatch): boolean {
    return this.#nextRetry !== batch || this.#willRestart(batch);
  }

  /**
   * Makes the batch after `batch` the next one to retry. The response to that retry shows whether `batch` was
   * stored. Returns false if there is no later batch.
   */
  probeWithNext(batch: ProducerBatch): boolean {
    if (!this.unacked.some(({ ordinal }) => ordinal > batch.ordinal)) return false;
    this.#probeAfter = batch.ordinal;
    return true;
  }

  /**
   * Whether a pending later batch depends on the sequence of `batch`. The later batch's request may still be
   * buffered in a dead connection, so resequencing now could store a batch twice.
   */
  hasDependents(batch: ProducerBatch): boolean {
    if (batch.sequence === NO_SEQUENCE || this.#restartAt !== NONE) return false;
    const position = this.unacked.indexOf(batch);
    return position >= 0 && this.unacked.some((other, index) => index > position && !other.settled);
  }

  /** Marks batches from `ordinal` onward for new sequences under the next epoch. */
  restart(ordinal: number): void {
    this.#restartAt = this.#restartAt === NONE ? ordinal : Math.min(this.#restartAt, ordinal);
    this.#unresolvedAt = NONE;
  }

  /**
   * Removes a failed batch. Its sequence is reused only if the batch is certainly not stored, was sent at
   * most once and is the last one with a sequence. If the result is `broken`, the caller must call
   * `restart()`.
   */
  abandon(batch: ProducerBatch, mayBeStored: boolean): 'continues' | 'unresolved' | 'broken' {
    if (!batch.hasSequence) {
      const index = this.waiting.indexOf(batch);
      assert(index >= 0);
      this.waiting.splice(index, 1);
      return 'continues';
    }
    const isLast = this.unacked[this.unacked.length - 1] === batch;
    this.#remove(batch);
    if (batch.sequence === NO_SEQUENCE) return 'continues';
    // A restart is already pending. If the broker might have stored this batch, the responses to later
    // batches will show whether it did.
    if (this.#restartAt !== NONE) return mayBeStored || this.#willRestart(batch) ? 'continues' : 'broken';
    const unresolved = this.#unresolvedAt !== NONE;
    if ((mayBeStored || unresolved) && this.unacked.length > 0) {
      this.#unresolvedAt = Math.max(this.#unresolvedAt, batch.ordinal);
      return 'unresolved';
    }
    if (!mayBeStored && !unresolved && isLast && batch.attempts <= 1) {
      this.#nextSequence = batch.sequence;
      return 'continues';
    }
    return 'broken';
  }

  /** Replaces an oversized batch with `parts`, which take over its sequence range. */
  replace(batch: ProducerBatch, parts: readonly ProducerBatch[], transactional: boolean): void {
    const index = this.unacked.indexOf(batch);
    assert(index >= 0 && batch.producer !== undefined);
    let sequence = batch.sequence;
    for (const part of parts) {
      part.ordinal = batch.ordinal;
      part.setSequence(batch.producer, sequence, transactional);
      if (sequence !== NO_SEQUENCE) sequence = addToSequence(sequence, part.count);
    }
    this.unacked.splice(index, 1, ...parts);
  }

  /** The batch to retry next. The others wait for its response. */
  get #nextRetry(): ProducerBatch | undefined {
    const [first] = this.unacked;
    if (this.#probeAfter === NONE) return first;
    return this.unacked.find(({ ordinal }) => ordinal > this.#probeAfter) ?? first;
  }

  /** Whether `batch` will get a new sequence. */
  #willRestart(batch: ProducerBatch): boolean {
    return this.#restartAt !== NONE && batch.ordinal >= this.#restartAt;
  }

  #restart(current: IdAndEpoch, identity: ProducerIdentity): void {
    this.#restartAt = NONE;
    this.#probeAfter = NONE;
    this.resetBrokerState();
    this.#producer = current;
    this.#nextSequence = 0;
    for (const batch of this.unacked) {
      batch.setSequence(current, this.#nextSequence, identity.transactional);
      this.#nextSequence = addToSequence(this.#nextSequence, batch.count);
    }
  }

  #remove(batch: ProducerBatch): void {
    const index = this.unacked.indexOf(batch);
    assert(index >= 0);
    this.unacked.splice(index, 1);
  }
}

function sameProducer(a: IdAndEpoch | undefined, b: IdAndEpoch): boolean {
  return a === b || (a?.producerId === b.producerId && a.producerEpoch === b.producerEpoch);
}

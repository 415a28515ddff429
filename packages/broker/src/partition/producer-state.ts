// The state of a partition's idempotent and transactional producers (KIP-98), used to detect duplicates and
// sequence gaps.
//
// Each producer has an immutable entry with its epoch, its latest batches, the first offset of its open
// transaction and the last coordinator epoch. An append replaces the entry and saves the previous one in an
// undo list until the batch is durable.
//
// Invariants:
// - Retries of a producer's latest `NUM_BATCHES_TO_RETAIN` batches are recognized, even after a restart.
// - Sequences wrap from 2^31 - 1 to 0.
// - A producer with an open transaction is never removed, because its marker must find it.
// - Non-durable appends can be undone completely, in reverse order.
import { addToSequence } from '@moldau/protocol/records/batch-header.ts';
import type { AbortedTransaction } from '../log/aborted-transaction.ts';
import type { LoggedMarker } from '../log/logged-marker.ts';
import { OpenTransactions } from './open-transactions.ts';
import { NO_CLIENT, type ProducerMemory } from './producer-memory.ts';
import {
  checkEpoch,
  checkMarker,
  checkSequenced,
  type Rejection,
  type SequenceCheck,
  type Verification,
} from './producer-rules.ts';
import { RejectedSequences } from './refused-sequences.ts';
import type { SequencedBatch } from './sequenced-batch.ts';
import type { TransactionMarker } from './transaction-marker.ts';

/** Matches the maximum `max.in.flight.requests.per.connection` of an idempotent producer. */
export const NUM_BATCHES_TO_RETAIN = 5;

export interface BatchMetadata {
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly timestamp: number;
}

export interface ProducerStateEntry {
  readonly epoch: number;
  /** Oldest first, at most `NUM_BATCHES_TO_RETAIN`. */
  readonly batches: readonly BatchMetadata[];
  /** The broker time of the last append in milliseconds, for `producer.id.expiration.ms`. */
  readonly lastSeenMs: number;
  /** The max timestamp of the last batch or marker. */
  readonly lastTimestamp: number;
  /** The coordinator epoch of the last marker, or -1 if there was none. */
  readonly coordinatorEpoch: number;
  /** First offset of the open transaction, or -1. */
  readonly transactionFirstOffset: number;
  /** The connection that appended last, for ProducerMemory. Not persisted. */
  readonly client: number;
}

interface UndoRecord {
  readonly lastOffset: number;
  readonly producerId: number;
  readonly before: ProducerStateEntry | undefined;
}

export class ProducerStateManager {
  readonly transactions = new OpenTransactions();
  readonly #memory: ProducerMemory | undefined;
  /** Modified only by #set. */
  readonly #entries = new Map<number, ProducerStateEntry>();
  readonly #rejectedSequences: RejectedSequences;
  /** Non-durable appends, oldest first. Entries before `#undoStart` are already durable. */
  #undo: UndoRecord[] = [];
  #undoStart = 0;

  /** @param memory the limit that entries are charged to. Without it, they are unlimited. */
  constructor(memory?: ProducerMemory) {
    this.#memory = memory;
    this.#rejectedSequences = new RejectedSequences(memory?.pendingLimit);
  }

  get size(): number {
    return this.#entries.size;
  }

  get(producerId: number): ProducerStateEntry | undefined {
    return this.#entries.get(producerId);
  }

  entries(): IterableIterator<[number, ProducerStateEntry]> {
    return this.#entries.entries();
  }

  /** Validates the batch without changing any state. */
  check(batch: SequencedBatch, verification?: Verification): SequenceCheck {
    const entry = this.#entries.get(batch.producerId);
    const lowestRejected =
      entry === undefined ? this.#rejectedSequences.lowest(batch.producerId, batch.producerEpoch) : undefined;
    if (lowestRejected === undefined) return checkSequenced(entry, batch, verification);
    const lowestSequence = Math.min(lowestRejected, verification?.lowestSequence ?? lowestRejected);
    return checkSequenced(entry, batch, { lowestSequence, bumpsEpochs: verification?.bumpsEpochs ?? false });
  }

  /**
   * Records that the log rejected a valid batch, so that an unknown producer's later batches cannot overtake
   * it.
   */
  onAppendRejected(batch: SequencedBatch): void {
    if (batch.baseSequence >= 0 && !this.#entries.has(batch.producerId))
      this.#rejectedSequences.record(batch.producerId, batch.producerEpoch, batch.baseSequence);
  }

  /** Returns an error if the batch's epoch is older than the producer's current epoch. */
  checkEpoch(batch: SequencedBatch): Rejection | undefined {
    return checkEpoch(this.#entries.get(batch.producerId), batch);
  }

  /** Validates the marker without changing any state. */
  checkMarker(marker: TransactionMarker): Rejection | undefined {
    return checkMarker(this.#entries.get(marker.producerId), marker);
  }

  /** Whether the producer has an open transaction with exactly this epoch. */
  isInTransaction(producerId: number, producerEpoch: number): boolean {
    const entry = this.#entries.get(producerId);
    return entry !== undefined && entry.transactionFirstOffset >= 0 && entry.epoch === producerEpoch;
  }

  /**
   * Records an append that `check` allowed. `nowMs` is the broker time. It can be undone until it is durable.
   */
  append(
    batch: SequencedBatch,
    baseOffset: number,
    timestamp: number,
    nowMs: number,
    client = NO_CLIENT,
  ): void {
    const before = this.#entries.get(batch.producerId);
    const lastOffset = baseOffset + batch.lastOffsetDelta;
    this.#undo.push({ lastOffset, producerId: batch.producerId, before });
    this.#put(batch, before, baseOffset, timestamp, nowMs, client);
  }

  /** Records a marker that `checkMarker` allowed. Returns the aborted transaction, if any. */
  appendMarker(
    marker: LoggedMarker,
    offset: number,
    timestamp: number,
    nowMs: number,
  ): AbortedTransaction | undefined {
    this.#undo.push({
      lastOffset: offset,
      producerId: marker.producerId,
      before: this.#entries.get(marker.producerId),
    });
    return this.replayMarker(marker, offset, timestamp, nowMs);
  }

  /** Applies a durable batch during recovery. */
  replay(batch: SequencedBatch, baseOffset: number, timestamp: number, nowMs: number): void {
    this.#put(batch, this.#entries.get(batch.producerId), baseOffset, timestamp, nowMs, NO_CLIENT);
  }

  /** Applies a durable marker during recovery. Returns the aborted transaction, if any. */
  replayMarker(
    marker: LoggedMarker,
    offset: number,
    timestamp: number,
    nowMs: number,
  ): AbortedTransaction | undefined {
    const { producerId, producerEpoch, coordinatorEpoch } = marker;
    const before = this.#entries.get(producerId);
    const firstOffset = before?.transactionFirstOffset ?? -1;
    this.#set(producerId, {
      epoch: producerEpoch,
      batches: before?.epoch === producerEpoch ? before.batches : [],
      lastSeenMs: nowMs,
      lastTimestamp: timestamp,
      coordinatorEpoch,
      transactionFirstOffset: -1,
      client: before?.client ?? NO_CLIENT,
    });
    if (firstOffset < 0) return undefined;
    this.transactions.end(producerId, firstOffset, offset);
    if (marker.committed) return undefined;
    const lastStableOffset = this.transactions.firstOpenOffset ?? offset + 1;
    return { producerId, firstOffset, lastOffset: offset, lastStableOffset };
  }

  /** Restores an entry from a snapshot. */
  load(producerId: number, entry: ProducerStateEntry): void {
    this.#set(producerId, entry);
    if (entry.transactionFirstOffset >= 0) this.transactions.begin(producerId, entry.transactionFirstOffset);
  }

  clear(): void {
    for (const producerId of this.#entries.keys()) this.#set(producerId, undefined);
    this.transactions.clear();
    this.#rejectedSequences.clear();
    this.#undo = [];
    this.#undoStart = 0;
  }

  /** Drops the undo records before `endOffset`, which is now durable. */
  onDurable(endOffset: number): void {
    this.transactions.onDurable(endOffset);
    while (
      this.#undoStart < this.#undo.length &&
      (this.#undo[this.#undoStart] as UndoRecord).lastOffset < endOffset
    )
      this.#undoStart += 1;
    if (this.#undoStart === this.#undo.length) {
      this.#undo.length = 0;
      this.#undoStart = 0;
    } else if (this.#undoStart > 1024) {
      this.#undo = this.#undo.slice(this.#undoStart);
      this.#undoStart = 0;
    }
  }

  /** Undoes all appends from `endOffset` on. */
  discard(endOffset: number): void {
    this.transactions.discard(endOffset);
    while (this.#undo.length > this.#undoStart) {
      const undo = this.#undo.at(-1) as UndoRecord;
      if (undo.lastOffset < endOffset) break;
      this.#undo.pop();
      if (undo.before === undefined) this.#removeDiscarded(undo.producerId);
      else this.#set(undo.producerId, undo.before);
    }
  }

  /**
   * Removes producers that have been idle since `oldestMs` and have no open transaction or pending append.
   * Returns their number.
   */
  expire(oldestMs: number): number {
    const pendingIds = this.pendingProducerIds();
    let count = 0;
    for (const [producerId, entry] of this.#entries) {
      if (entry.lastSeenMs >= oldestMs || entry.transactionFirstOffset >= 0 || pendingIds.has(producerId))
        continue;
      this.remove(producerId);
      count += 1;
    }
    return count;
  }

  /** Returns the IDs of the producers that have non-durable appends. */
  pendingProducerIds(): ReadonlySet<number> {
    const pendingIds = new Set<number>();
    for (let i = this.#undoStart; i < this.#undo.length; i++) pendingIds.add((this.#undo[i] as UndoRecord).producerId);
    return pendingIds;
  }

  /** The producer must have no open transaction and no pending append. */
  remove(producerId: number): void {
    this.#set(producerId, undefined);
  }

  #set(producerId: number, entry: ProducerStateEntry | undefined): void {
    const before = this.#entries.get(producerId);
    if (entry === undefined) this.#entries.delete(producerId);
    else this.#entries.set(producerId, entry);
    this.#memory?.onEntryChanged(this, before, entry);
  }

  /** Removes a producer whose first batch was discarded, and records that batch's sequence. */
  #removeDiscarded(producerId: number): void {
    const lost = this.#entries.get(producerId);
    this.#set(producerId, undefined);
    const first = lost?.batches[0];
    if (lost !== undefined && first !== undefined)
      this.#rejectedSequences.record(producerId, lost.epoch, first.firstSequence);
  }

  #put(
    batch: SequencedBatch,
    before: ProducerStateEntry | undefined,
    baseOffset: number,
    timestamp: number,
    nowMs: number,
    client: number,
  ): void {
    if (before === undefined) this.#rejectedSequences.remove(batch.producerId);
    const sameEpoch = before !== undefined && before.epoch === batch.producerEpoch;
    const retained = sameEpoch ? before.batches : [];
    let transactionFirstOffset = before?.transactionFirstOffset ?? -1;
    if (batch.transactional && transactionFirstOffset < 0) {
      transactionFirstOffset = baseOffset;
      this.transactions.begin(batch.producerId, baseOffset);
    }
    this.#set(batch.producerId, {
      epoch: batch.producerEpoch,
      batches:
        batch.baseSequence < 0
          ? retained
          : [...retained.slice(-(NUM_BATCHES_TO_RETAIN - 1)), toBatchMetadata(batch, baseOffset, timestamp)],
      lastSeenMs: nowMs,
      lastTimestamp: timestamp,
      coordinatorEpoch: before?.coordinatorEpoch ?? -1,
      transactionFirstOffset,
      client,
    });
  }
}

function toBatchMetadata(batch: SequencedBatch, baseOffset: number, timestamp: number): BatchMetadata {
  return {
    firstSequence: batch.baseSequence,
    lastSequence: addToSequence(batch.baseSequence, batch.lastOffsetDelta),
    baseOffset,
    lastOffset: baseOffset + batch.lastOffsetDelta,
    timestamp,
  };
}

// Limits the entries that partitions hold for producers that have not appended yet: rejected sequences
// (RejectedSequences) and transaction verifications (TransactionVerifications).
//
// Each partition has one list of each kind. A list evicts its oldest entry to add a new one when:
// - the list has reached the per-partition limit; or
// - the limit for all lists is reached and this list is at least of average size. A client that floods one
//   partition therefore cannot evict entries in other partitions.
//
// After an eviction, the partition treats the producer like any unknown producer.
//
// Invariants:
// - The counts equal the actual sizes of the lists.
// - Memory is bounded. Once a producer's rejected sequence is evicted, the producer may again start at any
//   sequence.

/** Maximum number of entries in one list. */
export const MAX_PENDING_PER_PARTITION = 1000;
/** Measured upper bound on the size of one list entry, in bytes. */
export const PENDING_ENTRY_BYTES = 200;

export class PendingProducerLimit {
  readonly #max: number;
  #entryCount = 0;
  #nonEmptyListCount = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#entryCount;
  }

  /** Whether a list of this size must evict an entry before it adds another entry. */
  isFull(size: number): boolean {
    if (size === 0) return false;
    return (
      size >= MAX_PENDING_PER_PARTITION ||
      (this.#entryCount >= this.#max && size * this.#nonEmptyListCount >= this.#entryCount)
    );
  }

  /** Must be called whenever the size of a list changes. */
  onResize(before: number, after: number): void {
    this.#entryCount += after - before;
    this.#nonEmptyListCount += (after > 0 ? 1 : 0) - (before > 0 ? 1 : 0);
  }
}

interface RejectedSequence {
  readonly epoch: number;
  readonly sequence: number;
}

/**
 * Remembers the sequence of a batch that the log rejected or discarded (for example, on a full disk) if the
 * batch came from an unknown producer. A producer is unknown if the partition has no state for it.
 *
 * An unknown producer may start at any sequence. If the rejected sequence were not remembered, a later
 * in-flight batch could be appended before the retry of the rejected batch. The rejected batch would then be
 * lost.
 */
export class RejectedSequences {
  readonly #byProducer = new Map<number, RejectedSequence>();
  readonly #limit: PendingProducerLimit;

  /** @param limit the entry limit shared by all partitions */
  constructor(limit = new PendingProducerLimit(Infinity)) {
    this.#limit = limit;
  }

  /** Records a rejected sequence. Only the lowest sequence of the newest epoch is retained. */
  record(producerId: number, epoch: number, sequence: number): void {
    const existing = this.#byProducer.get(producerId);
    if (
      existing !== undefined &&
      (existing.epoch > epoch || (existing.epoch === epoch && existing.sequence <= sequence))
    )
      return;
    const before = this.#byProducer.size;
    if (existing === undefined && this.#limit.isFull(before)) {
      const [oldest] = this.#byProducer.keys();
      this.#byProducer.delete(oldest as number);
    }
    this.#byProducer.set(producerId, { epoch, sequence });
    this.#limit.onResize(before, this.#byProducer.size);
  }

  /** Returns the sequence that must be appended first, or undefined if any sequence is allowed. */
  lowest(producerId: number, epoch: number): number | undefined {
    const existing = this.#byProducer.get(producerId);
    return existing?.epoch === epoch ? existing.sequence : undefined;
  }

  remove(producerId: number): void {
    const before = this.#byProducer.size;
    if (before > 0 && this.#byProducer.delete(producerId)) this.#limit.onResize(before, before - 1);
  }

  clear(): void {
    this.#limit.onResize(this.#byProducer.size, 0);
    this.#byProducer.clear();
  }
}

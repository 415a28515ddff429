// Limits the entries that partitions hold for producers that have not appended yet: rejected sequences
// (RejectedSequences) and transaction verifications (TransactionVerifications).
//
// Each partition has its own lists. A list evicts its oldest entry to add a new one when:
// - it has reached the per-partition limit; or
// - the total limit is reached and the list has at least an equal share, so one client cannot evict the
//   entries of others.
//
// After an eviction, the partition treats the producer like any unknown producer.
//
// Invariant: the counts equal the actual sizes of the lists.

/** Maximum number of entries in one list. */
export const MAX_PENDING_PER_PARTITION = 1000;
/** Measured upper bound on the size of an entry. */
export const PENDING_ENTRY_BYTES = 200;

export class PendingProducerLimit {
  readonly #max: number;
  #entries = 0;
  #lists = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#entries;
  }

  /** Whether a list of this size must evict an entry before it adds another. */
  isFull(size: number): boolean {
    if (size === 0) return false;
    return size >= MAX_PENDING_PER_PARTITION || (this.#entries >= this.#max && size * this.#lists >= this.#entries);
  }

  /** Must be called whenever the size of a list changes. */
  onResize(before: number, after: number): void {
    this.#entries += after - before;
    this.#lists += (after > 0 ? 1 : 0) - (before > 0 ? 1 : 0);
  }
}

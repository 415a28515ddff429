// Tracks a partition's transactions that have no durable marker yet. They determine the last stable offset.
//   begin -----> open ---- marker appended ----> ended ---- marker durable ----> removed
//                 ^                                |
//                 +------ marker discarded --------+
//   ordered by first offset:   [ended 10][open 14][ended 15][open 20]
//                               ^ first unstable offset: read_committed stops here
// The cost of an operation barely depends on the number of producers. New transactions are appended to the
// array, because offsets only grow. A transaction is completed once its marker is durable. Its entry is
// removed lazily, when it reaches the head of the array or when half of the entries are completed.
//
// Invariants:
// - A transaction is unstable until its marker is durable.
// - When the log discards a batch, the batch's effect is undone completely. A transaction whose first batch
//   is discarded is removed.
import assert from 'node:assert';
import { binarySearch } from '@moldau/primitives';

interface Transaction {
  readonly producerId: number;
  readonly firstOffset: number;
  readonly beginMs: number;
  /** The offset of the transaction's marker, or undefined while the transaction is open. */
  markerOffset: number | undefined;
  /** True once the marker is durable. */
  completed: boolean;
}

/** The array is compacted only when at least this many entries can be removed. */
const MIN_ENTRIES_TO_COMPACT = 64;

export class OpenTransactions {
  /** Sorted by first offset. Entries before `#head` have been removed. */
  #entries: Transaction[] = [];
  #head = 0;
  /** An index into `#entries`. No transaction before this index is open. */
  #firstOpen = 0;
  #completed = 0;
  /** Transactions whose marker is not yet durable, in marker order. */
  #ended: Transaction[] = [];

  /** The first offset of the oldest transaction without a durable marker, or undefined if there is none. */
  get firstUnstableOffset(): number | undefined {
    return this.#entries[this.#head]?.firstOffset;
  }

  /** When the transaction at `firstUnstableOffset` began, in milliseconds since the Unix epoch. */
  get firstBeginMs(): number | undefined {
    return this.#entries[this.#head]?.beginMs;
  }

  /** The number of transactions without a durable marker. */
  get count(): number {
    return this.#entries.length - this.#head - this.#completed;
  }

  /** The first offset of the oldest transaction without any marker, or undefined if there is none. */
  get firstOpenOffset(): number | undefined {
    let index = Math.max(this.#firstOpen, this.#head);
    while (this.#entries[index]?.markerOffset !== undefined) index += 1;
    this.#firstOpen = index;
    return this.#entries[index]?.firstOffset;
  }

  /** The number of entries in memory, including completed ones that have not been compacted away. */
  get entryCount(): number {
    return this.#entries.length;
  }

  /**
   * Records that a transaction began with the batch at `firstOffset`.
   * @param beginMs the broker time of that append. Recovery passes a time at which the producer last wrote.
   */
  begin(producerId: number, firstOffset: number, beginMs: number): void {
    const transaction: Transaction = {
      producerId,
      firstOffset,
      beginMs,
      markerOffset: undefined,
      completed: false,
    };
    const last = this.#entries.at(-1);
    if (last === undefined || last.firstOffset <= firstOffset) {
      this.#entries.push(transaction);
      return;
    }
    // Transactions begin out of order only while a producer snapshot is being loaded.
    this.#entries.splice(this.#indexOf(firstOffset), 0, transaction);
    this.#firstOpen = 0;
  }

  /** Records the marker of the producer's transaction that began at `firstOffset`. */
  end(producerId: number, firstOffset: number, markerOffset: number): void {
    let index = this.#indexOf(firstOffset);
    while (
      this.#entries[index]?.firstOffset === firstOffset &&
      this.#entries[index]?.producerId !== producerId
    )
      index += 1;
    const transaction = this.#entries[index];
    assert(transaction?.firstOffset === firstOffset, 'a marker must end an open transaction');
    transaction.markerOffset = markerOffset;
    this.#ended.push(transaction);
  }

  /** Completes the transactions whose markers are before `endOffset`, the log's new durable end offset. */
  onDurable(endOffset: number): void {
    let count = 0;
    for (const transaction of this.#ended) {
      if ((transaction.markerOffset as number) >= endOffset) break;
      transaction.completed = true;
      count += 1;
    }
    if (count === 0) return;
    this.#ended.splice(0, count);
    this.#completed += count;
    while (this.#entries[this.#head]?.completed) {
      this.#head += 1;
      this.#completed -= 1;
    }
    this.#compact();
  }

  /**
   * Rolls back to `endOffset`. Removes the transactions that began at or after that offset, and reopens those
   * whose marker is at or after it.
   */
  discard(endOffset: number): void {
    while (
      this.#entries.length > this.#head &&
      (this.#entries.at(-1) as Transaction).firstOffset >= endOffset
    )
      this.#entries.pop();
    this.#ended = this.#ended.filter((transaction) => {
      if ((transaction.markerOffset as number) < endOffset) return true;
      transaction.markerOffset = undefined;
      return false;
    });
    this.#firstOpen = 0;
  }

  clear(): void {
    this.#entries = [];
    this.#ended = [];
    this.#head = 0;
    this.#firstOpen = 0;
    this.#completed = 0;
  }

  /** The index of the first transaction that began at `firstOffset` or later. */
  #indexOf(firstOffset: number): number {
    return binarySearch(
      this.#head,
      this.#entries.length,
      (index) => this.#entries[index]!.firstOffset < firstOffset,
    );
  }

  #compact(): void {
    const removable = this.#head + this.#completed;
    if (removable < MIN_ENTRIES_TO_COMPACT || removable * 2 < this.#entries.length) return;
    this.#entries = this.#entries.filter(
      (transaction, index) => index >= this.#head && !transaction.completed,
    );
    this.#head = 0;
    this.#firstOpen = 0;
    this.#completed = 0;
  }
}

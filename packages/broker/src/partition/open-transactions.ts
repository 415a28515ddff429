// Tracks a partition's transactions that have no durable marker yet. They determine the last stable offset.
//
//   begin -----> open ---- marker appended ----> ended ---- marker durable ----> removed
//                 ^                                |
//                 +------ marker discarded --------+
//
//   ordered by first offset:   [ended 10][open 14][ended 15][open 20]
//                               ^ first unstable offset: read_committed stops here
//
// The cost of an operation barely depends on the number of producers. New transactions are appended, because
// offsets only grow. A completed one in the middle is removed lazily, when it reaches the head or half the
// entries are completed.
//
// Invariants:
// - A transaction is unstable until its marker is durable.
// - A discard leaves no trace. A transaction whose first batch is discarded is removed.
import assert from 'node:assert';

interface Transaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of its marker. */
  endedAt: number | undefined;
  /** True once the marker is durable. */
  settled: boolean;
}

/** The minimum number of completed entries for which the array is compacted. */
const SWEEP_AT_LEAST = 64;

export class OpenTransactions {
  /** Sorted by first offset. Entries before `#head` have been removed. */
  #inOrder: Transaction[] = [];
  #head = 0;
  /** No transaction before this index is open. */
  #firstOpen = 0;
  #settled = 0;
  /** Transactions whose marker is not yet durable, in marker order. */
  #ended: Transaction[] = [];

  /** The first offset of the oldest transaction without a durable marker, or undefined if there is none. */
  get firstUnstableOffset(): number | undefined {
    return this.#inOrder[this.#head]?.firstOffset;
  }

  /** The first offset of the oldest transaction without any marker, or undefined if there is none. */
  get firstOpenOffset(): number | undefined {
    let index = Math.max(this.#firstOpen, this.#head);
    while (this.#inOrder[index]?.endedAt !== undefined) index += 1;
    this.#firstOpen = index;
    return this.#inOrder[index]?.firstOffset;
  }

  /** The number of entries in memory, including completed ones that have not been compacted away. */
  get remembered(): number {
    return this.#inOrder.length;
  }

  /** Records that a transaction began with the batch at `firstOffset`. */
  begin(producerId: number, firstOffset: number): void {
    const begun: Transaction = { producerId, firstOffset, endedAt: undefined, settled: false };
    const last = this.#inOrder.at(-1);
    if (last === undefined || last.firstOffset <= firstOffset) {
      this.#inOrder.push(begun);
      return;
    }
    // Only snapshot entries arrive out of order.
    this.#inOrder.splice(this.#indexOf(firstOffset), 0, begun);
    this.#firstOpen = 0;
  }

  /** Records the marker of the producer's transaction that began at `firstOffset`. */
  end(producerId: number, firstOffset: number, markerOffset: number): void {
    let index = this.#indexOf(firstOffset);
    while (
      this.#inOrder[index]?.firstOffset === firstOffset &&
      this.#inOrder[index]?.producerId !== producerId
    )
      index += 1;
    const transaction = this.#inOrder[index];
    assert(transaction?.firstOffset === firstOffset, 'a marker must end an open transaction');
    transaction.endedAt = markerOffset;
    this.#ended.push(transaction);
  }

  /** Completes the transactions whose markers are before `endOffset`, which is now durable. */
  durable(endOffset: number): void {
    let count = 0;
    for (const transaction of this.#ended) {
      if ((transaction.endedAt as number) >= endOffset) break;
      transaction.settled = true;
      count += 1;
    }
    if (count === 0) return;
    this.#ended.splice(0, count);
    this.#settled += count;
    while (this.#inOrder[this.#head]?.settled) {
      this.#head += 1;
      this.#settled -= 1;
    }
    this.#sweep();
  }

  /**
   * Rolls back to `endOffset`. Removes transactions that began at or after it and reopens those that ended
   * there.
   */
  discard(endOffset: number): void {
    while (
      this.#inOrder.length > this.#head &&
      (this.#inOrder.at(-1) as Transaction).firstOffset >= endOffset
    )
      this.#inOrder.pop();
    this.#ended = this.#ended.filter((transaction) => {
      if ((transaction.endedAt as number) < endOffset) return true;
      transaction.endedAt = undefined;
      return false;
    });
    this.#firstOpen = 0;
  }

  clear(): void {
    this.#inOrder = [];
    this.#ended = [];
    this.#head = 0;
    this.#firstOpen = 0;
    this.#settled = 0;
  }

  /** The index of the first transaction that began at `firstOffset` or later. */
  #indexOf(firstOffset: number): number {
    let low = this.#head;
    let high = this.#inOrder.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#inOrder[middle] as Transaction).firstOffset < firstOffset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #sweep(): void {
    const gone = this.#head + this.#settled;
    if (gone < SWEEP_AT_LEAST || gone * 2 < this.#inOrder.length) return;
    this.#inOrder = this.#inOrder.filter((transaction, index) => index >= this.#head && !transaction.settled);
    this.#head = 0;
    this.#firstOpen = 0;
    this.#settled = 0;
  }
}

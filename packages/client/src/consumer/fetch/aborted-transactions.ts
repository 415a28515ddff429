// Filters out batches of aborted transactions for `read_committed`. A fetch response lists the aborted
// transactions in its range. A producer's batches are skipped from the transaction's first offset up to its
// abort marker.
//   aborted: (P, first offset 4)      offsets   1 P   4 P   6 Q   7 P   9 marker abort P   11 P
//                                     kept      yes   no    yes   no    (never a record)    yes
//
// Invariants: the caller passes batches, including markers, in offset order. Committed and non-transactional
// batches are never skipped.

import { readEndTransactionMarker, type RecordCursor } from '@moldau/protocol/records/index.ts';

export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
}

export class AbortedTransactions {
  /** Sorted by first offset. */
  readonly #sorted: AbortedTransaction[];
  #next = 0;
  readonly #open = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#sorted = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset);
  }

  /** Returns whether this transactional batch was aborted. */
  isAborted(producerId: number, lastOffset: number): boolean {
    this.#openUpTo(lastOffset);
    return this.#open.has(producerId);
  }

  /**
   * Processes a control batch. `cursor` must be positioned before its record.
   *
   * @throws RecordError
   */
  onControlBatch(producerId: number, lastOffset: number, cursor: RecordCursor): void {
    this.#openUpTo(lastOffset);
    if (!this.#open.has(producerId) || !cursor.next()) return;
    if (readEndTransactionMarker(cursor.key, cursor.value)?.type === 'abort') this.#open.delete(producerId);
  }

  #openUpTo(lastOffset: number): void {
    for (; this.#next < this.#sorted.length; this.#next++) {
      const transaction = this.#sorted[this.#next]!;
      if (transaction.firstOffset > lastOffset) return;
      this.#open.add(transaction.producerId);
    }
  }
}

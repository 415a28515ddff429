// Aborted transactions, which the log tracks for read_committed consumers.

import { binarySearch } from '@moldau/primitives';

/**
 * One entry of the aborted-transaction index (Kafka's `.txnindex`). The transaction's records are in the
 * offset range [firstOffset, lastOffset), interleaved with other records.
 */
export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of the abort marker. */
  readonly lastOffset: number;
  /** The last stable offset immediately after the abort. */
  readonly lastStableOffset: number;
}

/**
 * Collects the aborted transactions that have records in the offset range [fromOffset, upToOffset). The
 * caller must pass the entries to `visit` in the order of their markers.
 */
export class AbortedTransactionSearch {
  readonly found: AbortedTransaction[] = [];
  readonly fromOffset: number;
  readonly #upToOffset: number;
  /** True once no later marker can belong to a transaction that overlaps the range. */
  complete = false;

  constructor(fromOffset: number, upToOffset: number) {
    this.fromOffset = fromOffset;
    this.#upToOffset = upToOffset;
  }

  /**
   * Adds the entry to `found` if it overlaps the range. The entry's marker must be at or after `fromOffset`.
   * Returns false if the search is complete after this entry.
   */
  visit(entry: AbortedTransaction): boolean {
    if (entry.firstOffset < this.#upToOffset) this.found.push(entry);
    this.complete = entry.lastStableOffset >= this.#upToOffset;
    return !this.complete;
  }

  /**
   * Visits the entries whose marker is at or after `fromOffset`, until the search is complete. `entries` must
   * be sorted by marker offset.
   */
  visitAll(entries: readonly AbortedTransaction[]): void {
    const first = binarySearch(0, entries.length, (index) => entries[index]!.lastOffset < this.fromOffset);
    for (let i = first; i < entries.length && !this.complete; i++) this.visit(entries[i]!);
  }
}

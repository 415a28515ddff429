// Finds the aborted and open transactions of a partition while its batches are scanned.
//
// Kafka's `.txnindex` files can lack entries after a crash. The scan cannot see the start of a transaction
// that began before the first remaining batch. The two sources are therefore merged.
//
// Invariants: entries are in marker order.
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';
import type { AbortedTransaction } from '../log/aborted-transaction.ts';
import { ABORTED_ENTRY_BYTES, decodeAborted } from '../log/local/segment/transaction-index.ts';
import { readMarker } from '../log/logged-marker.ts';

export class TransactionScan {
  /** The first offset of each producer's open transaction. */
  readonly #open = new Map<number, number>();
  #aborted: AbortedTransaction[] = [];

  /** The open transactions, as first offset by producer ID. */
  get open(): ReadonlyMap<number, number> {
    return this.#open;
  }

  batch(bytes: Uint8Array, at: number): void {
    if (!batchIsTransactional(bytes, at)) return;
    const producerId = batchProducerId(bytes, at);
    const offset = batchBaseOffset(bytes, at);
    if (!batchIsControl(bytes, at)) {
      if (!this.#open.has(producerId)) this.#open.set(producerId, offset);
      return;
    }
    const marker = readMarker(bytes, at);
    const firstOffset = this.#open.get(producerId);
    if (marker === undefined) return;
    this.#open.delete(producerId);
    if (marker.committed || firstOffset === undefined) return;
    let lastStableOffset = offset + 1;
    for (const other of this.#open.values()) lastStableOffset = Math.min(lastStableOffset, other);
    this.#aborted.push({ producerId, firstOffset, lastOffset: offset, lastStableOffset });
  }

  /**
   * Returns the aborted transactions found since the last call, merged with the `stored` entries, with
   * markers below `endOffset`.
   */
  drainAborted(stored: readonly AbortedTransaction[], endOffset: number): AbortedTransaction[] {
    const byMarker = new Map(stored.map((entry) => [entry.lastOffset, entry]));
    for (const entry of this.#aborted) {
      const known = byMarker.get(entry.lastOffset);
      // The file may know an earlier first offset that has been deleted from the log.
      const firstOffset = Math.min(entry.firstOffset, known?.firstOffset ?? Infinity);
      byMarker.set(entry.lastOffset, { ...entry, firstOffset });
    }
    this.#aborted = [];
    return [...byMarker.values()]
      .filter((entry) => entry.lastOffset < endOffset)
      .sort((a, b) => a.lastOffset - b.lastOffset);
  }
}

/** Decodes a `.txnindex` file up to its first invalid entry. */
export function decodeTransactionIndex(content: Uint8Array, baseOffset: number): AbortedTransaction[] {
  const entries: AbortedTransaction[] = [];
  for (let at = 0; at + ABORTED_ENTRY_BYTES <= content.length; at += ABORTED_ENTRY_BYTES) {
    const entry = decodeAborted(content, at, (entries.at(-1)?.lastOffset ?? baseOffset - 1) + 1);
    if (entry === undefined) break;
    entries.push(entry);
  }
  return entries;
}

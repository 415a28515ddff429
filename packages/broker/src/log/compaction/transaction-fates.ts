// Tracks transactions while a log is read in order, like Kafka's CleanedTransactionMetadata. Reports whether
// a batch was aborted and whether a marker still has data.
//
// A marker is removable only if no batch of its transaction was seen, which means that an earlier compaction
// removed them all.
//
// Invariants: each batch and marker is passed once, in offset order.
import {
  batchIsTransactional,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
} from '@moldau/protocol/records/batch-header.ts';

import type { AbortedTransaction } from '../aborted-transaction.ts';
import { readMarker } from '../logged-marker.ts';

interface OpenAborted {
  readonly transaction: AbortedTransaction;
  /** True once a batch of the transaction has been seen. */
  seen: boolean;
}

export class TransactionOutcomes {
  /** The aborted transactions, sorted by first offset. */
  readonly #upcoming: AbortedTransaction[];
  #nextUpcoming = 0;
  readonly #openAborted = new Map<number, OpenAborted>();
  readonly #openCommitted = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#upcoming = [...aborted].sort((a, b) => a.firstOffset - b.firstOffset);
  }

  /** Processes a data batch. Returns true if it belongs to an aborted transaction. */
  onData(bytes: Uint8Array, at: number): boolean {
    this.#beginUpTo(batchLastOffset(bytes, at));
    if (!batchIsTransactional(bytes, at)) return false;
    const producerId = batchProducerId(bytes, at);
    const aborted = this.#openAborted.get(producerId);
    if (aborted === undefined) {
      this.#openCommitted.add(producerId);
      return false;
    }
    aborted.seen = true;
    return true;
  }

  /**
   * Processes a control batch. `removable` is true if its transaction has no data left. `aborted` is the
   * aborted transaction that it ends, if consumers still need that entry.
   */
  onControl(
    bytes: Uint8Array,
    at: number,
  ): { readonly removable: boolean; readonly aborted: AbortedTransaction | undefined } {
    this.#beginUpTo(batchLastOffset(bytes, at));
    // Emptied by an earlier compaction.
    if (batchRecordCount(bytes, at) === 0) return { removable: true, aborted: undefined };
    const marker = readMarker(bytes, at);
    const producerId = batchProducerId(bytes, at);
    if (marker?.committed === false) {
      const open = this.#openAborted.get(producerId);
      this.#openAborted.delete(producerId);
      return open?.seen === true
        ? { removable: false, aborted: open.transaction }
        : { removable: true, aborted: undefined };
    }
    if (marker?.committed === true)
      return { removable: !this.#openCommitted.delete(producerId), aborted: undefined };
    return { removable: false, aborted: undefined };
  }

  #beginUpTo(offset: number): void {
    for (; this.#nextUpcoming < this.#upcoming.length; this.#nextUpcoming++) {
      const transaction = this.#upcoming[this.#nextUpcoming]!;
      if (transaction.firstOffset > offset) return;
      const open = this.#openAborted.get(transaction.producerId);
      if (open === undefined || open.transaction.lastOffset < transaction.firstOffset)
        this.#openAborted.set(transaction.producerId, { transaction, seen: false });
    }
  }
}

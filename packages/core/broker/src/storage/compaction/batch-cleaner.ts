// The per-batch work of log compaction, shared by both storage engines. The first pass builds the map from
// each key to its latest offset, and the second pass filters the records.
//
// A batch that was imported from Kafka can have unreadable or inconsistent records. It is kept
// unchanged, and its keys are not added to the map.
//
// Invariants:
// - The caller supplies batches in offset order. TransactionOutcomes gets each batch and marker once.
// - The cleaner yields to the event loop regularly.
import { CompressionError } from '@moldau/protocol/compression';
import {
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
  RecordError,
} from '@moldau/protocol/records';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { readMarker } from '../batches.ts';
import { filterBatch, type FilterResult, type FilterRules, loadRecords, openCursor } from './batch-filter.ts';
import type { KeyMap } from './key-map.ts';
import type { Throttler } from './throttler.ts';

export interface BatchCleanerDeps {
  readonly throttler: Throttler;
  /** Throws if the compaction must stop. */
  readonly throwIfAborted: () => void;
  /** Called for the first unreadable batch. */
  readonly onUnreadable: (error: Error) => void;
}

export class BatchCleaner {
  readonly #deps: BatchCleanerDeps;
  #reportedUnreadable = false;

  constructor(deps: BatchCleanerDeps) {
    this.#deps = deps;
  }

  /**
   * Adds the keys of the batch's records at or after offset `from` to the map. If the map fills up, returns
   * the offset of the first record that did not fit.
   */
  async mapKeys(
    bytes: Uint8Array,
    at: number,
    size: number,
    from: number,
    keys: KeyMap,
    outcomes: TransactionOutcomes,
  ): Promise<number | undefined> {
    await this.#throttle(size);
    if (batchIsControl(bytes, at)) {
      outcomes.onControl(bytes, at);
      return undefined;
    }
    const shouldMap =
      !outcomes.onData(bytes, at) && batchLastOffset(bytes, at) >= from && batchRecordCount(bytes, at) > 0;
    return shouldMap ? this.#unlessUnreadable(() => this.#mapRecordKeys(keys, bytes, at, from)) : undefined;
  }

  /**
   * Filters the batch at `at`. If the batch is the abort marker of a transaction that still has data batches,
   * also returns that transaction as `aborted`.
   */
  async filter(
    bytes: Uint8Array,
    at: number,
    size: number,
    rules: FilterRules,
    outcomes: TransactionOutcomes,
  ): Promise<{ readonly filtered: FilterResult; readonly aborted: AbortedTransaction | undefined }> {
    await this.#throttle(size);
    const { removable, aborted } = batchIsControl(bytes, at)
      ? outcomes.onControl(bytes, at)
      : { removable: outcomes.onData(bytes, at), aborted: undefined };
    const filtered = await this.#unlessUnreadable(() =>
      filterBatch(bytes, at, removable, rules, this.#deps.throttler),
    );
    return { filtered: filtered ?? 'keep', aborted };
  }

  async #mapRecordKeys(
    keys: KeyMap,
    bytes: Uint8Array,
    at: number,
    from: number,
  ): Promise<number | undefined> {
    const { throttler } = this.#deps;
    const records = await loadRecords(bytes, at, throttler);
    // Parse all records before mapping any key. An unreadable batch must not supersede older records.
    for (const cursor = openCursor(bytes, at, records); cursor.next();)
      if (throttler.countRecord()) await throttler.yieldIfNeeded();
    for (const cursor = openCursor(bytes, at, records); cursor.next();) {
      if (throttler.countRecord()) await throttler.yieldIfNeeded();
      const { key } = cursor;
      if (key !== null && cursor.offset >= from && !keys.put(key, cursor.offset)) return cursor.offset;
    }
    return undefined;
  }

  /** Runs `work` and returns its result, or undefined if the batch's records are unreadable. */
  async #unlessUnreadable<T>(work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
      if (!this.#reportedUnreadable) this.#deps.onUnreadable(error);
      this.#reportedUnreadable = true;
      return undefined;
    }
  }

  async #throttle(bytes: number): Promise<void> {
    const { throttler, throwIfAborted } = this.#deps;
    throwIfAborted();
    await throttler.throttle(bytes);
    await throttler.yieldIfNeeded();
    throwIfAborted();
  }
}

interface OpenAbortedTransaction {
  readonly transaction: AbortedTransaction;
  /** True once a batch of the transaction has been seen. */
  seen: boolean;
}

/**
 * Tracks transactions while a log is read in order, like Kafka's CleanedTransactionMetadata. Reports whether
 * a batch was aborted, and whether a marker's transaction still has data batches.
 *
 * A marker is removable only if no data batch of its transaction was seen, which means that an earlier
 * compaction removed them all.
 */
export class TransactionOutcomes {
  /** The aborted transactions, sorted by first offset. */
  readonly #upcoming: AbortedTransaction[];
  #nextUpcoming = 0;
  readonly #openAborted = new Map<number, OpenAbortedTransaction>();
  readonly #openCommitted = new Set<number>();

  constructor(aborted: readonly AbortedTransaction[]) {
    this.#upcoming = [...aborted].sort((a, b) => a.firstOffset - b.firstOffset);
  }

  /** Processes a data batch. Returns true if it belongs to an aborted transaction. */
  onData(bytes: Uint8Array, at: number): boolean {
    this.#openAbortedUpTo(batchLastOffset(bytes, at));
    if (!batchIsTransactional(bytes, at)) return false;
    const producerId = batchProducerId(bytes, at);
    const aborted = this.#openAborted.get(producerId);
    // The abort marker is never seen if retention deleted it after the transactions were listed.
    if (aborted === undefined || aborted.transaction.lastOffset < batchLastOffset(bytes, at)) {
      this.#openCommitted.add(producerId);
      return false;
    }
    aborted.seen = true;
    return true;
  }

  /**
   * Processes a control batch. In the result:
   * - `removable` is true if no data batch of the marker's transaction remains.
   * - `aborted` is set if the marker aborts a transaction that still has data batches. Consumers need this
   *   entry to skip those batches.
   */
  onControl(
    bytes: Uint8Array,
    at: number,
  ): { readonly removable: boolean; readonly aborted: AbortedTransaction | undefined } {
    this.#openAbortedUpTo(batchLastOffset(bytes, at));
    // An earlier compaction has removed the marker record.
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

  #openAbortedUpTo(offset: number): void {
    for (; this.#nextUpcoming < this.#upcoming.length; this.#nextUpcoming++) {
      const transaction = this.#upcoming[this.#nextUpcoming]!;
      if (transaction.firstOffset > offset) return;
      const open = this.#openAborted.get(transaction.producerId);
      if (open === undefined || open.transaction.lastOffset < transaction.firstOffset)
        this.#openAborted.set(transaction.producerId, { transaction, seen: false });
    }
  }
}

// The per-batch work of a compaction, shared by both engines. The first pass maps the keys and the second
// pass filters the records.
//
// Earlier versions accepted batches with unreadable or inconsistent records. Such a batch is kept unchanged,
// and its keys are not mapped.
//
// Invariants: batches are passed in offset order. The cleaner yields to the event loop regularly.
import { CompressionError } from '@moldau/protocol/compression/codec.ts';
import { batchIsControl, batchLastOffset, batchRecordCount } from '@moldau/protocol/records/batch-header.ts';
import { RecordError } from '@moldau/protocol/records/record-error.ts';

import type { AbortedTransaction } from '../aborted-transaction.ts';
import { filterBatch, type FilterRules, type FilterResult } from './batch-filter.ts';
import { openCursor, loadRecords } from './batch-records.ts';
import type { KeyMap } from './key-map.ts';
import type { TimeSlicer } from './slices.ts';
import type { TransactionOutcomes } from './transaction-fates.ts';

export interface BatchCleanerDeps {
  readonly slicer: TimeSlicer;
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
   * Adds the batch's keys from offset `from` on to the map. If the map fills up, returns the offset of the
   * first record that did not fit.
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
   * Filters the batch at `at`. If the batch is an abort marker that consumers still need, also returns its
   * transaction.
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
      filterBatch(bytes, at, removable, rules, this.#deps.slicer),
    );
    return { filtered: filtered ?? 'keep', aborted };
  }

  async #mapRecordKeys(keys: KeyMap, bytes: Uint8Array, at: number, from: number): Promise<number | undefined> {
    const { slicer } = this.#deps;
    const records = await loadRecords(bytes, at);
    // Parse all records before mapping any key. An unreadable batch must not supersede older records.
    for (const cursor = openCursor(bytes, at, records); cursor.next();) if (slicer.shouldYield) await slicer.yield();
    for (const cursor = openCursor(bytes, at, records); cursor.next();) {
      if (slicer.shouldYield) await slicer.yield();
      const { key } = cursor;
      if (key !== null && cursor.offset >= from && !keys.put(key, cursor.offset)) return cursor.offset;
    }
    return undefined;
  }

  /** Returns undefined if the batch's records are unreadable. */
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
    const { slicer, throwIfAborted } = this.#deps;
    throwIfAborted();
    await slicer.throttle(bytes);
    if (slicer.expired) await slicer.yield();
    throwIfAborted();
  }
}

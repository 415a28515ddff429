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
import { filterBatch, type FilterRules, type Filtered } from './batch-filter.ts';
import { cursorOver, recordsOf } from './batch-records.ts';
import type { KeyMap } from './key-map.ts';
import type { Slices } from './slices.ts';
import type { TransactionFates } from './transaction-fates.ts';

export interface BatchCleanerParts {
  readonly slices: Slices;
  /** Throws if the compaction must stop. */
  readonly goOn: () => void;
  /** Called for the first unreadable batch. */
  readonly unreadable: (error: Error) => void;
}

export class BatchCleaner {
  readonly #parts: BatchCleanerParts;
  #toldUnreadable = false;

  constructor(parts: BatchCleanerParts) {
    this.#parts = parts;
  }

  /**
   * Adds the batch's keys from offset `from` on to the map. If the map fills up, returns the offset of the
   * first record that did not fit.
   */
  async note(
    bytes: Uint8Array,
    at: number,
    size: number,
    from: number,
    keys: KeyMap,
    fates: TransactionFates,
  ): Promise<number | undefined> {
    await this.#pace(size);
    if (batchIsControl(bytes, at)) {
      fates.onControl(bytes, at);
      return undefined;
    }
    const counts =
      !fates.onData(bytes, at) && batchLastOffset(bytes, at) >= from && batchRecordCount(bytes, at) > 0;
    return counts ? this.#unlessUnreadable(() => this.#noteRecords(keys, bytes, at, from)) : undefined;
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
    fates: TransactionFates,
  ): Promise<{ readonly left: Filtered; readonly aborted: AbortedTransaction | undefined }> {
    await this.#pace(size);
    const { removable, aborted } = batchIsControl(bytes, at)
      ? fates.onControl(bytes, at)
      : { removable: fates.onData(bytes, at), aborted: undefined };
    const left = await this.#unlessUnreadable(() =>
      filterBatch(bytes, at, removable, rules, this.#parts.slices),
    );
    return { left: left ?? 'keep', aborted };
  }

  async #noteRecords(keys: KeyMap, bytes: Uint8Array, at: number, from: number): Promise<number | undefined> {
    const { slices } = this.#parts;
    const records = await recordsOf(bytes, at);
    // Parse all records before mapping any key. An unreadable batch must not supersede older records.
    for (const cursor = cursorOver(bytes, at, records); cursor.next();) if (slices.due) await slices.rest();
    for (const cursor = cursorOver(bytes, at, records); cursor.next();) {
      if (slices.due) await slices.rest();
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
      if (!this.#toldUnreadable) this.#parts.unreadable(error);
      this.#toldUnreadable = true;
      return undefined;
    }
  }

  async #pace(bytes: number): Promise<void> {
    const { slices, goOn } = this.#parts;
    goOn();
    await slices.used(bytes);
    if (slices.over) await slices.rest();
    goOn();
  }
}

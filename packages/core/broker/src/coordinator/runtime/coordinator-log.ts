// The interface between a coordinator and its partition of an internal topic, such as `__consumer_offsets`.
// The coordinator supplies keys and values. The implementation builds the record batch, appends it as the
// partition leader and reports the outcome.
//
//   append --> in memory --+--> onComplete()        durable: survives a power failure
//                          +--> onComplete(error)   discarded: as if never appended
//
// Invariants:
// - Appends complete in order. If one is discarded, all later appends are discarded too.
// - `onComplete` is called synchronously when the log learns the outcome, never from a promise. Otherwise the
//   coordinator could handle a request between a discard and its callback, using state that the log no longer
//   contains.
// - A batch is atomic. Recovery sees all of its records or none.

import type { TransactionMarker } from '../../partition/transaction-marker.ts';

/** A record in a coordinator's log. A `null` value is a tombstone. */
export interface CoordinatorRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

/**
 * Identifies the producer of transactional records. The records take effect only if its transaction commits.
 */
export interface TransactionalProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Receives the contents of the log during loading, in offset order. */
export interface LogVisitor {
  /**
   * Called for each record. The record's buffers may be reused after the call, so copy anything that you
   * keep.
   * @param producer set if the record is part of a transaction. `marker` is called later if the log also
   *   contains the end of that transaction.
   */
  record(
    record: CoordinatorRecord,
    offset: number,
    timestampMs: number,
    producer: TransactionalProducer | undefined,
  ): void;
  /** Called for the marker that ends the producer's transaction. */
  marker(producerId: number, committed: boolean, offset: number): void;
}

export interface CoordinatorLog {
  /** Maximum batch size in bytes, including the header (the topic's `max.message.bytes`). */
  readonly maxBatchBytes: number;
  /**
   * Appends the records as one batch. `onComplete` is called exactly once, after this method returns.
   * @param timestampMs create time of every record
   * @param producer set if the records are part of a transaction
   * @returns the offset of the first record
   * @throws Error if the log is not writable (disk full, closed or no longer the leader). Nothing is appended
   *   and `onComplete` is not called.
   */
  append(
    records: readonly CoordinatorRecord[],
    timestampMs: number,
    onComplete: (error?: Error) => void,
    producer?: TransactionalProducer,
  ): number;
  /**
   * Appends a transaction marker. Completes like `append`.
   * @throws Error if the log is not writable, or if the marker's producer or coordinator is fenced
   */
  appendMarker(marker: TransactionMarker, timestampMs: number, onComplete: (error?: Error) => void): number;
  /**
   * Resolves after verifying that this broker was still the leader at the time of the call. Rejects if it was
   * not, or if that cannot be verified. A log whose leader cannot change unnoticed needs no such method.
   */
  confirmLeadership?(): Promise<void>;
  /** Reads the whole log. Rejects if any part cannot be read. */
  load(visitor: LogVisitor): Promise<void>;
  /**
   * Deletes the records before `offset`. A log that does not implement this method relies on its own
   * retention or compaction.
   */
  deleteBefore?(offset: number): Promise<void>;
}

/** Size of the v2 record batch header, in bytes. */
const BATCH_OVERHEAD = 61;
/**
 * Upper bound on the bytes that a record needs besides its key and value: length, attributes, timestamp and
 * offset deltas, key and value lengths, and header count.
 */
const RECORD_OVERHEAD = 32;

/** Returns an upper bound on the bytes that the record adds to a batch. */
export const recordSizeBound = (record: CoordinatorRecord): number =>
  record.key.byteLength + (record.value?.byteLength ?? 0) + RECORD_OVERHEAD;

/** Returns an upper bound on the uncompressed batch size, in bytes. */
export function batchSizeBound(records: readonly CoordinatorRecord[]): number {
  let size = BATCH_OVERHEAD;
  for (const record of records) size += recordSizeBound(record);
  return size;
}

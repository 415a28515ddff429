// An in-memory CoordinatorLog. The test controls whether each append is flushed, discarded or rejected.
import assert from 'node:assert/strict';
import type { TransactionMarker } from '../../src/partition/transaction-marker.ts';
import type {
  CoordinatorLog,
  CoordinatorRecord,
  LogVisitor,
  TransactionalProducer,
} from '../../src/coordinator/runtime/coordinator-log.ts';

/** The entry at one offset. */
export type StoredEntry =
  | {
      readonly record: CoordinatorRecord;
      readonly timestampMs: number;
      readonly producer: TransactionalProducer | undefined;
    }
  | { readonly marker: TransactionMarker };

interface PendingAppend {
  readonly firstOffset: number;
  readonly onComplete: (error?: Error) => void;
}

export class MemoryCoordinatorLog implements CoordinatorLog {
  maxBatchBytes = 1_048_588;
  /** Thrown by `append` when set. */
  appendError: Error | undefined;
  /** The number of records in each batch ever appended. */
  readonly batchSizes: number[] = [];
  readonly #entries: StoredEntry[] = [];
  #pending: PendingAppend[] = [];

  append(
    records: readonly CoordinatorRecord[],
    timestampMs: number,
    onComplete: (error?: Error) => void,
    producer?: TransactionalProducer,
  ): number {
    assert(records.length > 0, 'cannot append an empty batch');
    return this.#append(
      records.map((record) => ({ record, timestampMs, producer })),
      onComplete,
    );
  }

  appendMarker(marker: TransactionMarker, _timestampMs: number, onComplete: (error?: Error) => void): number {
    return this.#append([{ marker }], onComplete);
  }

  load(visitor: LogVisitor): Promise<void> {
    for (const [offset, entry] of this.#entries.entries()) {
      if ('marker' in entry) visitor.marker(entry.marker.producerId, entry.marker.committed, offset);
      else visitor.record(entry.record, offset, entry.timestampMs, entry.producer);
    }
    return Promise.resolve();
  }

  /** The number of pending appends. */
  get pending(): number {
    return this.#pending.length;
  }

  get records(): readonly CoordinatorRecord[] {
    return this.#entries.flatMap((entry) => ('record' in entry ? [entry.record] : []));
  }

  get entries(): readonly StoredEntry[] {
    return this.#entries;
  }

  /** Makes the oldest `count` pending appends durable. */
  flush(count = this.#pending.length): void {
    for (const { onComplete } of this.#pending.splice(0, count)) onComplete();
  }

  /** Discards all pending appends, as a failed group commit does. */
  discard(error = new Error('the disk is full')): void {
    const discarded = this.#pending;
    this.#pending = [];
    const first = discarded[0];
    if (first === undefined) return;
    this.#entries.length = first.firstOffset;
    for (const { onComplete } of discarded) onComplete(error);
  }

  /** Returns the log as a restart would find it, with only the durable records. */
  restarted(): MemoryCoordinatorLog {
    const log = new MemoryCoordinatorLog();
    const durable = this.#pending[0]?.firstOffset ?? this.#entries.length;
    log.#entries.push(...this.#entries.slice(0, durable));
    return log;
  }

  #append(entries: readonly StoredEntry[], onComplete: (error?: Error) => void): number {
    if (this.appendError !== undefined) throw this.appendError;
    const firstOffset = this.#entries.length;
    this.#entries.push(...entries);
    this.#pending.push({ firstOffset, onComplete });
    this.batchSizes.push(entries.length);
    return firstOffset;
  }
}

import assert from 'node:assert/strict';
import type { TransactionMarker } from '../partition/transaction-marker.ts';
import type {
  CoordinatorLog,
  CoordinatorRecord,
  LogVisitor,
  TransactionalProducer,
} from './coordinator-log.ts';

/**
 * A CoordinatorLog whose partition is still being opened. It lets the coordinator accept requests as soon as
 * the metadata names this broker as leader. They wait as they do during loading, instead of failing with
 * NOT_COORDINATOR, which some clients retry only three times.
 */
export class OpeningCoordinatorLog implements CoordinatorLog {
  readonly #opened: Promise<CoordinatorLog>;
  #log: CoordinatorLog | undefined;

  /** @param opened never resolves if leadership moves before the partition is open */
  constructor(opened: Promise<CoordinatorLog>) {
    this.#opened = opened;
  }

  async load(visitor: LogVisitor): Promise<void> {
    this.#log = await this.#opened;
    await this.#log.load(visitor);
  }

  get maxBatchBytes(): number {
    return this.#loaded.maxBatchBytes;
  }

  append(
    records: readonly CoordinatorRecord[],
    timestampMs: number,
    onComplete: (error?: Error) => void,
    producer?: TransactionalProducer,
  ): number {
    return this.#loaded.append(records, timestampMs, onComplete, producer);
  }

  appendMarker(marker: TransactionMarker, timestampMs: number, onComplete: (error?: Error) => void): number {
    return this.#loaded.appendMarker(marker, timestampMs, onComplete);
  }

  async deleteBefore(offset: number): Promise<void> {
    await this.#loaded.deleteBefore?.(offset);
  }

  get #loaded(): CoordinatorLog {
    assert(this.#log !== undefined, 'the coordinator log must be loaded before it is used');
    return this.#log;
  }
}

// Measures how many bytes of records a cluster without a bucket stores, and how fast it writes them. The
// health report compares both with the advised limits (docs/operations/sizing.md).
//
// Invariant: a poll reads one row per partition, and no row of `batches`.
import type { Clock, Timer } from '@moldau/runtime';
import type { PostgresLoad } from '../../instrumentation/health/health-report.ts';
import { DatabaseError, type Queries, type Statement } from './database.ts';

/** The rate is an average over this time, so that a short burst causes no warning. */
export const LOAD_POLL_MS = 300_000;

const TOTALS: Statement = {
  name: 'record_totals',
  text: `
    select coalesce(sum(total_bytes), 0) as "writtenBytes",
      coalesce(sum(total_bytes - removed_bytes) filter (where not deleted), 0) as bytes
    from partitions join partition_ends on partition_id = id`,
};

export interface LoadMonitorOptions {
  readonly database: Queries;
  readonly clock: Clock;
  readonly usesBucket: () => boolean;
}

export class LoadMonitor {
  readonly #options: LoadMonitorOptions;
  #previous: { readonly writtenBytes: number; readonly atMs: number } | undefined;
  #load: PostgresLoad | undefined;
  #timer: Timer;
  #closed = false;

  constructor(options: LoadMonitorOptions) {
    this.#options = options;
    this.#timer = options.clock.setTimer(0, () => void this.#poll());
  }

  /** The result of the last successful poll. Undefined once the cluster uses a bucket. */
  get load(): PostgresLoad | undefined {
    return this.#options.usesBucket() ? undefined : this.#load;
  }

  close(): void {
    this.#closed = true;
    this.#timer.cancel();
  }

  async #poll(): Promise<void> {
    const { database, clock, usesBucket } = this.#options;
    if (usesBucket()) return;
    try {
      const [totals] = await database.query<{ writtenBytes: number; bytes: number }>(TOTALS);
      const { writtenBytes, bytes } = totals!;
      const atMs = clock.monotonic();
      const previous = this.#previous ?? { writtenBytes, atMs: -Infinity };
      // The total decreases when a deleted topic is dropped.
      const addedBytes = Math.max(0, writtenBytes - previous.writtenBytes);
      this.#load = { bytes, bytesPerSecond: (1000 * addedBytes) / (atMs - previous.atMs) };
      this.#previous = { writtenBytes, atMs };
    } catch (error) {
      // The lease renewal already logs outages.
      if (!(error instanceof DatabaseError)) throw error;
    }
    if (!this.#closed) this.#timer = clock.setTimer(LOAD_POLL_MS, () => void this.#poll());
  }
}

// The garbage collector. It removes the rows of deleted topics, and objects that were never committed or that
// no row references any more. Every broker process runs it periodically; concurrent runs are harmless.
//
// Invariants:
//   - This is the only code that deletes record objects.
//   - An object is deleted only after it has been marked for the whole grace period, by PostgreSQL's clock.
//     Every backup that is younger than the grace period therefore references only objects that exist.
//   - Each batch of deletions is authorized after it was selected.
import { expiryNow, type Clock, type ObjectStore, type Random, type Timer } from '@moldau/runtime';

import type { StorageLogger } from '../../partition-log.ts';
import { objectKey } from '../object-ids.ts';
import type { GcLimits, Maintenance } from './maintenance.ts';

export interface DeletionPolicy {
  /** How long an unreferenced object is kept for backups, in ms. Read before each run. */
  graceMs(): number;
  /** Proves that the database owns the bucket. Returns the ids of the objects that may be deleted. */
  authorize(candidates: readonly string[]): Promise<readonly string[]>;
}

/** No grace period and no proof of ownership, for simulations that have only one database. */
export const UNGUARDED_DELETION: DeletionPolicy = { graceMs: () => 0, authorize: async (ids) => ids };

export interface GarbageCollectorOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** A dead broker's journal entries may concern only deleted topics, which no leader materializes. */
  readonly materializer: { materializeAbandoned(): Promise<void> };
  readonly maintenance: Maintenance;
  readonly objects: ObjectStore;
  /** Without it, objects are marked but never deleted. */
  readonly deletion: DeletionPolicy | undefined;
  readonly logger: StorageLogger | undefined;
  readonly config: GcLimits & { readonly gcIntervalMs: number };
}

const PURGE_BATCH_ROWS = 5000;

export class GarbageCollector {
  readonly #options: GarbageCollectorOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #stopped = false;
  /** Deleted partitions that had no rows in the previous run. */
  #purged = new Set<number>();

  constructor(options: GarbageCollectorOptions) {
    this.#options = options;
    this.#schedule();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  /** @throws DatabaseError, ObjectStoreError, OwnershipError (rejects); the next run continues the work */
  async run(): Promise<void> {
    const { materializer, maintenance, deletion, config } = this.#options;
    await materializer.materializeAbandoned();
    while (!this.#stopped && (await maintenance.purge(PURGE_BATCH_ROWS)));
    const purged = await maintenance.listPurged();
    const stillEmpty = purged.filter((partition) => this.#purged.has(partition));
    if (stillEmpty.length > 0) await maintenance.dropPartitions(stillEmpty);
    this.#purged = new Set(purged);
    await maintenance.markForDeletion(config);
    if (deletion !== undefined) await this.#deleteObjects(deletion);
  }

  async #deleteObjects(deletion: DeletionPolicy): Promise<void> {
    const { clock, maintenance, objects, config } = this.#options;
    // Reads that are in flight need their own, shorter grace period even if backups need none.
    const limits = { ...config, graceMs: Math.max(config.graceMs, deletion.graceMs()) };
    while (!this.#stopped) {
      // A forward jump of PostgreSQL's clock must not shorten the grace period. Adding the lag to the period
      // is not enough, because the query can see a jump before this process does.
      const candidates = await maintenance.listDeletable(limits, expiryNow(clock));
      const authorized = candidates.length === 0 ? [] : await deletion.authorize(candidates);
      if (authorized.length === 0) return;
      // Winning the bucket can restart the grace period of a candidate.
      const stillDue = new Set(await maintenance.listDeletable(limits, expiryNow(clock)));
      const deletable = authorized.filter((id) => stillDue.has(id));
      if (deletable.length === 0) return;
      await objects.remove(deletable.map(objectKey));
      await maintenance.markRemoved(deletable, limits);
    }
  }

  #schedule(): void {
    const { clock, random, logger, config } = this.#options;
    // Jitter spreads out brokers that started together.
    const delayMs = config.gcIntervalMs / 2 + random.integer(config.gcIntervalMs);
    this.#timer = clock.setTimer(delayMs, () => {
      this.#running = this.run()
        .catch((err: unknown) => {
          logger?.warn({ event: 'storage.gc_failed', err }, 'storage garbage collection failed, will retry');
        })
        .finally(() => {
          this.#running = undefined;
          if (!this.#stopped) this.#schedule();
        });
    });
  }
}

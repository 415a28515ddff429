// The garbage collector of the cluster engine. It removes the PostgreSQL rows of deleted topics. It also
// deletes objects from the bucket that were never committed, or that no row references any more. Every broker
// process runs it periodically. Concurrent runs are harmless.
//
// Invariants:
// - This is the only code that deletes objects that hold records.
// - An object is deleted only after it has been marked for deletion for the whole grace period, by
//   PostgreSQL's clock. Every database backup that is younger than the grace period therefore references only
//   objects that exist.
// - Each batch of deletions is authorized by `DeletionPolicy.authorize` after the objects have been selected.
import { InternalLimit } from '@moldau/primitives';
import { expiryNow, type Clock, type ObjectStore, type Random, type Timer } from '@moldau/runtime';

import type { StorageLogger } from '../../partition-log.ts';
import type { StorageMetrics } from '../../storage-metrics.ts';
import { objectKey } from '../object-ids.ts';
import type { GarbageTables, GcLimits } from './garbage-tables.ts';

export interface DeletionPolicy {
  /**
   * Returns how long to keep an unreferenced object, in ms, so that database backups that reference it stay
   * usable. Called before each run.
   */
  graceMs(): number;
  /**
   * Verifies that the bucket is owned by this database, and not by another copy of the database. Returns the
   * IDs of the candidate objects that are safe to delete.
   */
  authorize(candidates: readonly string[]): Promise<readonly string[]>;
}

/** A policy with no grace period and no proof of ownership, for simulations that have only one database. */
export const UNGUARDED_DELETION: DeletionPolicy = { graceMs: () => 0, authorize: async (ids) => ids };

export interface GarbageCollectorOptions {
  readonly clock: Clock;
  readonly random: Random;
  /**
   * Moves the commits that dead brokers left in the journal (the table that receives all commits first) into
   * per-partition rows. New leaders normally do this, but the partitions of a deleted topic get no new
   * leader.
   */
  readonly materializer: { materializeAbandoned(): Promise<void> };
  readonly maintenance: GarbageTables;
  readonly objects: ObjectStore;
  /** Controls when objects may be deleted. If it is undefined, objects are marked but never deleted. */
  readonly deletion: DeletionPolicy | undefined;
  readonly metrics: StorageMetrics;
  readonly logger: StorageLogger | undefined;
  readonly config: GcLimits & { readonly gcIntervalMs: number };
}

const PURGE_BATCH_ROWS = new InternalLimit('cluster.purge-batch-rows', 5000);

export class GarbageCollector {
  readonly #options: GarbageCollectorOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #stopped = false;
  /** The log IDs of the deleted partitions that had no rows left in the previous run. */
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

  /**
   * Runs one garbage collection. After a failure, the next run continues the work.
   * @throws DatabaseError, ObjectStoreError, OwnershipError
   */
  async run(): Promise<void> {
    const { materializer, maintenance, deletion, config } = this.#options;
    await materializer.materializeAbandoned();
    while (!this.#stopped && (await maintenance.purge(PURGE_BATCH_ROWS.value)));
    const purged = await maintenance.listPurged();
    const stillEmpty = purged.filter((partition) => this.#purged.has(partition));
    if (stillEmpty.length > 0) await maintenance.dropPartitions(stillEmpty);
    this.#purged = new Set(purged);
    await maintenance.markForDeletion(config);
    if (deletion !== undefined) await this.#deleteObjects(deletion);
  }

  async #deleteObjects(deletion: DeletionPolicy): Promise<void> {
    const { clock, maintenance, objects, config } = this.#options;
    // In-flight reads need a short grace period, even if the grace period for backups is zero.
    const limits = { ...config, graceMs: Math.max(config.graceMs, deletion.graceMs()) };
    while (!this.#stopped) {
      // A forward jump of PostgreSQL's clock must not shorten the grace period. We therefore also pass this
      // process's own time (`expiryNow`), which ignores such jumps. Adding the size of a detected jump to the
      // grace period would not be enough, because the query can run before this process has detected the
      // jump.
      const candidates = await maintenance.listDeletable(limits, expiryNow(clock));
      const authorized = candidates.length === 0 ? [] : await deletion.authorize(candidates);
      if (authorized.length === 0) return;
      // Check the candidates again. If this database became the owner of the bucket during authorization, the
      // candidates' grace period might have restarted.
      const stillDue = new Set(await maintenance.listDeletable(limits, expiryNow(clock)));
      const deletable = authorized.filter((id) => stillDue.has(id));
      if (deletable.length === 0) return;
      await objects.remove(deletable.map(objectKey));
      await maintenance.markRemoved(deletable, limits);
    }
  }

  #schedule(): void {
    const { clock, random, logger, config } = this.#options;
    // Add jitter, so that brokers that started together do not all collect garbage at the same time.
    const delayMs = config.gcIntervalMs / 2 + random.integer(config.gcIntervalMs);
    this.#timer = clock.setTimer(delayMs, () => {
      this.#running = this.run()
        .catch((err: unknown) => {
          this.#options.metrics.maintenanceFailures.gc += 1;
          logger?.warn({ event: 'storage.gc_failed', err }, 'storage garbage collection failed, will retry');
        })
        .finally(() => {
          this.#running = undefined;
          if (!this.#stopped) this.#schedule();
        });
    });
  }
}

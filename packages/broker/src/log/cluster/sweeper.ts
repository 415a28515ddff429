// Takes away what nobody needs: objects whose upload was never committed, or which no row names any more, and what deleted topics have left. Every process
// does it now and then; several at once do no harm.
import type { Clock, ObjectStore, Random, Timer } from '@moldau/runtime';

import type { LogLogger } from '../log-logger.ts';
import { objectKey } from './object-ids.ts';
import type { DoomLimits, Upkeep } from './upkeep.ts';

export interface SweeperParts {
  readonly clock: Clock;
  readonly random: Random;
  /** What dead processes have left in the journal may be of deleted topics only: nobody else settles that. */
  readonly settler: { leftOver(): Promise<void> };
  readonly upkeep: Upkeep;
  readonly objects: ObjectStore;
  readonly logger: LogLogger | undefined;
  readonly settings: DoomLimits & { readonly sweepIntervalMs: number };
}

const ROWS_AT_ONCE = 5000;

export class Sweeper {
  readonly #parts: SweeperParts;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #stopped = false;
  /** Partitions that had nothing left the last time. */
  #emptied = new Set<number>();

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#later();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  /** @throws DatabaseError, ObjectStoreError (rejects): the rest goes the next time */
  async run(): Promise<void> {
    const { settler, upkeep, objects, settings } = this.#parts;
    await settler.leftOver();
    while (!this.#stopped && (await upkeep.purge(ROWS_AT_ONCE)));
    const emptied = await upkeep.emptied();
    const forgotten = emptied.filter((partition) => this.#emptied.has(partition));
    if (forgotten.length > 0) await upkeep.forget(forgotten);
    this.#emptied = new Set(emptied);
    await upkeep.doom(settings);
    while (!this.#stopped) {
      const doomed = await upkeep.doomed(settings);
      if (doomed.length === 0) return;
      await objects.remove(doomed.map(objectKey));
      await upkeep.removed(doomed, settings);
    }
  }

  #later(): void {
    const { clock, random, logger, settings } = this.#parts;
    // Processes that started together do not go on so.
    const ms = settings.sweepIntervalMs / 2 + random.integer(settings.sweepIntervalMs);
    this.#timer = clock.setTimer(ms, () => {
      this.#running = this.run()
        .catch((error: unknown) => {
          logger?.warn(
            { err: error },
            'What nobody needs any more could not be removed; it is tried again later.',
          );
        })
        .finally(() => {
          this.#running = undefined;
          if (!this.#stopped) this.#later();
        });
    });
  }
}

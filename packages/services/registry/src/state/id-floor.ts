// Skips the schema ids that the original of a restored data directory can have assigned.
//
// A restored copy looks like a broker that was down. A single node skips one leader epoch for each second of
// downtime (docs/decisions/log-positions.md), and the registry skips as many ids.
//
// Invariant: the first write after skipped epochs stores the floor, because it resets their count.

import { MAX_INT32 } from '@moldau/protocol';
import type { SchemaLog, Update } from '../log/schema-log.ts';
import { maxIdRecord } from './records.ts';
import type { RegistryState } from './registry-state.ts';
import { GLOBAL_CONTEXT } from './subject-name.ts';

/** How far a lost id can be above the known ones. The limit keeps a request from using up the ids. */
const MAX_LOST_IDS = 100;
/** Neither a high epoch nor one imported id near the limit may exhaust the ids of all contexts. */
const MAX_FLOOR = MAX_INT32 - 2 ** 28;

export class IdFloor {
  readonly #state: RegistryState;
  readonly #log: Pick<SchemaLog, 'skippedEpochs'>;

  constructor(state: RegistryState, log: Pick<SchemaLog, 'skippedEpochs'>) {
    this.#state = state;
    this.#log = log;
  }

  /** Returns the highest id that the context can have had. */
  highestId(context: string): number {
    return Math.max(this.#state.maxId(context), this.#floor());
  }

  /** Returns true if a producer could restore an id that the context does not have. */
  mayBeLost(context: string, id: number): boolean {
    return id > this.#state.deletedUpTo(context) && id <= this.highestId(context) + MAX_LOST_IDS;
  }

  /** Adds the floor to an update that writes, if the log has a lower one. */
  addTo<T>(update: Update<T>): Update<T> {
    const floor = this.#floor();
    if (update.records.length === 0 || floor === this.#state.maxId(GLOBAL_CONTEXT)) return update;
    return { ...update, records: [maxIdRecord(GLOBAL_CONTEXT, floor), ...update.records] };
  }

  /** The global context has no schemas. Its highest id is a floor for all contexts (SCHEMA_ID_FLOOR_KEY). */
  #floor(): number {
    const stored = this.#state.maxId(GLOBAL_CONTEXT);
    const { skippedEpochs } = this.#log;
    if (skippedEpochs === 0) return stored;
    const maxIds = this.#state.maxIds().values();
    const highest = maxIds.reduce((max, id) => (id < MAX_FLOOR ? Math.max(max, id) : max), 0);
    return Math.max(stored, Math.min(highest + skippedEpochs, MAX_FLOOR));
  }
}

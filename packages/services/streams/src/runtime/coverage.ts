// Tracks which stores have seen the records of each input, across deployments. Every commit has this record.
//
// Version 2 of an application adds a count. After a rollback, version 1 processes the offsets 100 to 200
// without it. When version 2 returns, its store looks intact, but the count would silently lack those
// records.
//
//   fed --a topology without the store commits--> missed from an offset --a topology with it returns--+
//    ^                                                                                                |
//    +------------- no record was processed meanwhile, or `acceptGaps`; else INCOMPATIBLE_CHANGE -----+
//
// Invariants:
// - A task never feeds a store that has missed records of its inputs, unless the application accepts that.
// - The backfill of a store runs once for each task, whichever topologies run in between. Only that of an
//   index runs again after a gap.

import type { Description } from '@moldau/store-format/description';
import { StreamsError } from '../streams-error.ts';
import { type Dependents, dependentsOf } from '../topology/dependents.ts';
import { type BackfillState, EXPIRY_STORE_KIND, type Source } from '../topology/node.ts';
import type { Environment } from './environment.ts';
import type { CommittedInput, InputCoverage } from './metadata-topic.ts';

type Context = Pick<Environment, 'topology' | 'config' | 'logger'>;

interface CoveredInput {
  readonly source: Source;
  readonly partition: number;
}

interface InputState {
  readonly dependents: Dependents;
  /** The offset from which each removed store has missed the records. */
  readonly missed: ReadonlyMap<string, number>;
  /** The backfills of the removed stores. */
  readonly suspended: readonly (readonly [id: string, state: BackfillState])[];
}

const FIRST_ROW: BackfillState = { state: 'scanning', from: '' };

export class Coverage {
  /** The task's operators update it. */
  readonly backfills = new Map<string, BackfillState>();
  /** By topic. */
  readonly #inputs = new Map<string, InputState>();
  #sealed: readonly BackfillState[];

  /**
   * @param committed in the order of the inputs
   * @throws StreamsError INCOMPATIBLE_CHANGE if a store has missed records
   */
  constructor(
    env: Context,
    description: Description,
    inputs: readonly CoveredInput[],
    committed: readonly (CommittedInput | undefined)[],
  ) {
    for (const [index, input] of inputs.entries()) {
      const commit = committed[index];
      const dependents = dependentsOf(env.topology, input.source);
      const states = new Map(commit?.backfills);
      const missed = findMissed(env, input, dependents, commit);
      this.#inputs.set(input.source.topic, {
        dependents,
        missed,
        suspended: [...states].filter(([id]) => missed.has(id)),
      });
      for (const id of dependents.backfills) {
        const hasGap = isIndex(env, id) && commit?.missed?.some(([store]) => store === id) === true;
        if (hasGap) this.backfills.set(id, FIRST_ROW);
        else if (states.has(id) || description.backfills.includes(id))
          this.backfills.set(id, states.get(id) ?? this.backfills.get(id) ?? FIRST_ROW);
      }
    }
    this.#sealed = [...this.backfills.values()];
  }

  /** The backfills that have not ended. */
  get scanning(): string[] {
    return [...this.backfills].flatMap(([id, { state }]) => (state === 'scanning' ? id : []));
  }

  /** Returns whether a backfill has moved since the previous call. */
  seal(): boolean {
    const previous = this.#sealed;
    this.#sealed = [...this.backfills.values()];
    return this.#sealed.some((state, index) => state !== previous[index]);
  }

  /** Returns what the task commits with the offset of an input. */
  describe(topic: string): InputCoverage {
    const { dependents, missed, suspended } = this.#inputs.get(topic)!;
    const backfills = [
      ...suspended,
      ...[...this.backfills].filter(([id]) => dependents.backfills.includes(id)),
    ];
    return {
      fed: dependents.stores,
      ...(missed.size > 0 && { missed: [...missed] }),
      ...(backfills.length > 0 && { backfills }),
    };
  }
}

/**
 * Reports a store that has missed records while a topology without it was running.
 *
 * @throws StreamsError INCOMPATIBLE_CHANGE unless the application accepts the gap
 */
export function reportGap({ config, logger }: Context, store: string, records: string): void {
  if (config.acceptGaps?.includes(store) !== true)
    throw new StreamsError(
      'INCOMPATIBLE_CHANGE',
      `the store ${store} has missed ${records}, while a topology without it was running. Give it a new ` +
        'name: an aggregate or a join of tables is then filled again, and another store starts empty. To ' +
        `keep it without those records, add "${store}" to \`acceptGaps\`.`,
    );
  logger.warn({ event: 'streams.store_has_gap', store, records }, 'store has missed records');
}

/** Whether the store only indexes a table, so that another backfill closes a gap. */
function isIndex({ topology }: Context, store: string): boolean {
  return topology.stores.some(({ name, kind }) => name === store && kind === EXPIRY_STORE_KIND);
}

/** Returns the stores that the input has fed, and that the topology does not feed. */
function findMissed(
  env: Context,
  { source, partition }: CoveredInput,
  dependents: Dependents,
  commit: CommittedInput | undefined,
): Map<string, number> {
  if (commit === undefined) return new Map();
  const { offset, progress, fed = [] } = commit;
  const end = Math.max(offset, progress?.cursor?.end ?? 0);
  const missed = new Map(commit.missed);
  for (const store of dependents.stores) {
    const from = missed.get(store) ?? end;
    if (from < end && !isIndex(env, store))
      reportGap(env, store, `offsets ${from} to ${end - 1} of ${source.topic}-${partition}`);
    missed.delete(store);
  }
  for (const store of fed) if (!dependents.stores.includes(store)) missed.set(store, offset);
  return missed;
}

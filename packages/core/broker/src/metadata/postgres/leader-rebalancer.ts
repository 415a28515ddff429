// Moves partition leadership to this process in steps, after it has started or rejoined the cluster.
//
//   move 1 --> wait until open --> move 2 --> wait until open --> move 4 --> ...
//
// A partition is unavailable from its move until its new leader has opened it. A process that has just
// started is slow, so the other partitions stay with their current leaders in the meantime.
//
// Invariants:
// - At most one sequence of steps runs at a time.
// - A step starts only after the partitions of the previous step have been opened, or have failed to open.
// - No partition moves to a process that does not serve clients.
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { type MembershipChangeOptions, planMembershipChange } from '../controller/membership.ts';
import type { MetadataStore } from '../metadata-store.ts';

/** The minimum delay between two steps. */
const STEP_MS = 400;
/**
 * The limit on the partitions that one step moves. A step may move a quarter of the remaining partitions if
 * that is more.
 */
const MOVES_PER_STEP = 6;

export interface LeaderRebalancerDeps {
  readonly clock: Clock;
  readonly metadata: Pick<MetadataStore, 'propose'>;
  getOptions(): MembershipChangeOptions;
  isServing(): boolean;
  /** Resolves when this process has finished opening the partitions that it leads. */
  whenOpened(): Promise<void>;
  onError(error: unknown): void;
}

export class LeaderRebalancer {
  readonly #deps: LeaderRebalancerDeps;
  /** True from `start` until no move remains. */
  #isDue = false;
  #running: Promise<void> | undefined;

  constructor(deps: LeaderRebalancerDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves when no move remains, a step has failed, or the process has stopped serving clients. In the last
   * two cases, the other brokers keep leading until `resume` is called. Never rejects.
   */
  start(): Promise<void> {
    this.#isDue = true;
    return this.resume();
  }

  /** Continues an interrupted sequence of steps, if there is one. */
  resume(): Promise<void> {
    if (!this.#isDue) return Promise.resolve();
    return (this.#running ??= this.#run()
      .catch((error: unknown) => this.#deps.onError(error))
      .finally(() => (this.#running = undefined)));
  }

  async #run(): Promise<void> {
    const deps = this.#deps;
    for (let limit = 1; deps.isServing(); limit *= 2) {
      if (!(await deps.metadata.propose((image) => planStep(image, deps.getOptions(), limit)))) {
        this.#isDue = false;
        return;
      }
      await sleep(deps.clock, STEP_MS);
      await deps.whenOpened();
    }
  }
}

/** Plans at most `limit` moves. The response is true if more moves remain. */
function planStep(
  image: MetadataImage,
  options: MembershipChangeOptions,
  limit: number,
): { readonly changes: readonly MetadataChange[]; readonly response: boolean } {
  const changes = planMembershipChange(image, [...image.brokers.values()], options);
  const moves = changes.filter((change) => movesLeader(image, change));
  const moveCount = Math.min(limit, Math.max(MOVES_PER_STEP, Math.ceil(moves.length / 4)));
  const deferred = new Set(moves.slice(moveCount));
  return {
    changes: changes.filter((change) => change.kind !== 'brokers-set' && !deferred.has(change)),
    response: deferred.size > 0,
  };
}

function movesLeader({ topics }: MetadataImage, change: MetadataChange): boolean {
  if (change.kind !== 'partition-changed') return false;
  return topics.get(change.topic)?.partitions[change.partition]?.leader !== change.state.leader;
}

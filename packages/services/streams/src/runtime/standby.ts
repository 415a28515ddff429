// A copy of a task's stores on an instance that does not run the task.
//
//   listing --the ends of the changelogs are known--> restoring --they are reached, with little lag--> ready

import { InternalLimit } from '@moldau/primitives';
import { type Environment, listEnds, retry } from './environment.ts';
import { positionOf, type Replica, type Restorer } from './restorer.ts';

type Progress =
  | { readonly state: 'listing' }
  | { readonly state: 'restoring'; readonly ends: readonly number[] }
  | { readonly state: 'ready' };

/** Like `acceptable.recovery.lag` (KIP-441). */
const MAX_READY_LAG = new InternalLimit('streams.ready-lag', 10_000, [100]);

export class Standby {
  /** By the name of the store. */
  readonly replicas: ReadonlyMap<string, Replica>;
  readonly #restorer: Restorer;
  #progress: Progress = { state: 'listing' };

  constructor(restorer: Restorer, replicas: ReadonlyMap<string, Replica>) {
    this.#restorer = restorer;
    this.replicas = replicas;
  }

  /** Starts to follow the changelogs. */
  async open(env: Environment, signal: AbortSignal): Promise<void> {
    const replicas = [...this.replicas.values()];
    for (const replica of replicas) this.#restorer.follow(replica);
    const ends = await retry(env, signal, () => listEnds(env.kafka, replicas, signal));
    this.#progress = { state: 'restoring', ends };
  }

  /** Returns whether the instance could take the task over without a noticeable pause. */
  checkReady(): boolean {
    const progress = this.#progress;
    if (progress.state !== 'restoring') return progress.state === 'ready';
    const isReady = [...this.replicas.values()].every(
      (replica, index) =>
        positionOf(replica) >= progress.ends[index]! && this.#restorer.lagOf(replica) <= MAX_READY_LAG.value,
    );
    if (isReady) this.#progress = { state: 'ready' };
    return isReady;
  }
}

// Holds the latest stall reason of each task, for the consumer's status.
//
// Invariants: a task that has ended or whose position has changed is never reported.

import type { Work } from './work.ts';

export class StalledWork {
  readonly #whys = new Map<Work<unknown>, string>();

  /** The oldest current stall reason, or undefined if there is none. */
  get why(): string | undefined {
    for (const [work, why] of this.#whys) {
      if (work.state !== 'over' && !work.lane.partition.moved) return why;
      this.#whys.delete(work);
    }
    return undefined;
  }

  stalls(work: Work<unknown>, why: string): void {
    this.#whys.set(work, why);
  }

  goesOn(work: Work<unknown>): void {
    this.#whys.delete(work);
  }
}

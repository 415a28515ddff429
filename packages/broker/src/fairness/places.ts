// Limits concurrent jobs, such as those on the libuv thread pool, which disk I/O also needs. Waiters are
// served round-robin by owner (usually a connection).
//
// Invariants: at most `permits` jobs run at a time; each acquire() is paired with exactly one release().
import { FairQueue } from './fair-queue.ts';

export class Places {
  #free: number;
  readonly #waiting = new FairQueue<() => void>();

  constructor(count: number) {
    this.#free = count;
  }

  /** Returns undefined if a permit was acquired immediately, else a promise that resolves once it is. */
  take(owner: object): Promise<void> | undefined {
    if (this.#free > 0) {
      this.#free -= 1;
      return undefined;
    }
    return new Promise((resolve) => this.#waiting.add(owner, resolve));
  }

  leave(): void {
    const next = this.#waiting.next();
    if (next === undefined) this.#free += 1;
    else next();
  }
}

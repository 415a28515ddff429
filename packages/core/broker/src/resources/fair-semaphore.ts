// Limits concurrent jobs, such as those on the libuv thread pool, which disk I/O also needs. Waiters are
// served round-robin by owner (usually a connection).
//
// Invariants: at most `permits` jobs run at a time; each acquire() is paired with exactly one release().
import { FairQueue } from '@moldau/primitives';

export class FairSemaphore {
  #available: number;
  readonly #waiters = new FairQueue<() => void>();

  constructor(permits: number) {
    this.#available = permits;
  }

  /**
   * Returns undefined if a permit was acquired immediately. Otherwise returns a promise that resolves once a
   * permit has been acquired.
   */
  acquire(owner: object | string): Promise<void> | undefined {
    if (this.#available > 0) {
      this.#available -= 1;
      return undefined;
    }
    return new Promise((resolve) => this.#waiters.add(owner, resolve));
  }

  /** Returns the number of pending acquire() calls of the owner. */
  waitingCount(owner: object | string): number {
    return this.#waiters.countFor(owner);
  }

  release(): void {
    const next = this.#waiters.next();
    if (next === undefined) this.#available += 1;
    else next();
  }
}

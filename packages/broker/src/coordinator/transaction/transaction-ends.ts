// Lets a request wait for the previous transaction of its ID to complete.
//
// A producer that starts a transaction right after a commit arrives a few milliseconds before the markers are
// durable. CONCURRENT_TRANSACTIONS would cost it a backoff of 20 to 100 ms, so the coordinator holds the
// request and decides it again after completion.
//
// Invariants:
// - No caller waits longer than its timeout.
// - A waiter is woken by the first completion and must check the state itself.
import type { Clock } from '@moldau/runtime';

export class CompletionWaiters {
  readonly #clock: Clock;
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves with true if a transaction of the ID completes within `waitMs`. */
  waitForCompletion(transactionalId: string, waitMs: number): Promise<boolean> {
    if (waitMs <= 0) return Promise.resolve(false);
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(transactionalId) ?? new Set();
      this.#waiting.set(transactionalId, waiting);
      const onCompleted = (): void => {
        timer.cancel();
        resolve(true);
      };
      const timer = this.#clock.setTimer(waitMs, () => {
        waiting.delete(onCompleted);
        if (waiting.size === 0) this.#removeIfCurrent(transactionalId, waiting);
        resolve(false);
      });
      waiting.add(onCompleted);
    });
  }

  /**
   * Wakes the ID's waiters, because its transaction has completed or this broker no longer coordinates it.
   */
  notifyCompleted(transactionalId: string): void {
    const waiting = this.#waiting.get(transactionalId);
    if (waiting === undefined) return;
    this.#waiting.delete(transactionalId);
    for (const wake of waiting) wake();
  }

  #removeIfCurrent(transactionalId: string, waiting: Set<() => void>): void {
    if (this.#waiting.get(transactionalId) === waiting) this.#waiting.delete(transactionalId);
  }
}

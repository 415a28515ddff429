// Limits the concurrent retries of all tasks. A broker still handles a request that has timed out. Without a
// limit, each retry on a slow broker would wait for the abandoned requests of the others, and time out too.
//
// Invariants:
// - A first attempt never waits, so tasks that fail do not delay the others.
// - A retry holds its permit for at most MAX_HOLD_MS.
// - Retries are served round-robin by their number of failures, so lasting failures do not starve a new one.

import { FairQueue } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

const MAX_RETRIES = 8;
const MAX_HOLD_MS = 10_000;
/** Retries with at least this many failures are in one queue. */
const LASTING_FAILURES = 5;

export class RetryLimiter {
  readonly #clock: Clock;
  /** Each loop of a task waits at most once. */
  readonly #waiters = new FairQueue<() => void>();
  #running = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * @param failures how many consecutive attempts have failed before this one
   * @throws what `work` throws, or the signal's reason if it is aborted during the wait
   */
  async run<T>(failures: number, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    if (failures === 0) return await work();
    await this.#acquire(failures, signal);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const timer = this.#clock.setTimer(MAX_HOLD_MS, release);
    void released.then(() => this.#release());
    try {
      return await work();
    } finally {
      timer.cancel();
      release();
    }
  }

  #acquire(failures: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    this.#waiters.add(String(Math.min(failures, LASTING_FAILURES)), () => {
      if (signal.aborted) return;
      signal.removeEventListener('abort', onAbort);
      this.#running++;
      resolve();
    });
    this.#startWaiters();
    return promise;
  }

  #release(): void {
    this.#running--;
    this.#startWaiters();
  }

  #startWaiters(): void {
    while (this.#running < MAX_RETRIES && this.#waiters.size > 0) this.#waiters.next()!();
  }
}

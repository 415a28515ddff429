// Lets the loops of a task wait for each other's changes.
//
// Invariants:
// - A wait leaves no timer, listener or condition when it ends.
// - No timer for a time of the wall clock is longer than MAX_SLEEP_MS, so a jump is noticed in that time.

import { invariant } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

export const MAX_SLEEP_MS = 5000;

export class Watchers {
  readonly #checks = new Set<() => void>();

  /** Evaluates the condition of each wait again. */
  notify(): void {
    for (const check of this.#checks) check();
  }

  /** Resolves when `condition` holds, the timeout has expired, or the signal is aborted. */
  waitUntil(
    condition: () => boolean,
    signal: AbortSignal,
    timeout?: { readonly clock: Clock; readonly ms: number },
  ): Promise<void> {
    if (signal.aborted || condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer?.cancel();
        const wasWaiting = this.#checks.delete(check);
        invariant(wasWaiting, 'a timer or a listener has outlived its wait');
        signal.removeEventListener('abort', end);
        resolve();
      };
      const check = (): void => {
        if (condition()) end();
      };
      const timer = timeout?.clock.setTimer(timeout.ms, end);
      this.#checks.add(check);
      signal.addEventListener('abort', end);
    });
  }

  /**
   * Waits for a while, and returns whether the wall clock has reached a time.
   *
   * @param readTimeMs returns that time, which can change, or undefined while there is none
   */
  async waitForTime(
    clock: Clock,
    readTimeMs: () => number | undefined,
    signal: AbortSignal,
  ): Promise<boolean> {
    const isReached = (): boolean => (readTimeMs() ?? Infinity) <= clock.now();
    if (isReached()) return true;
    const timeMs = readTimeMs();
    if (timeMs === undefined) {
      await this.waitUntil(() => readTimeMs() !== undefined, signal);
    } else {
      const needsNewTimer = (): boolean => (readTimeMs() ?? Infinity) < timeMs || timeMs <= clock.now();
      await this.waitUntil(needsNewTimer, signal, {
        clock,
        ms: Math.min(timeMs - clock.now(), MAX_SLEEP_MS),
      });
    }
    return !signal.aborted && isReached();
  }
}

// Lets the loops of a task wait for each other's changes.
//
// Invariants:
// - A wait leaves no timer, listener or condition when it ends.
// - No timer for a time of the wall clock is longer than MAX_SLEEP_MS, so a jump is noticed in that time.
// - All waits for a later time share one timer, so an idle task does not run.

import { invariant } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';

export const MAX_SLEEP_MS = 5000;

const distantWaitsByClock = new WeakMap<Clock, DistantWaits>();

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
      const ms = timeMs - clock.now();
      if (ms <= MAX_SLEEP_MS) {
        await this.waitUntil(needsNewTimer, signal, { clock, ms });
      } else {
        const remove = DistantWaits.of(clock).add(timeMs, () => this.notify());
        await this.waitUntil(() => needsNewTimer() || timeMs <= clock.now() + MAX_SLEEP_MS, signal);
        remove();
      }
    }
    return !signal.aborted && isReached();
  }
}

class DistantWaits {
  readonly #clock: Clock;
  readonly #waits = new Set<{ readonly timeMs: number; readonly onNear: () => void }>();
  #timer: Timer | undefined;

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static of(clock: Clock): DistantWaits {
    const waits = distantWaitsByClock.get(clock) ?? new DistantWaits(clock);
    distantWaitsByClock.set(clock, waits);
    return waits;
  }

  /** Calls `onNear` when `timeMs` is at most MAX_SLEEP_MS away. Returns a function that removes the wait. */
  add(timeMs: number, onNear: () => void): () => void {
    const wait = { timeMs, onNear };
    if (this.#waits.size === 0) this.#scheduleCheck();
    this.#waits.add(wait);
    return () => {
      this.#waits.delete(wait);
      if (this.#waits.size === 0) this.#timer?.cancel();
    };
  }

  #scheduleCheck(): void {
    this.#timer = this.#clock.setTimer(MAX_SLEEP_MS, () => {
      this.#scheduleCheck();
      const nearMs = this.#clock.now() + MAX_SLEEP_MS;
      for (const { timeMs, onNear } of this.#waits) if (timeMs <= nearMs) onNear();
    });
  }
}

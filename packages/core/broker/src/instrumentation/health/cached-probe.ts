// Runs a probe on demand and caches its result, so that frequent health requests cannot overload a dependency
// and a hanging dependency cannot stall a health request.
//
// Invariants:
// - At most one run is in progress.
// - Nothing runs while no caller requests the result.
import type { Clock } from '@moldau/runtime';

export class CachedProbe<Result> {
  readonly #clock: Clock;
  readonly #maxAgeMs: number;
  readonly #probe: () => Promise<Result>;
  #result: Result | undefined;
  /** When the last run finished, in monotonic time. */
  #finishedMs = -Infinity;
  #isRunning = false;
  readonly #waiters = new Set<() => void>();

  /** @param probe must not reject */
  constructor(clock: Clock, maxAgeMs: number, probe: () => Promise<Result>) {
    this.#clock = clock;
    this.#maxAgeMs = maxAgeMs;
    this.#probe = probe;
  }

  /**
   * Starts a run if the result is outdated, and waits up to `maxWaitMs` for it. Resolves to the latest
   * result, which is undefined until the first run has finished.
   */
  async get(maxWaitMs: number): Promise<Result | undefined> {
    if (!this.#isRunning && this.#clock.monotonic() - this.#finishedMs >= this.#maxAgeMs) void this.#run();
    if (this.#isRunning)
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel();
          this.#waiters.delete(wake);
          resolve();
        };
        const timer = this.#clock.setTimer(maxWaitMs, wake);
        this.#waiters.add(wake);
      });
    return this.#result;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#result = await this.#probe();
    this.#finishedMs = this.#clock.monotonic();
    this.#isRunning = false;
    for (const wake of this.#waiters) wake();
  }
}

// Detects a busy loop by the callbacks within one simulated minute that no progress explains.
//
// Invariants:
// - Only the results that a workload expects are progress. Requests, commits and log appends are not, because
//   a loop can repeat them forever.
// - A result explains only callbacks that have already run. Earlier work therefore hides no later loop.

const MINUTE_MS = 60_000;
/** Several times the rate of the busiest healthy seeds that count no results. */
export const MAX_CALLBACKS_PER_MINUTE = 300_000;
/**
 * About two transactions, with the fetches of their readers. With shrunk limits, a cluster needs 220
 * callbacks for each, and 1.7 transactions for a result. The results are finite, so no value hides an endless
 * loop.
 */
export const CALLBACKS_PER_RESULT = 450;

export class BusyLoopDetector {
  readonly #countResults: () => number;
  #results = 0;
  #minute = 0;
  #unexplained = 0;

  /** @param countResults returns the number of distinct results so far. A repeated result must not count. */
  constructor(countResults: () => number = () => 0) {
    this.#countResults = countResults;
  }

  /** Counts the callbacks since the previous call. Throws if they indicate a busy loop. */
  check(nowMs: number, callbacks: number): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute !== this.#minute) this.#unexplained = 0;
    this.#minute = minute;
    const results = this.#countResults();
    const explained = (results - this.#results) * CALLBACKS_PER_RESULT;
    this.#results = results;
    this.#unexplained = Math.max(0, this.#unexplained + callbacks - explained);
    if (this.#unexplained > MAX_CALLBACKS_PER_MINUTE)
      throw new Error(
        `busy loop: more than ${MAX_CALLBACKS_PER_MINUTE} callbacks have run in one minute without progress`,
      );
  }
}

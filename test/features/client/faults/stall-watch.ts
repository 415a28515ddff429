// Measures the longest period without progress while work was pending.

export class StallWatch {
  #progress = -1;
  #sinceMs: number | undefined;
  /** The duration of the longest stall. */
  longestMs = 0;
  /** The time at which the longest stall ended. */
  endedAtMs = 0;

  /** The duration of the current stall. */
  stalledMs = 0;

  /**
   * @param progress a counter of completed work
   * @param busy whether any work is pending
   */
  sample(nowMs: number, progress: number, busy: boolean): void {
    if (!busy || progress !== this.#progress || this.#sinceMs === undefined) this.#sinceMs = nowMs;
    this.#progress = progress;
    this.stalledMs = nowMs - this.#sinceMs;
    if (this.stalledMs <= this.longestMs) return;
    this.longestMs = this.stalledMs;
    this.endedAtMs = nowMs;
  }
}

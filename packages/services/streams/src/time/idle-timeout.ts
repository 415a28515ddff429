// Ends the wait for quiet partitions for an operator with `idleTimeout`. It replaces quiet-timeout.ts there.
//
// With an `idleTimeout` of 30 s, and a watermark that a quiet partition has held at 10:00:00:
//
//   for less than 30 s                           nothing is released
//   for 30 s, while other records arrive         the time of those records is released
//   for 45 s, and no record has arrived either   that time plus 45 s is released, so the last window closes
//
// Invariant: both periods end at the latest confirmation that the quiet partitions are empty. An unreachable
// broker therefore does not count as idle.

import { NO_TIME } from '../topology/times.ts';

export class IdleTimeout {
  readonly #timeoutMs: number;
  #watermark = NO_TIME;
  #watermarkMovedAtMs: number;
  #lastRecordAtMs: number;

  /** All times that end in `Ms` are monotonic. */
  constructor(timeoutMs: number, nowMs: number) {
    this.#timeoutMs = timeoutMs;
    this.#watermarkMovedAtMs = nowMs;
    this.#lastRecordAtMs = nowMs;
  }

  noteRecord(nowMs: number): void {
    this.#lastRecordAtMs = nowMs;
  }

  /**
   * Returns the event time up to which the quiet partitions no longer count, or NO_TIME.
   *
   * @param reached the event time that the other partitions have reached
   * @param confirmedAtMs the time as of which the quiet partitions are known to be empty
   */
  advance(watermark: number, reached: number, nowMs: number, confirmedAtMs: number): number {
    if (watermark > this.#watermark) {
      this.#watermark = watermark;
      this.#watermarkMovedAtMs = nowMs;
      return NO_TIME;
    }
    const untilMs = Math.min(nowMs, confirmedAtMs);
    const heldMs = untilMs - this.#watermarkMovedAtMs;
    if (heldMs < this.#timeoutMs) return NO_TIME;
    const idleMs = Math.floor(Math.min(heldMs, untilMs - this.#lastRecordAtMs));
    const followsWallClock = idleMs >= this.#timeoutMs;
    return Math.max(reached, watermark) + (followsWallClock ? idleMs : 0);
  }
}

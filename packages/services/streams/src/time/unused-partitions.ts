// Decides which partitions of a stream no longer count for the watermark of a repartition.
//
// Invariant: a partition counts until it has looked unused for `delayMs`. A producer that loads a file sends
// one partition after the other, and the first one must not close the windows of the rest.

import { NO_TIME } from '../topology/times.ts';

/** Without this limit, all windows of a backlog would stay open for a partition that is no longer written. */
const UNUSED_AFTER_MS = 24 * 3_600_000;

/** A partition without lag. */
interface QuietPartition {
  readonly name: string;
  /** The highest timestamp of the partition, or NO_TIME. */
  readonly highest: number;
  readonly highestOfTopic: number;
}

export class UnusedPartitions {
  readonly #delayMs: number;
  /** The monotonic time since which a partition has looked unused with this highest timestamp, by name. */
  readonly #candidates = new Map<string, { readonly highest: number; readonly sinceMs: number }>();

  constructor(delayMs: number) {
    this.#delayMs = delayMs;
  }

  /** Notes the state of a partition at the monotonic time `nowMs`, and returns whether it is unused. */
  observe({ name, highest, highestOfTopic }: QuietPartition, nowMs: number): boolean {
    if (highestOfTopic === NO_TIME || highest > Math.max(NO_TIME, highestOfTopic - UNUSED_AFTER_MS))
      return false;
    let candidate = this.#candidates.get(name);
    if (candidate?.highest !== highest) {
      candidate = { highest, sinceMs: nowMs };
      this.#candidates.set(name, candidate);
    }
    return nowMs >= candidate.sinceMs + this.#delayMs;
  }
}

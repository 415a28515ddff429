// Tracks a partition's appends that are not yet durable, and the duplicates and other callers that wait for
// them.
//
// Invariants:
// - Each entry completes exactly once. Appends complete in offset order.
// - No entry succeeds before all of its records are durable.
import type { LogError } from '../log/partition-log.ts';
import { fromLogError, type AppendResult } from './append-outcome.ts';

export interface PendingAppend {
  readonly lastOffset: number;
  /** The result to report once it is durable. */
  readonly outcome: AppendResult;
  readonly done: (outcome: AppendResult) => void;
}

/** Completed entries are removed from the front of the array once there are this many. */
const TRIM_THRESHOLD = 1024;

export class PendingAppends {
  /** Oldest first. Entries before `#start` have completed. */
  #appends: PendingAppend[] = [];
  #start = 0;
  /** Duplicates whose original is not yet durable, in any order. */
  #duplicates: PendingAppend[] = [];

  add(append: PendingAppend): void {
    this.#appends.push(append);
  }

  addDuplicate(duplicate: PendingAppend): void {
    this.#duplicates.push(duplicate);
  }

  /** Completes the entries before `endOffset`, which is now durable. */
  onDurable(endOffset: number): void {
    while (this.#start < this.#appends.length) {
      const next = this.#appends[this.#start] as PendingAppend;
      if (next.lastOffset >= endOffset) break;
      this.#start += 1;
      next.done(next.outcome);
    }
    this.#trim();
    if (this.#duplicates.length === 0) return;
    const completed = this.#duplicates.filter((pending) => pending.lastOffset < endOffset);
    this.#duplicates = this.#duplicates.filter((pending) => pending.lastOffset >= endOffset);
    for (const pending of completed) pending.done(pending.outcome);
  }

  /** Fails the entries from `endOffset` on, which the log has discarded. */
  onDiscarded(endOffset: number, error: LogError): void {
    const lost = [...this.#appends.slice(this.#start), ...this.#duplicates];
    this.#appends = [];
    this.#start = 0;
    this.#duplicates = [];
    for (const pending of lost) {
      if (pending.lastOffset < endOffset) pending.done(pending.outcome);
      else pending.done(fromLogError(error));
    }
  }

  #trim(): void {
    if (this.#start === this.#appends.length) {
      this.#appends.length = 0;
      this.#start = 0;
    } else if (this.#start > TRIM_THRESHOLD) {
      this.#appends = this.#appends.slice(this.#start);
      this.#start = 0;
    }
  }
}

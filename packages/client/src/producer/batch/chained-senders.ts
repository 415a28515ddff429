// The `send()` promises of one batch. Each is derived from a single batch promise with a shared handler.
//
//   settled ──then(nextResult)──> promise of record 0
//           ──then(nextResult)──> promise of record 1
//           ...                   handlers run in attachment order, so `nextResult` only has to count
//
// A promise with its own resolve and reject functions costs three more long-lived objects, which doubles the
// GC work with thousands of records in flight. For the same reason, consecutive records with the same
// timestamp are stored as one run.
//
// Invariants: `settle()` is called once. All promises then settle in record order.

import type { StoredRecord } from '../../record.ts';

/** Returns a record's result, or throws its error. */
export type RecordOutcome = (index: number, timestamp: number) => StoredRecord | Promise<StoredRecord>;

/** Consecutive records with the same timestamp. */
interface PromiseRun {
  /** Index of the first record in the batch. */
  readonly index: number;
  readonly timestamp: number;
  count: number;
}

export class RecordPromises {
  readonly #runs: PromiseRun[] = [];
  #settle: () => void = () => {};
  readonly #settled = new Promise<void>((resolve) => (this.#settle = resolve));
  /** The run being resolved. `#resolvedInRun` counts its resolved records. */
  #run = 0;
  #resolvedInRun = 0;
  #outcome: RecordOutcome | undefined;

  readonly #nextResult = (): StoredRecord | Promise<StoredRecord> => {
    let run = this.#runs[this.#run]!;
    if (this.#resolvedInRun === run.count) {
      run = this.#runs[++this.#run]!;
      this.#resolvedInRun = 0;
    }
    return this.#outcome!(run.index + this.#resolvedInRun++, run.timestamp);
  };

  /** Returns the promise for the record at `index`. */
  add(index: number, timestamp: number): Promise<StoredRecord> {
    const runs = this.#runs;
    const last = runs.length === 0 ? undefined : runs[runs.length - 1]!;
    if (last !== undefined && last.timestamp === timestamp && last.index + last.count === index) last.count++;
    else runs.push({ index, timestamp, count: 1 });
    return this.#settled.then(this.#nextResult);
  }

  /** Settles all promises asynchronously. */
  settle(outcome: RecordOutcome): void {
    this.#outcome = outcome;
    this.#settle();
  }

  /** Calls `callback` after all promises have settled. */
  afterSettled(callback: () => void): void {
    void this.#settled.then(callback);
  }

  /** Calls `callback` for each promise of the records `[first, first + count)`. */
  forEachInRange(first: number, count: number, callback: (index: number, timestamp: number) => void): void {
    for (const run of this.#runs) {
      const from = Math.max(run.index, first);
      const until = Math.min(run.index + run.count, first + count);
      for (let index = from; index < until; index++) callback(index, run.timestamp);
    }
  }
}

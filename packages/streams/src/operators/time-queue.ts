// The entries of a store under one prefix, in the order of a time: windows, timers and expiries.
//
//   PREFIX TIME ID --> entry
//
// Invariants:
// - No entry sorts before `#from`, so the check for due entries usually needs no scan.
// - One call of `drain()` visits a bounded number of entries.

import { AFTER_ALL, decodeTime, type Encoded, encodeTime, TIME_LENGTH } from '../state/encoding.ts';
import type { Entry } from '../state/state-database.ts';
import type { Store } from '../state/store.ts';
import type { TaskContext } from '../topology/node.ts';

/** The number of results that an operator emits by itself before the task gets control back. */
export const RESULTS_PER_STEP = 256;

export class TimeQueue {
  readonly #context: TaskContext;
  readonly #store: Store;
  readonly #prefix: string;
  #from = '';
  /** A lower bound of all times. */
  #earliest = 0;
  #undoCount = -1;
  /** The lowest key that was put during the current visit. */
  #lowestPut: string | undefined;

  /** @param prefix one character */
  constructor(context: TaskContext, store: Store, prefix: string) {
    this.#context = context;
    this.#store = store;
    this.#prefix = prefix;
  }

  /** A lower bound of all times, or Infinity if the queue is known to be empty. */
  get earliest(): number {
    if (this.#undoCount !== this.#context.undoCount) {
      this.#undoCount = this.#context.undoCount;
      this.#from = this.#prefix;
      this.#earliest = 0;
    }
    return this.#earliest;
  }

  keyOf(time: number, id: string): string {
    return this.#prefix + encodeTime(time) + id;
  }

  /** Sets the entry of a key from `keyOf(time, id)`. */
  put(key: string, time: number, value: Encoded, timestamp: number): void {
    this.#context.put(this.#store, key, value, timestamp);
    if (this.#lowestPut !== undefined && key < this.#lowestPut) this.#lowestPut = key;
    if (time > this.earliest || key >= this.#from) return;
    this.#from = key;
    this.#earliest = time;
  }

  add(time: number, id: string, value: Encoded = 0, timestamp = 0): void {
    this.put(this.keyOf(time, id), time, value, timestamp);
  }

  delete(time: number, id: string): void {
    this.#context.delete(this.#store, this.keyOf(time, id));
  }

  /**
   * Removes the entries up to and including the time `upTo`, and calls `visit` for each. `visit` may add and
   * delete entries. Returns false, and requests a resume, if some remain.
   */
  drain(upTo: number, visit?: (time: number, id: string, entry: Entry) => void): boolean {
    for (let budget = RESULTS_PER_STEP; this.earliest <= upTo;) {
      if (budget === 0 || this.#context.isStepFull) {
        this.#context.requestResume();
        return false;
      }
      // Most calls find only a few due entries.
      const limit = budget === RESULTS_PER_STEP ? 4 : Math.min(64, budget);
      const rows = this.#store.scan(this.#from, this.#prefix + AFTER_ALL, limit);
      if (rows.length === 0) [this.#from, this.#earliest] = [this.#prefix + AFTER_ALL, Infinity];
      this.#lowestPut = AFTER_ALL;
      for (const [key] of rows) {
        // A visit has added an entry that comes first, so the rows are out of date.
        if (this.#lowestPut < key || this.#context.isStepFull) break;
        const time = decodeTime(key, 1);
        this.#from = key;
        this.#earliest = time;
        if (time > upTo) break;
        budget--;
        const entry = this.#store.get(key);
        if (entry === undefined) continue;
        this.#context.delete(this.#store, key);
        visit?.(time, key.slice(1 + TIME_LENGTH), entry);
      }
      this.#lowestPut = undefined;
    }
    return true;
  }
}

// The entries of a store under one prefix, in the order of a time: windows, timers and expiries.
//
//   PREFIX TIME ID --> entry
//
// Invariants:
// - No entry sorts before `#from`, so the check for due entries usually needs no scan.
// - `#ahead` has the key of every entry up to its last key. It can also have keys that were deleted since.
// - One call of `drain()` visits a bounded number of entries.

import { InternalLimit } from '@moldau/primitives';
import type { Entry } from '@moldau/store-format/changelog';
import { AFTER_ALL, decodeTime, type Encoded, encodeTime, TIME_LENGTH } from '@moldau/store-format/encoding';
import { lowerBound } from '../state/sorted-keys.ts';
import type { Store } from '../state/store.ts';
import type { TaskContext } from '../topology/node.ts';

/** The number of results that an operator emits by itself before the task gets control back. */
export const RESULTS_PER_STEP = new InternalLimit('streams.results-per-step', 256);
/** Most calls of `drain()` find only one due entry, and a scan for each call would dominate their cost. */
const KEYS_AHEAD = new InternalLimit('streams.keys-ahead', 128);

export class TimeQueue {
  readonly #context: TaskContext;
  readonly #store: Store;
  readonly #prefix: string;
  #from = '';
  /** A lower bound of all times. */
  #earliest = 0;
  #undoCount = -1;
  /** The first keys of the queue, in order. */
  #ahead: string[] = [];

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
      this.#ahead = [];
    }
    return this.#earliest;
  }

  keyOf(time: number, id: string): string {
    return this.#prefix + encodeTime(time) + id;
  }

  /** Sets the entry of a key from `keyOf(time, id)`. */
  put(key: string, time: number, value: Encoded, timestamp: number): void {
    this.#context.put(this.#store, key, value, timestamp);
    if (this.#ahead.length > 0 && key < this.#ahead.at(-1)!) this.#insertAhead(key);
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
    if (this.earliest === 0) this.findEarliest();
    for (let budget = RESULTS_PER_STEP.value; this.earliest <= upTo;) {
      if (budget === 0 || this.#context.isStepFull) {
        this.#context.requestResume();
        return false;
      }
      const key = this.#peek();
      const time = this.#earliest;
      if (key === undefined || time > upTo) break;
      this.#ahead.shift();
      const entry = this.#store.get(key);
      if (entry === undefined) continue;
      budget--;
      this.#context.delete(this.#store, key);
      visit?.(time, key.slice(1 + TIME_LENGTH), entry);
    }
    return true;
  }

  /** Makes `earliest` exact, so that a deleted entry does not hold a watermark back. */
  findEarliest(): void {
    while (this.earliest < Infinity) {
      const key = this.#peek();
      if (key === undefined || this.#store.get(key) !== undefined) return;
      this.#ahead.shift();
    }
  }

  /** Moves the lower bounds to the first key of `#ahead`, and returns that key. */
  #peek(): string | undefined {
    if (this.#ahead.length === 0)
      this.#ahead = this.#store.prefetch(this.#from, this.#prefix + AFTER_ALL, KEYS_AHEAD.value);
    const key = this.#ahead[0];
    this.#from = key ?? this.#prefix + AFTER_ALL;
    this.#earliest = key === undefined ? Infinity : decodeTime(key, 1);
    return key;
  }

  #insertAhead(key: string): void {
    const at = lowerBound(this.#ahead, key);
    if (this.#ahead[at] === key) return;
    this.#ahead.splice(at, 0, key);
    if (this.#ahead.length > KEYS_AHEAD.value) this.#ahead.pop();
  }
}

// Remembers which records one pipeline has delivered, so that it skips the redriven copy of an accepted one.
//
// Invariants:
// - A record counts as accepted until it is rejected. A later rejection writes a new dead letter.
// - Memory is bounded. A forgotten record is `unknown`, and never `accepted`.

export type DeliveryState = 'accepted' | 'rejected' | 'unknown';

const MAX_ENTRIES = 10_000;

export class DeliveryLog {
  /** The offset from which the pipeline delivers. */
  readonly start: number;
  #knownFrom: number;
  readonly #rejected = new Set<number>();
  /** The offset of the last delivered copy, by that of its original. */
  readonly #copies = new Map<number, number>();

  constructor(start: number) {
    this.start = start;
    this.#knownFrom = start;
  }

  addRejection(offset: number): void {
    this.#rejected.add(offset);
    this.#forgetIfFull();
  }

  /** Returns the state of the original before this copy. Unless it is `accepted`, deliver the copy. */
  addCopy(offset: number, originalOffset: number): DeliveryState {
    const lastCopy = this.#copies.get(originalOffset) ?? offset;
    // A retry adds the same copy again.
    const state = this.#stateOf(lastCopy < offset ? lastCopy : originalOffset);
    if (state !== 'accepted') this.#copies.set(originalOffset, offset);
    this.#forgetIfFull();
    return state;
  }

  #stateOf(offset: number): DeliveryState {
    if (offset < this.#knownFrom) return 'unknown';
    return this.#rejected.has(offset) ? 'rejected' : 'accepted';
  }

  #forgetIfFull(): void {
    if (this.#rejected.size + this.#copies.size <= MAX_ENTRIES) return;
    for (const offset of this.#rejected) this.#knownFrom = Math.max(this.#knownFrom, offset + 1);
    this.#rejected.clear();
    this.#copies.clear();
  }
}

// Computes a partition's committable offset when records finish out of order. It is the first unfinished
// offset.
//
//   polled     5   6   7   9   10 (and markers up to 12)
//   finished   x   x       x   x          next = 7, so 9 and 10 are reprocessed after a crash
//
// Invariants: `next` never decreases and never passes an unfinished record.

/** A polled record that is not yet part of the completed prefix. */
export interface PendingOffset {
  readonly offset: number;
  /** The offset after this record, including any markers and compacted offsets that follow it. */
  next: number;
  finished: boolean;
}

export class CompletedPrefix<E extends PendingOffset> {
  /** Entries in offset order. Those before `#head` have been removed. */
  #entries: (E | undefined)[] = [];
  #head = 0;
  #next: number | undefined;

  /** The committable offset, or undefined if nothing has finished yet. */
  get next(): number | undefined {
    return this.#next;
  }

  /** Number of records after the prefix: running, queued or finished out of order. */
  get size(): number {
    return this.#entries.length - this.#head;
  }

  add(entry: E): void {
    this.#entries.push(entry);
  }

  /**
   * Records that only markers and compacted offsets follow, up to `nextOffset`. Returns whether `next`
   * advanced.
   */
  skipTo(nextOffset: number): boolean {
    const last = this.#entries.at(-1);
    if (this.size > 0 && last !== undefined) {
      last.next = Math.max(last.next, nextOffset);
      return false;
    }
    if (this.#next !== undefined && nextOffset <= this.#next) return false;
    this.#next = nextOffset;
    return true;
  }

  /**
   * Marks an entry as finished and calls `onPassed` for each entry that joins the prefix. Returns whether
   * `next` advanced.
   */
  finish(entry: E, onPassed: (entry: E) => void): boolean {
    entry.finished = true;
    const before = this.#head;
    for (;;) {
      const first = this.#entries[this.#head];
      if (first === undefined || !first.finished) break;
      this.#next = first.next;
      this.#entries[this.#head++] = undefined;
      onPassed(first);
    }
    if (this.#head === before) return false;
    this.#compact();
    return true;
  }

  /** Drops removed slots once they are the majority, for amortized constant time. */
  #compact(): void {
    if (this.#head < 64 || this.#head * 2 < this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#head);
    this.#head = 0;
  }
}

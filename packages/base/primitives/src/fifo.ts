// A FIFO queue with amortized O(1) shift. Array.prototype.shift is O(n) on long arrays.
//
// Invariants: the slots before `#head` are cleared, so a removed item can be garbage collected.

/** The array is compacted once at least this many slots, and at least half of all slots, are unused. */
const MIN_UNUSED_SLOTS = 64;

export class Fifo<T> {
  #items: (T | undefined)[] = [];
  #head = 0;

  get length(): number {
    return this.#items.length - this.#head;
  }

  first(): T | undefined {
    return this.#items[this.#head];
  }

  last(): T | undefined {
    return this.#items.at(-1);
  }

  push(item: T): void {
    // The first push would reserve 17 slots, and a process can have a rarely used queue for each partition.
    if (this.#items.length === 0) this.#items = [item];
    else this.#items.push(item);
  }

  shift(): T | undefined {
    if (this.#head === this.#items.length) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head++] = undefined;
    if (this.#head >= MIN_UNUSED_SLOTS && this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Removes and returns the first `max` items, or all items. */
  drain(max = Infinity): T[] {
    const items = this.toArray(max);
    for (let count = items.length; count > 0; count--) this.shift();
    return items;
  }

  /** Returns a copy of the first `max` items, or of all items. */
  toArray(max = Infinity): T[] {
    return this.#items.slice(this.#head, this.#head + max) as T[];
  }
}

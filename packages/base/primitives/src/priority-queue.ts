// A binary min-heap, and a keyed priority queue that is built on it. Each key in the queue has one priority.
// Invariants: the same sequence of calls always yields the same order, also among equal items.

interface Entry<Key> {
  readonly key: Key;
  readonly priority: number;
}

const isLower = (left: Entry<unknown>, right: Entry<unknown>): boolean => left.priority < right.priority;

/**
 * Finds the key with the lowest priority value, such as the earliest deadline or the smallest load.
 *
 * Changing a priority costs O(log n) and leaves a stale entry, which is skipped when it reaches the top. The
 * heap is rebuilt when stale entries outnumber live ones.
 */
export class PriorityQueue<Key> {
  readonly #priorities = new Map<Key, number>();
  #heap = new MinHeap<Entry<Key>>(isLower);

  get(key: Key): number | undefined {
    return this.#priorities.get(key);
  }

  set(key: Key, priority: number): void {
    if (this.#priorities.get(key) === priority) return;
    this.#priorities.set(key, priority);
    if (this.#heap.items.length > 2 * this.#priorities.size + 16) this.#rebuild();
    else this.#heap.push({ key, priority });
  }

  delete(key: Key): void {
    this.#priorities.delete(key);
  }

  /** Returns the lowest priority value and its key. */
  peek(): Entry<Key> | undefined {
    for (;;) {
      const top = this.#heap.items[0];
      if (top === undefined || this.#priorities.get(top.key) === top.priority) return top;
      this.#heap.pop();
    }
  }

  #rebuild(): void {
    const entries = [...this.#priorities].map(([key, priority]) => ({ key, priority }));
    entries.sort((left, right) => left.priority - right.priority);
    this.#heap = new MinHeap<Entry<Key>>(isLower, entries);
  }
}

export class MinHeap<T> {
  readonly #isBefore: (left: T, right: T) => boolean;
  readonly #items: T[];

  /** @param sorted the initial items, in ascending order. The heap takes ownership of the array. */
  constructor(isBefore: (left: T, right: T) => boolean, sorted: T[] = []) {
    this.#isBefore = isBefore;
    this.#items = sorted;
  }

  /** All items. The first is the smallest, and the others are in no particular order. */
  get items(): readonly T[] {
    return this.#items;
  }

  push(item: T): void {
    const items = this.#items;
    let index = items.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!this.#isBefore(item, items[parent]!)) break;
      items[index] = items[parent]!;
      index = parent;
    }
    items[index] = item;
  }

  /** Removes the smallest item. */
  pop(): void {
    const items = this.#items;
    const last = items.pop()!;
    if (items.length === 0) return;
    let index = 0;
    for (let child = 1; child < items.length; child = 2 * index + 1) {
      if (child + 1 < items.length && this.#isBefore(items[child + 1]!, items[child]!)) child++;
      if (!this.#isBefore(items[child]!, last)) break;
      items[index] = items[child]!;
      index = child;
    }
    items[index] = last;
  }
}

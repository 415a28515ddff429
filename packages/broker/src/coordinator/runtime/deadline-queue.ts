// A priority queue with one deadline per key.
//
// It is a binary heap with lazy deletion. Moving a deadline costs O(log n) and leaves a stale entry, which is
// skipped when it reaches the top. The heap is rebuilt when stale entries outnumber live ones.

interface Entry<Key> {
  readonly key: Key;
  readonly atMs: number;
}

export class DeadlineQueue<Key> {
  readonly #deadlines = new Map<Key, number>();
  #heap: Entry<Key>[] = [];

  get(key: Key): number | undefined {
    return this.#deadlines.get(key);
  }

  set(key: Key, atMs: number): void {
    if (this.#deadlines.get(key) === atMs) return;
    this.#deadlines.set(key, atMs);
    if (this.#heap.length > 2 * this.#deadlines.size + 16) this.#rebuild();
    else this.#push({ key, atMs });
  }

  delete(key: Key): void {
    this.#deadlines.delete(key);
  }

  /** The earliest deadline and its key. */
  earliest(): Readonly<Entry<Key>> | undefined {
    for (;;) {
      const top = this.#heap[0];
      if (top === undefined || this.#deadlines.get(top.key) === top.atMs) return top;
      this.#pop();
    }
  }

  #rebuild(): void {
    // A sorted array is a valid heap.
    this.#heap = [...this.#deadlines]
      .map(([key, atMs]) => ({ key, atMs }))
      .sort((left, right) => left.atMs - right.atMs);
  }

  #push(entry: Entry<Key>): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(entry);
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = heap[parentIndex] as Entry<Key>;
      if (parent.atMs <= entry.atMs) break;
      heap[index] = parent;
      index = parentIndex;
    }
    heap[index] = entry;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let index = 0;
    for (;;) {
      let childIndex = 2 * index + 1;
      if (childIndex >= heap.length) break;
      if (
        childIndex + 1 < heap.length &&
        (heap[childIndex + 1] as Entry<Key>).atMs < (heap[childIndex] as Entry<Key>).atMs
      )
        childIndex++;
      const child = heap[childIndex] as Entry<Key>;
      if (child.atMs >= last.atMs) break;
      heap[index] = child;
      index = childIndex;
    }
    heap[index] = last;
  }
}

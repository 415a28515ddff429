// A queue that serves owners round-robin, and each owner's items in FIFO order. An owner with many items
// delays only itself.
//
//   A: 1 2 3 4       next: A1, B1, C1, A2, B2, A3, A4
//   B: 1 2
//   C: 1

interface OwnerQueue<Item> {
  readonly items: Item[];
  /** Index of the first queued item. Avoids shift(), which is O(n) on long arrays. */
  head: number;
}

export class FairQueue<Item> {
  /** In round-robin order: the first owner is served next. */
  readonly #queues = new Map<object | string, OwnerQueue<Item>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns the number of items that the owner has queued. */
  countFor(owner: object | string): number {
    const queue = this.#queues.get(owner);
    return queue === undefined ? 0 : queue.items.length - queue.head;
  }

  add(owner: object | string, item: Item): void {
    const queue = this.#queues.get(owner);
    if (queue === undefined) this.#queues.set(owner, { items: [item], head: 0 });
    else queue.items.push(item);
    this.#size += 1;
  }

  /** Removes and returns the next item, and moves its owner to the back. */
  next(): Item | undefined {
    for (const [owner, queue] of this.#queues) {
      const item = queue.items[queue.head] as Item;
      queue.head += 1;
      this.#size -= 1;
      this.#queues.delete(owner);
      if (queue.head === queue.items.length) return item;
      if (queue.head * 2 > queue.items.length) {
        queue.items.splice(0, queue.head);
        queue.head = 0;
      }
      this.#queues.set(owner, queue);
      return item;
    }
    return undefined;
  }
}

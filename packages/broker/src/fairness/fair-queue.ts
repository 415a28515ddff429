// A queue that serves owners round-robin, and each owner's items in FIFO order. An owner with many items
// delays only itself.
//
//   A: 1 2 3 4       next: A1, B1, C1, A2, B2, A3, A4
//   B: 1 2
//   C: 1

interface Lane<Item> {
  readonly items: Item[];
  /** Index of the first queued item. Avoids shift(), which is O(n) on long arrays. */
  first: number;
}

export class FairQueue<Item> {
  /** In round-robin order: the first owner is served next. */
  readonly #lanes = new Map<object | string, Lane<Item>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns the number of items that the owner has queued. */
  of(owner: object | string): number {
    const lane = this.#lanes.get(owner);
    return lane === undefined ? 0 : lane.items.length - lane.first;
  }

  add(owner: object | string, item: Item): void {
    const lane = this.#lanes.get(owner);
    if (lane === undefined) this.#lanes.set(owner, { items: [item], first: 0 });
    else lane.items.push(item);
    this.#size += 1;
  }

  /** Removes and returns the next item, and moves its owner to the back. */
  next(): Item | undefined {
    for (const [owner, lane] of this.#lanes) {
      const item = lane.items[lane.first] as Item;
      lane.first += 1;
      this.#size -= 1;
      this.#lanes.delete(owner);
      if (lane.first === lane.items.length) return item;
      if (lane.first * 2 > lane.items.length) {
        lane.items.splice(0, lane.first);
        lane.first = 0;
      }
      this.#lanes.set(owner, lane);
      return item;
    }
    return undefined;
  }
}

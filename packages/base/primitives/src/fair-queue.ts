// A queue that serves owners round-robin, and each owner's items in FIFO order. An owner with many items
// delays only itself.
//
//   A: 1 2 3 4       next: A1, B1, C1, A2, B2, A3, A4
//   B: 1 2
//   C: 1
import { Fifo } from './fifo.ts';

export class FairQueue<Item> {
  /** One queue per owner, in round-robin order. The first owner is served next. */
  readonly #queues = new Map<object | string, Fifo<Item>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns the number of items that the owner has queued. */
  countFor(owner: object | string): number {
    return this.#queues.get(owner)?.length ?? 0;
  }

  add(owner: object | string, item: Item): void {
    const queue = this.#queues.get(owner) ?? new Fifo<Item>();
    this.#queues.set(owner, queue);
    queue.push(item);
    this.#size += 1;
  }

  /** Removes and returns the next item, and moves its owner to the back. */
  next(): Item | undefined {
    for (const [owner, queue] of this.#queues) {
      const item = queue.shift();
      this.#size -= 1;
      this.#queues.delete(owner);
      if (queue.length > 0) this.#queues.set(owner, queue);
      return item;
    }
    return undefined;
  }
}

// Limits how far a task writes ahead of the readers of a link, which keep those records in memory.
//
// Invariant: the window of the task with the lowest order time empties, so the tasks cannot all be paused.

import { Fifo, invariant } from '@moldau/primitives';

/** The window opens in this many steps. */
const PORTIONS = 32;

export class SendWindow {
  readonly #maxBytes: number;
  /** `order` is that of the last record of a portion. */
  readonly #portions = new Fifo<{ order: number; bytes: number }>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get isFull(): boolean {
    return this.#bytes >= this.#maxBytes;
  }

  get needsAcknowledgment(): boolean {
    return this.#bytes >= this.#maxBytes / 4;
  }

  add(order: number, bytes: number): void {
    this.#bytes += bytes;
    const last = this.#portions.length === 0 ? undefined : this.#portions.last();
    invariant(order >= (last?.order ?? order), 'the order time of a writer has decreased');
    if (last === undefined || last.bytes >= this.#maxBytes / PORTIONS) {
      this.#portions.push({ order, bytes });
      return;
    }
    last.order = order;
    last.bytes += bytes;
  }

  /** Notes that the readers have reached an order time. */
  acknowledge(order: number): void {
    while (this.#portions.length > 0 && this.#portions.first()!.order <= order)
      this.#bytes -= this.#portions.shift()!.bytes;
  }
}

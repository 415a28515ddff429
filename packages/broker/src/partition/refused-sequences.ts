// Remembers the first sequence of an unknown producer whose batch was rejected or discarded, for example on a
// full disk.
//
// An unknown producer may start at any sequence. Without this, a later in-flight batch could be appended
// before the retry of the first, which would then be lost.
//
// Invariant: memory is bounded. After an eviction, the producer is treated like any unknown producer.
import { PendingProducerLimit } from './noted-producers.ts';

interface RejectedSequence {
  readonly epoch: number;
  readonly sequence: number;
}

export class RejectedSequences {
  readonly #byProducer = new Map<number, RejectedSequence>();
  readonly #limit: PendingProducerLimit;

  /** @param limit the entry limit shared by all partitions */
  constructor(limit = new PendingProducerLimit(Infinity)) {
    this.#limit = limit;
  }

  /** Records a rejected sequence. Only the lowest sequence of the newest epoch is retained. */
  record(producerId: number, epoch: number, sequence: number): void {
    const existing = this.#byProducer.get(producerId);
    if (existing !== undefined && (existing.epoch > epoch || (existing.epoch === epoch && existing.sequence <= sequence)))
      return;
    const before = this.#byProducer.size;
    if (existing === undefined && this.#limit.isFull(before)) {
      const [oldest] = this.#byProducer.keys();
      this.#byProducer.delete(oldest as number);
    }
    this.#byProducer.set(producerId, { epoch, sequence });
    this.#limit.onResize(before, this.#byProducer.size);
  }

  /** Returns the sequence that must be appended first, or undefined if any is allowed. */
  lowest(producerId: number, epoch: number): number | undefined {
    const existing = this.#byProducer.get(producerId);
    return existing?.epoch === epoch ? existing.sequence : undefined;
  }

  remove(producerId: number): void {
    const before = this.#byProducer.size;
    if (before > 0 && this.#byProducer.delete(producerId)) this.#limit.onResize(before, before - 1);
  }

  clear(): void {
    this.#limit.onResize(this.#byProducer.size, 0);
    this.#byProducer.clear();
  }
}

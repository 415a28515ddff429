// Remembers the first sequence of an unknown producer whose batch was rejected or discarded, for example on a
// full disk.
//
// An unknown producer may start at any sequence. Without this, a later in-flight batch could be appended
// before the retry of the first, which would then be lost.
//
// Invariant: memory is bounded. After an eviction, the producer is treated like any unknown producer.
import { NotedProducers } from './noted-producers.ts';

interface RefusedSequence {
  readonly epoch: number;
  readonly sequence: number;
}

export class RefusedSequences {
  readonly #byProducer = new Map<number, RefusedSequence>();
  readonly #noted: NotedProducers;

  /** @param limit the entry limit shared by all partitions */
  constructor(noted = new NotedProducers(Infinity)) {
    this.#noted = noted;
  }

  /** Records a rejected sequence. Only the lowest sequence of the newest epoch is retained. */
  note(producerId: number, epoch: number, sequence: number): void {
    const known = this.#byProducer.get(producerId);
    if (known !== undefined && (known.epoch > epoch || (known.epoch === epoch && known.sequence <= sequence)))
      return;
    const before = this.#byProducer.size;
    if (known === undefined && this.#noted.isFull(before)) {
      const [oldest] = this.#byProducer.keys();
      this.#byProducer.delete(oldest as number);
    }
    this.#byProducer.set(producerId, { epoch, sequence });
    this.#noted.changed(before, this.#byProducer.size);
  }

  /** Returns the sequence that must be appended first, or undefined if any is allowed. */
  lowest(producerId: number, epoch: number): number | undefined {
    const known = this.#byProducer.get(producerId);
    return known?.epoch === epoch ? known.sequence : undefined;
  }

  forget(producerId: number): void {
    const before = this.#byProducer.size;
    if (before > 0 && this.#byProducer.delete(producerId)) this.#noted.changed(before, before - 1);
  }

  clear(): void {
    this.#noted.changed(this.#byProducer.size, 0);
    this.#byProducer.clear();
  }
}

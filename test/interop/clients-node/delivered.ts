// Tracks the next offset of each assigned partition, so that the member can commit when it leaves.
import type { ReceivedRecord } from '../client.ts';
import { emitEvent } from './agent-loop.ts';

export class DeliveredOffsets {
  readonly #topic: string;
  readonly #next = new Map<number, number>();
  #assigned = new Set<number>();

  constructor(topic: string) {
    this.#topic = topic;
  }

  /** Sets the current assignment and drops the offsets of revoked partitions. */
  assign(partitions: readonly number[]): readonly number[] {
    this.#assigned = new Set(partitions);
    for (const partition of this.#next.keys())
      if (!this.#assigned.has(partition)) this.#next.delete(partition);
    return partitions;
  }

  deliver(record: ReceivedRecord): void {
    emitEvent({ event: 'record', ...record });
    this.#next.set(record.partition, record.offset + 1);
  }

  next(): { topic: string; partition: number; offset: number }[] {
    return Array.from(this.#next, ([partition, offset]) => ({ topic: this.#topic, partition, offset }));
  }
}

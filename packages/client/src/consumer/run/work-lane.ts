// A queue of records that must be processed in order: those of one partition or one key. With order `none`, a
// partition's queue does not wait for its running records.

import type { PartitionWork } from './partition-work.ts';
import type { WorkEntry } from './work.ts';

export class WorkLane<R> {
  readonly partition: PartitionWork<R>;
  /** The record key, or empty if the partition has a single queue. */
  readonly id: string;
  /** Whether a task from this queue is running or awaiting a retry, which blocks the next one. */
  busy = false;
  /** Whether the queue is in the scheduler's ready set. */
  queued = false;
  #entries: WorkEntry<R>[] = [];
  #head = 0;

  constructor(partition: PartitionWork<R>, id: string) {
    this.partition = partition;
    this.id = id;
  }

  get waiting(): number {
    return this.#entries.length - this.#head;
  }

  push(entry: WorkEntry<R>): void {
    this.#entries.push(entry);
  }

  /** Removes and returns up to `max` records. */
  shift(max: number): WorkEntry<R>[] {
    const taken = this.#entries.slice(this.#head, this.#head + max);
    this.#head += taken.length;
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= 64 && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
    return taken;
  }

  clear(): void {
    this.#entries = [];
    this.#head = 0;
  }
}

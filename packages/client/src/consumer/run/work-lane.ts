// A queue of records that must be processed in order: those of one partition or one key. With order `none`, a
// partition's queue does not wait for its running records.

import type { PartitionTasks } from './partition-work.ts';
import type { TaskEntry } from './work.ts';

export class OrderedQueue<R> {
  readonly partition: PartitionTasks<R>;
  /** The record key, or empty if the partition has a single queue. */
  readonly id: string;
  /** Whether a task from this queue is running or awaiting a retry, which blocks the next one. */
  busy = false;
  /** Whether the queue is in the scheduler's ready set. */
  ready = false;
  #entries: TaskEntry<R>[] = [];
  #head = 0;

  constructor(partition: PartitionTasks<R>, id: string) {
    this.partition = partition;
    this.id = id;
  }

  get size(): number {
    return this.#entries.length - this.#head;
  }

  push(entry: TaskEntry<R>): void {
    this.#entries.push(entry);
  }

  /** Removes and returns up to `max` records. */
  shift(max: number): TaskEntry<R>[] {
    const removed = this.#entries.slice(this.#head, this.#head + max);
    this.#head += removed.length;
    if (this.#head === this.#entries.length) {
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= 64 && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
    return removed;
  }

  clear(): void {
    this.#entries = [];
    this.#head = 0;
  }
}

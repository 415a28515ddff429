// The scheduler's state of one partition.

import type { OwnedPartition } from '../record-source.ts';
import { CompletedPrefix } from './completed-prefix.ts';
import { OrderedQueue } from './work-lane.ts';
import type { Task, TaskEntry } from './work.ts';

export class PartitionTasks<R> {
  readonly partition: OwnedPartition;
  readonly prefix = new CompletedPrefix<TaskEntry<R>>();
  /** The queues by record key. Without key ordering there is one, under ''. */
  readonly queues = new Map<string, OrderedQueue<R>>();
  /** Tasks that have started and not ended. */
  readonly tasks = new Set<Task<R>>();
  /** Whether the partition is being revoked. No new task starts. */
  revoking = false;
  /**
   * Whether the position has changed. Running tasks keep their slot and queue, but their results are ignored.
   */
  moved = false;
  held = false;
  /** Whether the prefix has advanced since the last `done` effect. */
  dirty = false;

  constructor(partition: OwnedPartition) {
    this.partition = partition;
  }

  /** Returns the queue with this id, creating it if necessary. */
  queue(id: string): OrderedQueue<R> {
    const existing = this.queues.get(id);
    if (existing !== undefined) return existing;
    const queue = new OrderedQueue<R>(this, id);
    this.queues.set(id, queue);
    return queue;
  }
}

// The scheduler's state of one partition.

import type { OwnedPartition } from '../record-source.ts';
import { CompletedPrefix } from './completed-prefix.ts';
import { WorkLane } from './work-lane.ts';
import type { Work, WorkEntry } from './work.ts';

export class PartitionWork<R> {
  readonly partition: OwnedPartition;
  readonly prefix = new CompletedPrefix<WorkEntry<R>>();
  /** The queues by record key. Without key ordering there is one, under ''. */
  readonly lanes = new Map<string, WorkLane<R>>();
  /** Tasks that have started and not ended. */
  readonly works = new Set<Work<R>>();
  /** Whether the partition is being revoked. No new task starts. */
  givenUp = false;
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
  lane(id: string): WorkLane<R> {
    const known = this.lanes.get(id);
    if (known !== undefined) return known;
    const lane = new WorkLane<R>(this, id);
    this.lanes.set(id, lane);
    return lane;
  }
}

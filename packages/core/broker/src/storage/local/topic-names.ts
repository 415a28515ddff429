// Finds the leftovers of a deleted topic when a topic with the same name is opened.
import type { PartitionId } from '../partition-log.ts';

interface TopicNameOwner {
  /**
   * The topic ID that owns the topic name. Undefined if the disk might hold partitions of several topic IDs
   * under that name.
   */
  readonly topicId: string | undefined;
  /** Resolves once the partitions of other topic IDs have been removed. */
  readonly cleanup: Promise<void>;
  readonly partitions: Set<number>;
}

const DONE = Promise.resolve();

/**
 * Tracks which topic ID owns each topic name on disk. Directories are named `<topic>-<partition>`, so
 * leftovers of a deleted topic must be removed before a new topic with that name is opened. This index makes
 * the check O(1) per opened partition.
 */
export class TopicNameIndex {
  readonly #owners = new Map<string, TopicNameOwner>();

  constructor(stored: Iterable<PartitionId>) {
    for (const id of stored) {
      if (id.isDeleted) continue;
      const known = this.#owners.get(id.topic);
      this.#set(id, known === undefined || known.topicId === id.topicId ? id.topicId : undefined);
    }
  }

  /**
   * Registers a partition that is being opened.
   * @param removeOthers removes the partitions that have the same topic name but another topic ID. Called
   *   once, and only if such partitions might exist.
   */
  register(id: PartitionId, removeOthers: () => Promise<void>): Promise<void> {
    if (id.isDeleted) return DONE;
    const known = this.#owners.get(id.topic);
    if (known?.topicId === id.topicId) {
      known.partitions.add(id.partition);
      return known.cleanup;
    }
    const cleanup = known === undefined ? DONE : removeOthers();
    this.#set(id, id.topicId, cleanup);
    // If the removal fails, the next call of `register` for this topic name retries it.
    cleanup.catch(() => this.#set(id, undefined));
    return cleanup;
  }

  /** Returns true if `register` has nothing to remove, and nothing to wait for. */
  isFree({ topic, topicId }: PartitionId): boolean {
    const known = this.#owners.get(topic);
    return known === undefined || (known.topicId === topicId && known.cleanup === DONE);
  }

  /** Unregisters a removed partition. */
  unregister({ topic, topicId, partition }: PartitionId): void {
    const known = this.#owners.get(topic);
    if (known?.topicId !== topicId) return;
    known.partitions.delete(partition);
    if (known.partitions.size === 0) this.#owners.delete(topic);
  }

  #set({ topic, partition }: PartitionId, topicId: string | undefined, cleanup = DONE): void {
    const partitions = this.#owners.get(topic)?.partitions ?? new Set();
    this.#owners.set(topic, { topicId, cleanup, partitions: partitions.add(partition) });
  }
}

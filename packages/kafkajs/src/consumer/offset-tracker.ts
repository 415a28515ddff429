// Tracks each partition's resolved offset (processed by the application) and committed offset.
//
//   resolve ──> resolved ──commit──> committed
//
// Invariants:
// - The offset to commit is the most recently resolved one, even if it is lower than before because of a
//   seek.
// - A revoked partition is no longer tracked.

import type { TopicPartition, TopicPartitionOffset } from '../offsets.ts';

export interface ResolvedOffset extends TopicPartition {
  /** The offset of the next record to read. */
  readonly offset: number;
}

interface Entry extends TopicPartition {
  offset: number;
  committed: number;
}

const partitionKey = ({ topic, partition }: TopicPartition): string => `${topic}:${partition}`;

export class OffsetTracker {
  readonly #entries = new Map<string, Entry>();
  #resolvedSinceCommit = 0;
  #lastCommitAt: number;

  /** @param now the current time in ms */
  constructor(now: number) {
    this.#lastCommitAt = now;
  }

  /**
   * Marks all offsets before `offset` as resolved.
   * @param messageCount how many messages this call counts towards the commit threshold
   */
  resolve(topicPartition: TopicPartition, offset: number, messageCount = 1): void {
    const entry = this.#entries.get(partitionKey(topicPartition));
    if (entry === undefined) {
      const { topic, partition } = topicPartition;
      this.#entries.set(partitionKey(topicPartition), { topic, partition, offset, committed: -1 });
    } else entry.offset = offset;
    this.#resolvedSinceCommit += messageCount;
  }

  /** Whether the partition has a resolved offset, committed or not. */
  has(topicPartition: TopicPartition): boolean {
    return this.#entries.has(partitionKey(topicPartition));
  }

  /** Returns the uncommitted offsets of the given partitions, or of all partitions if none are given. */
  uncommitted(partitions?: readonly TopicPartition[]): ResolvedOffset[] {
    const entries =
      partitions === undefined
        ? [...this.#entries.values()]
        : partitions.flatMap((topicPartition) => this.#entries.get(partitionKey(topicPartition)) ?? []);
    return entries
      .filter(({ offset, committed }) => offset !== committed)
      .map(({ topic, partition, offset }) => ({ topic, partition, offset }));
  }

  /** Records a successful commit of these offsets. */
  markCommitted(offsets: readonly ResolvedOffset[], now: number): void {
    for (const topicPartition of offsets) {
      const entry = this.#entries.get(partitionKey(topicPartition));
      if (entry !== undefined) entry.committed = topicPartition.offset;
    }
    this.#lastCommitAt = now;
    this.#resolvedSinceCommit = 0;
  }

  /**
   * Returns true if, since the last commit, `interval` ms have elapsed or `threshold` messages have been
   * resolved. A null limit is ignored.
   */
  isCommitDue(interval: number | null, threshold: number | null, now: number): boolean {
    if (interval !== null && now - this.#lastCommitAt >= interval) return true;
    return threshold !== null && this.#resolvedSinceCommit >= threshold;
  }

  remove(partitions: readonly TopicPartition[]): void {
    for (const topicPartition of partitions) this.#entries.delete(partitionKey(topicPartition));
  }
}

/** Converts offsets to strings, as KafkaJS reports them. */
export function toStringOffsets(offsets: readonly ResolvedOffset[]): TopicPartitionOffset[] {
  return offsets.map((resolved) => ({
    topic: resolved.topic,
    partition: resolved.partition,
    offset: String(resolved.offset),
  }));
}

// Tracks each partition's resolved offset (processed by the application) and committed offset.
//
//   resolve ──> resolved ──commit──> committed
//
// Invariants:
// - The offset to commit is the most recently resolved one, even if it is lower than before because of a
//   seek.
// - A revoked partition is no longer tracked.
// - An offset of a deleted topic is never offered for a recreated topic, whose first records it would skip.

import { partitionKey } from '@moldau/primitives';
import { isTopicRecreated } from '@moldau/protocol';
import type { TopicPartition, TopicPartitionOffset } from '../offsets.ts';

export interface ResolvedOffset extends TopicPartition {
  /** The offset of the next record to read. */
  readonly offset: number;
}

interface Entry extends TopicPartition {
  offset: number;
  committed: number;
  /** The id of the topic that `offset` refers to. */
  topicId: TopicId;
}

/** Undefined or zero if the id is unknown. */
type TopicId = Uint8Array | undefined;

export class OffsetTracker {
  readonly #entries = new Map<string, Entry>();
  readonly #findTopicId: (topic: string) => TopicId;
  #resolvedSinceCommit = 0;
  #lastCommitAt: number;

  /**
   * @param now the current time in ms
   * @param findTopicId returns a topic's current id
   */
  constructor(now: number, findTopicId: (topic: string) => TopicId) {
    this.#findTopicId = findTopicId;
    this.#lastCommitAt = now;
  }

  /**
   * Marks all offsets before `offset` as resolved.
   * @param messageCount how many messages this call counts towards the commit threshold
   */
  resolve(
    topicPartition: TopicPartition & { readonly topicId?: TopicId },
    offset: number,
    messageCount = 1,
  ): void {
    const topicId = topicPartition.topicId ?? this.#findTopicId(topicPartition.topic);
    const entry = this.#entries.get(partitionKey(topicPartition));
    if (entry === undefined) {
      const { topic, partition } = topicPartition;
      this.#entries.set(partitionKey(topicPartition), { topic, partition, offset, committed: -1, topicId });
    } else {
      if (isTopicRecreated(entry.topicId, topicId)) entry.committed = -1;
      entry.offset = offset;
      entry.topicId = topicId ?? entry.topicId;
    }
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
      .filter(({ topic, topicId }) => !isTopicRecreated(topicId, this.#findTopicId(topic)))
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

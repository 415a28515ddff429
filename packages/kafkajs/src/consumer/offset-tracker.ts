// Tracks each partition's resolved offset (processed by the application) and committed offset.
//
//   resolve ──> resolved ──commit──> committed
//
// Invariants:
// - The uncommitted offset is the most recently resolved one, even if a seek made it lower.
// - A revoked partition is removed.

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
  #lastCommit: number;

  /** @param now the current time in ms */
  constructor(now: number) {
    this.#lastCommit = now;
  }

  /**
   * Marks all offsets before `offset` as resolved.
   * @param messageCount how many messages this call counts towards the commit threshold
   */
  resolve(at: TopicPartition, offset: number, messages = 1): void {
    const entry = this.#entries.get(partitionKey(at));
    if (entry === undefined) {
      const { topic, partition } = at;
      this.#entries.set(partitionKey(at), { topic, partition, offset, committed: -1 });
    } else entry.offset = offset;
    this.#resolvedSinceCommit += messages;
  }

  has(at: TopicPartition): boolean {
    return this.#entries.has(partitionKey(at));
  }

  /** Returns the uncommitted offsets of the given partitions, or of all partitions if none are given. */
  uncommitted(partitions?: readonly TopicPartition[]): ResolvedOffset[] {
    const entries =
      partitions === undefined
        ? [...this.#entries.values()]
        : partitions.flatMap((at) => this.#entries.get(partitionKey(at)) ?? []);
    return entries
      .filter(({ offset, committed }) => offset !== committed)
      .map(({ topic, partition, offset }) => ({ topic, partition, offset }));
  }

  /** Records a successful commit of these offsets. */
  committed(offsets: readonly ResolvedOffset[], now: number): void {
    for (const at of offsets) {
      const entry = this.#entries.get(partitionKey(at));
      if (entry !== undefined) entry.committed = at.offset;
    }
    this.#lastCommit = now;
    this.#resolvedSinceCommit = 0;
  }

  /**
   * Returns true if, since the last commit, `interval` ms have elapsed or `threshold` messages have been
   * resolved. A null limit is ignored.
   */
  isCommitDue(interval: number | null, threshold: number | null, now: number): boolean {
    if (interval !== null && now - this.#lastCommit >= interval) return true;
    return threshold !== null && this.#resolvedSinceCommit >= threshold;
  }

  remove(partitions: readonly TopicPartition[]): void {
    for (const at of partitions) this.#entries.delete(partitionKey(at));
  }
}

/** Converts offsets to strings, as KafkaJS reports them. */
export function toStringOffsets(offsets: readonly ResolvedOffset[]): TopicPartitionOffset[] {
  return offsets.map((at) => ({ topic: at.topic, partition: at.partition, offset: String(at.offset) }));
}

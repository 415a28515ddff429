// Committed offsets, indexed by group, topic and partition.
import { type UndoLog, UndoMap } from '../../runtime/undo-log.ts';

export interface OffsetAndMetadata {
  readonly offset: number;
  /** Leader epoch of the last consumed record, or -1 if the client did not send it. */
  readonly leaderEpoch: number;
  /** Arbitrary text supplied by the client. */
  readonly metadata: string;
  readonly commitTimestampMs: number;
  /**
   * The expiry time that results from a retention requested by a client older than Kafka 2.1. -1 means that
   * the broker's retention applies.
   */
  readonly expireTimestampMs: number;
  /**
   * The topic ID (base64url) at commit time. It distinguishes the topic from a later one with the same name.
   * Undefined in older records.
   */
  readonly topicId: string | undefined;
  /** True if a mirror has copied the offset from its source. */
  readonly isMirrored?: boolean;
  /** The offset of the commit record in the coordinator's log. */
  readonly recordOffset: number;
}

const OFFSET_BYTES = 250;
/** Estimated size of the partition map for one topic in one group. */
const TOPIC_BYTES = 300;

/** Estimates the memory used by a committed offset. */
export const offsetBytes = (offset: { readonly metadata: string } | undefined): number =>
  offset === undefined ? 0 : OFFSET_BYTES + offset.metadata.length;

/** The name under which the offsets of a deleted topic are kept. See retained-offsets.ts. */
export const retainedName = (topic: string, topicId: string): string => `${topic}:${topicId}`;
export const isRetainedName = (name: string): boolean => name.includes(':');

type TopicOffsets = [topic: string, partitions: Iterable<[partition: number, offset: OffsetAndMetadata]>];
type ByPartition = UndoMap<number, OffsetAndMetadata>;
type ByTopic = UndoMap<string, ByPartition>;

export class CommittedOffsets {
  readonly #undo: UndoLog;
  readonly #groups: UndoMap<string, ByTopic>;
  readonly #onResize: (bytes: number) => void;
  #bytes = 0;

  /** @param onResize called whenever `bytes` changes, with the difference (negative if `bytes` decreased) */
  constructor(undo: UndoLog, onResize: (bytes: number) => void = () => {}) {
    this.#undo = undo;
    this.#onResize = onResize;
    this.#groups = new UndoMap(undo);
  }

  /** Estimated memory used by all offsets. */
  get bytes(): number {
    return this.#bytes;
  }

  get(groupId: string, topic: string, partition: number): OffsetAndMetadata | undefined {
    return this.#groups.get(groupId)?.get(topic)?.get(partition);
  }

  set(groupId: string, topic: string, partition: number, offset: OffsetAndMetadata): void {
    let topics = this.#groups.get(groupId);
    if (topics === undefined) this.#groups.set(groupId, (topics = new UndoMap(this.#undo)));
    let partitions = topics.get(topic);
    if (partitions === undefined) topics.set(topic, (partitions = this.#newPartitions(topic)));
    partitions.set(partition, offset);
  }

  delete(groupId: string, topic: string, partition: number): void {
    const topics = this.#groups.get(groupId);
    const partitions = topics?.get(topic);
    if (topics === undefined || partitions === undefined) return;
    partitions.delete(partition);
    if (partitions.size === 0) topics.delete(topic);
    if (topics.size === 0) this.#groups.delete(groupId);
  }

  #newPartitions(topic: string): ByPartition {
    const partitions: ByPartition = new UndoMap(this.#undo, (before, after) => {
      let delta = offsetBytes(after) - offsetBytes(before);
      // Count the map's own size when its first offset is added, and subtract it when its last offset is
      // removed. This callback runs before the map changes.
      if (partitions.size === 0 && after !== undefined) delta += TOPIC_BYTES + topic.length;
      if (partitions.size === 1 && before !== undefined && after === undefined)
        delta -= TOPIC_BYTES + topic.length;
      this.#bytes += delta;
      this.#onResize(delta);
    });
    return partitions;
  }

  hasOffsets(groupId: string): boolean {
    return this.#groups.has(groupId);
  }

  hasTopic(groupId: string, topic: string): boolean {
    return this.#groups.get(groupId)?.has(topic) === true;
  }

  /** The group's offsets by topic and partition. */
  forGroup(groupId: string): Iterable<TopicOffsets> {
    return {
      [Symbol.iterator]: () =>
        Iterator.from(this.withRetained(groupId)).filter(([topic]) => !isRetainedName(topic)),
    };
  }

  /** Like `forGroup`, but includes the offsets of deleted topics. */
  withRetained(groupId: string): Iterable<TopicOffsets> {
    return this.#groups.get(groupId) ?? [];
  }

  /** The group's offsets for one topic. */
  forTopic(groupId: string, topic: string): Iterable<[partition: number, offset: OffsetAndMetadata]> {
    return this.#groups.get(groupId)?.get(topic) ?? [];
  }

  /** Groups that have committed offsets. */
  groupIds(): Iterable<string> {
    return this.#groups.keys();
  }

  /** All offsets of all groups. */
  *all(): Generator<{ groupId: string; topic: string; partition: number; offset: OffsetAndMetadata }> {
    for (const [groupId, topics] of this.#groups) {
      for (const [topic, partitions] of topics) {
        for (const [partition, offset] of partitions) yield { groupId, topic, partition, offset };
      }
    }
  }
}

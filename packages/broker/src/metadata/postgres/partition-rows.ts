// Computes the updates to the `partitions` table for a metadata change. That table holds each partition's
// leader epoch next to its offsets, and log commits are fenced against it.
//
// Invariants:
// - A partition row has the same leader epoch as the image.
// - A deleted partition's epoch is higher than any in which it was led.
import type { MetadataImage, TopicImage } from '../../image/image.ts';

export interface PartitionRow {
  readonly topicId: string;
  readonly partition: number;
  readonly epoch: number;
}

export interface PartitionRows {
  readonly added: readonly PartitionRow[];
  readonly raised: readonly PartitionRow[];
  readonly deleted: readonly PartitionRow[];
}

/** @param topics the names of the topics that differ in `next` */
export function diffPartitionRows(
  before: MetadataImage,
  next: MetadataImage,
  topics: Iterable<string>,
): PartitionRows {
  const rows = { added: [] as PartitionRow[], raised: [] as PartitionRow[], deleted: [] as PartitionRow[] };
  for (const name of topics) {
    const oldTopic = before.topics.get(name);
    const newTopic = next.topics.get(name);
    const same = oldTopic?.id === newTopic?.id;
    if (oldTopic !== undefined && !same) addAll(rows.deleted, oldTopic, 0, 1);
    if (newTopic !== undefined) addAll(rows.added, newTopic, same ? (oldTopic as TopicImage).partitions.length : 0, 0);
    if (oldTopic !== undefined && newTopic !== undefined && same) addRaised(rows.raised, oldTopic, newTopic);
  }
  return rows;
}

function addAll(rows: PartitionRow[], topic: TopicImage, from: number, epochIncrement: 0 | 1): void {
  for (let partition = from; partition < topic.partitions.length; partition++) {
    const epoch = (topic.partitions[partition]?.leaderEpoch ?? 0) + epochIncrement;
    rows.push({ topicId: topic.id, partition, epoch });
  }
}

function addRaised(rows: PartitionRow[], oldTopic: TopicImage, newTopic: TopicImage): void {
  for (const [partition, { leaderEpoch }] of oldTopic.partitions.entries()) {
    const epoch = newTopic.partitions[partition]?.leaderEpoch ?? leaderEpoch;
    if (epoch !== leaderEpoch) rows.push({ topicId: newTopic.id, partition, epoch });
  }
}

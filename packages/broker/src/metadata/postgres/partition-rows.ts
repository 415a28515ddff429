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
export function partitionRows(
  before: MetadataImage,
  next: MetadataImage,
  topics: Iterable<string>,
): PartitionRows {
  const rows = { added: [] as PartitionRow[], raised: [] as PartitionRow[], deleted: [] as PartitionRow[] };
  for (const name of topics) {
    const was = before.topics.get(name);
    const is = next.topics.get(name);
    const same = was?.id === is?.id;
    if (was !== undefined && !same) addAll(rows.deleted, was, 0, 1);
    if (is !== undefined) addAll(rows.added, is, same ? (was as TopicImage).partitions.length : 0, 0);
    if (was !== undefined && is !== undefined && same) addRaised(rows.raised, was, is);
  }
  return rows;
}

function addAll(rows: PartitionRow[], topic: TopicImage, from: number, raise: 0 | 1): void {
  for (let partition = from; partition < topic.partitions.length; partition++) {
    const epoch = (topic.partitions[partition]?.leaderEpoch ?? 0) + raise;
    rows.push({ topicId: topic.id, partition, epoch });
  }
}

function addRaised(rows: PartitionRow[], was: TopicImage, is: TopicImage): void {
  for (const [partition, { leaderEpoch }] of was.partitions.entries()) {
    const epoch = is.partitions[partition]?.leaderEpoch ?? leaderEpoch;
    if (epoch !== leaderEpoch) rows.push({ topicId: is.id, partition, epoch });
  }
}

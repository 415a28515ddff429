// Indexes derived from all topics. The image stores them so that creating a topic or partition does not scan
// every topic.
import type { MetadataImage, PartitionImage, TopicImage } from './image.ts';
import { unifiedName } from './topic-rules.ts';

type TopicIndexes = Pick<MetadataImage, 'partitionsByLeader' | 'topicNamesByUnified'>;

export function buildTopicIndexes(topics: Iterable<TopicImage>): TopicIndexes {
  const partitionsByLeader = new Map<number, number>();
  const topicNamesByUnified = new Map<string, string>();
  for (const { name, partitions } of topics) {
    countPartitions(partitionsByLeader, partitions, 1);
    const unified = unifiedName(name);
    if (unified !== undefined) topicNamesByUnified.set(unified, name);
  }
  return { partitionsByLeader, topicNamesByUnified };
}

/**
 * Updates the partition counts per preferred leader. @param delta 1 for added partitions, -1 for removed ones
 */
export function countPartitions(
  byLeader: Map<number, number>,
  partitions: readonly PartitionImage[],
  delta: 1 | -1,
): void {
  for (const { replicas } of partitions) {
    const leader = replicas[0] as number;
    const count = (byLeader.get(leader) ?? 0) + delta;
    if (count === 0) byLeader.delete(leader);
    else byLeader.set(leader, count);
  }
}

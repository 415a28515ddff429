// Merges Metadata responses and leader hints into the client's metadata image. A leader hint is the new
// partition leader that a Produce or Fetch response names (KIP-951).
//
// Invariants:
// - A lagging broker that reports a former leader of a partition is ignored (KIP-320). The epoch of the same
//   leader can decrease, because that leader can have been restored from a backup. Another leader with
//   a lower epoch is accepted only after a lasting dispute (disputed-leaders.ts).
// - A topic with the same name but a new id is a new topic, and its epochs start over (KIP-516).
// - A bogus partition index in a response cannot cause a large allocation.

import { ErrorCode, isTopicRecreated } from '@moldau/protocol';
import type {
  MetadataResponse,
  MetadataResponsePartition,
  MetadataResponseTopic,
} from '@moldau/protocol/messages/metadata';

import { clientError } from '../errors/kafka-error.ts';
import type { BrokerInfo, ClusterImage, PartitionInfo, TopicInfo } from './cluster.ts';
import type { DisputedLeaders } from './disputed-leaders.ts';

export const EMPTY_IMAGE: ClusterImage = {
  clusterId: null,
  controller: -1,
  brokers: new Map(),
  topics: new Map(),
};

export interface MergedMetadata {
  readonly image: ClusterImage;
  /** Error codes by topic name, for the topics that have an error. */
  readonly errors: ReadonlyMap<string, number>;
}

/**
 * Maximum number of missing partitions that the client tolerates in a topic's metadata. A broker that has
 * just learned of a topic can omit some partitions. The image lists those partitions as having no leader.
 */
const MAX_OMITTED_PARTITIONS = 10_000;

/**
 * Merges a response into the image. Only topics for which `keep` returns true are retained.
 *
 * @throws KafkaError PROTOCOL_ERROR if a partition index is out of range
 */
export function mergeMetadata(
  previous: ClusterImage,
  response: MetadataResponse,
  keep: (topic: string) => boolean,
  disputes?: DisputedLeaders,
): MergedMetadata {
  const errors = new Map<string, number>();
  const topics = new Map<string, TopicInfo>();
  for (const [name, topic] of previous.topics) if (keep(name)) topics.set(name, topic);
  for (const topic of response.topics) {
    const { name } = topic;
    if (name === null) continue;
    // A topic without partitions is still being created.
    const errorCode =
      topic.errorCode === 0 && topic.partitions.length === 0
        ? ErrorCode.LEADER_NOT_AVAILABLE
        : topic.errorCode;
    if (errorCode !== 0) errors.set(name, errorCode);
    if (errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) topics.delete(name);
    else if (errorCode === 0 && keep(name))
      topics.set(name, mergeTopic(previous.topics.get(name), topic, disputes));
  }
  const image: ClusterImage = {
    clusterId: response.clusterId,
    controller: response.controllerId,
    brokers: toBrokerMap(response),
    topics,
  };
  return { image, errors };
}

function toBrokerMap(response: MetadataResponse): Map<number, BrokerInfo> {
  return new Map(
    response.brokers.map(({ nodeId, host, port, rack }) => [nodeId, { id: nodeId, host, port, rack }]),
  );
}

/**
 * Converts a topic from the response, keeping cached partitions that have a newer leader epoch.
 *
 * @throws KafkaError PROTOCOL_ERROR if a partition index is out of range
 */
export function mergeTopic(
  previous: TopicInfo | undefined,
  topic: MetadataResponseTopic,
  disputes?: DisputedLeaders,
): TopicInfo {
  const cached = isTopicRecreated(previous?.id, topic.topicId) ? undefined : previous;
  let count = 0;
  for (const { partitionIndex } of topic.partitions) {
    if (partitionIndex < 0 || partitionIndex >= topic.partitions.length + MAX_OMITTED_PARTITIONS)
      throw clientError(
        'PROTOCOL_ERROR',
        `the Metadata response has an invalid partition index ${partitionIndex}`,
        {
          topic: topic.name ?? undefined,
        },
      );
    count = Math.max(count, partitionIndex + 1);
  }
  const partitions: PartitionInfo[] = Array.from({ length: count }, (_, partition) =>
    leaderlessPartition(partition),
  );
  for (const received of topic.partitions) {
    const { partitionIndex } = received;
    partitions[partitionIndex] = pickNewer(
      cached?.partitions[partitionIndex],
      toPartitionInfo(received),
      disputes,
    );
  }
  return {
    name: topic.name ?? '',
    // Copy the id, because a view into the response would keep the whole response in memory. `Buffer.slice()`
    // would not work here, because it also returns a view.
    id: new Uint8Array(topic.topicId),
    internal: topic.isInternal,
    partitions,
  };
}

/**
 * Applies a leader hint from a Produce or Fetch response (KIP-951). Returns `image` unchanged if the hint is
 * stale, the partition is not cached, or the new leader's address is unknown.
 *
 * @param inPlace mutates the topic map of `image` instead of copying it. This saves time, because one
 *   response can name thousands of leaders. Set it only if no listener has seen `image` yet.
 */
export function updateLeader(
  image: ClusterImage,
  name: string,
  partition: number,
  leader: number,
  leaderEpoch: number,
  endpoint: BrokerInfo | undefined,
  inPlace = false,
): ClusterImage {
  const topic = image.topics.get(name);
  const cached = topic?.partitions[partition];
  if (topic === undefined || cached === undefined || leaderEpoch <= cached.leaderEpoch || leader < 0)
    return image;
  if (endpoint === undefined && !image.brokers.has(leader)) return image;
  const partitions = topic.partitions.with(partition, { ...cached, leader, leaderEpoch });
  const topics = inPlace ? (image.topics as Map<string, TopicInfo>) : new Map(image.topics);
  topics.set(name, { ...topic, partitions });
  const brokers =
    endpoint === undefined || sameEndpoint(image.brokers.get(leader), endpoint)
      ? image.brokers
      : new Map(image.brokers).set(leader, endpoint);
  return { ...image, topics, brokers };
}

export function sameEndpoint(first: BrokerInfo | undefined, other: BrokerInfo): boolean {
  return first !== undefined && first.host === other.host && first.port === other.port;
}

function pickNewer(
  cached: PartitionInfo | undefined,
  received: PartitionInfo,
  disputes: DisputedLeaders | undefined,
): PartitionInfo {
  if (cached === undefined || cached.leader === received.leader) return received;
  if (received.leaderEpoch < 0 || received.leaderEpoch >= cached.leaderEpoch) return received;
  return (disputes?.dispute(cached) ?? true) ? cached : received;
}

function toPartitionInfo(received: MetadataResponsePartition): PartitionInfo {
  return {
    partition: received.partitionIndex,
    leader: received.errorCode === ErrorCode.LEADER_NOT_AVAILABLE ? -1 : received.leaderId,
    leaderEpoch: received.leaderEpoch,
    replicas: received.replicaNodes,
    isr: received.isrNodes,
    offline: received.offlineReplicas,
  };
}

function leaderlessPartition(partition: number): PartitionInfo {
  return { partition, leader: -1, leaderEpoch: -1, replicas: [], isr: [], offline: [] };
}

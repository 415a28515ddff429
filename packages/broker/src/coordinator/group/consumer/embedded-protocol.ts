// Encodes and decodes the consumer protocol that classic members embed in JoinGroup (subscriptions) and
// SyncGroup (assignments). As in the clients, an unknown newer version is read as the highest known version.
import {
  consumerProtocolAssignment,
  type ConsumerProtocolAssignment,
} from '@moldau/protocol/generated/records/consumer-protocol-assignment.ts';
import {
  consumerProtocolSubscription,
  type ConsumerProtocolSubscription,
} from '@moldau/protocol/generated/records/consumer-protocol-subscription.ts';
import type { Codec } from '@moldau/protocol/codec.ts';
import { DecodeError } from '@moldau/protocol/protocol-error.ts';
import { Reader } from '@moldau/protocol/reader.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { encode } from '../record-codec.ts';
import type { TargetPartitions } from './member-partitions.ts';

/** Returns undefined if the bytes are malformed. */
export const readSubscription = (bytes: Uint8Array): ConsumerProtocolSubscription | undefined =>
  decodeEmbedded(consumerProtocolSubscription, bytes);

/** Empty bytes decode to an empty assignment. Returns undefined if the bytes are malformed. */
export const readAssignment = (bytes: Uint8Array): ConsumerProtocolAssignment | undefined =>
  bytes.byteLength === 0
    ? { assignedPartitions: [], userData: null }
    : decodeEmbedded(consumerProtocolAssignment, bytes);

function decodeEmbedded<Message>(codec: Codec<Message>, bytes: Uint8Array): Message | undefined {
  try {
    const reader = new Reader(bytes);
    const version = reader.int16('version');
    return version < 0 ? undefined : codec.decode(reader, Math.min(version, codec.highestVersion));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Encodes the assignment in the same version as the member's subscription. Omits deleted topics. */
export function writeAssignment(
  topics: TopicCatalog,
  partitions: ReadonlyMap<string, { keys(): Iterable<number> }>,
  subscription: Uint8Array,
): Uint8Array {
  const version = Math.min(
    new Reader(subscription).int16('version'),
    consumerProtocolAssignment.highestVersion,
  );
  const assignedPartitions = [...partitions].flatMap(([topicId, ofTopic]) => {
    const topic = topics.topicName(topicId);
    return topic === undefined ? [] : [{ topic, partitions: [...ofTopic.keys()] }];
  });
  return encode(consumerProtocolAssignment, version, version, { assignedPartitions, userData: null });
}

/** Keys the partitions by topic ID. Omits unknown topics. */
export function byTopicId(
  topics: TopicCatalog,
  partitions: readonly { readonly topic: string; readonly partitions: readonly number[] }[],
): TargetPartitions {
  const ids = new Map<string, ReadonlySet<number>>();
  for (const { topic, partitions: ofTopic } of partitions) {
    const id = topics.topic(topic)?.id;
    if (id !== undefined) ids.set(id, new Set(ofTopic));
  }
  return ids;
}

// Encodes and decodes the consumer protocol payloads that classic members exchange through the coordinator.
//   subscription (JoinGroup)  version int16 | ConsumerProtocolSubscription     member -> leader
//   assignment   (SyncGroup)  version int16 | ConsumerProtocolAssignment       leader -> member
//
// New fields are only appended, so a newer version is decoded as the highest known one.
//
// Invariants: malformed bytes from another client never cause an exception.

import { DecodeError, Reader, Writer, type Codec } from '@moldau/protocol';
import {
  consumerProtocolAssignment,
  newConsumerProtocolAssignment,
} from '@moldau/protocol/messages/records/consumer-protocol-assignment';
import {
  consumerProtocolSubscription,
  newConsumerProtocolSubscription,
} from '@moldau/protocol/messages/records/consumer-protocol-subscription';

import type { TopicPartition } from '../../../record.ts';
import type { MemberAssignment, MemberSubscription } from '../assignor/assignor.ts';
import { partitionsByTopic } from '../partition-set.ts';

/**
 * The subscription version that this client writes. It includes the member's owned partitions, generation and
 * rack. Older clients ignore the fields they do not know.
 */
const SUBSCRIPTION_VERSION = 3;
/**
 * The assignment version that this client writes, as the Java client does. Versions 1 to 3 have the same
 * layout.
 */
const ASSIGNMENT_VERSION = 3;

export function encodeSubscription(
  subscription: Omit<MemberSubscription, 'memberId' | 'groupInstanceId'>,
): Uint8Array {
  return writeVersioned(
    consumerProtocolSubscription,
    newConsumerProtocolSubscription({
      topics: [...subscription.topics],
      userData: subscription.userData,
      ownedPartitions: partitionsByTopic(subscription.owned),
      generationId: subscription.generation,
      rackId: subscription.rack,
    }),
    SUBSCRIPTION_VERSION,
  );
}

/** Decodes a member's subscription. Malformed bytes yield an empty subscription. */
export function decodeSubscription(
  memberId: string,
  groupInstanceId: string | null,
  bytes: Uint8Array,
): MemberSubscription {
  const decoded = readVersioned(consumerProtocolSubscription, bytes);
  return {
    memberId,
    groupInstanceId,
    topics: decoded === undefined ? [] : [...new Set(decoded.topics)],
    owned: decoded === undefined ? [] : flatten(decoded.ownedPartitions),
    generation: decoded?.generationId ?? -1,
    userData: decoded?.userData ?? null,
    rack: decoded?.rackId ?? null,
  };
}

export function encodeAssignment(partitions: MemberAssignment): Uint8Array {
  return writeVersioned(
    consumerProtocolAssignment,
    newConsumerProtocolAssignment({
      assignedPartitions: partitionsByTopic(partitions),
      userData: partitions.userData ?? null,
    }),
    ASSIGNMENT_VERSION,
  );
}

/**
 * Decodes an assignment, or returns undefined if it is malformed. Empty bytes mean that the leader assigned
 * no partitions.
 */
export function decodeAssignment(bytes: Uint8Array): MemberAssignment | undefined {
  if (bytes.length === 0) return [];
  const decoded = readVersioned(consumerProtocolAssignment, bytes);
  if (decoded === undefined) return undefined;
  const { assignedPartitions, userData } = decoded;
  return Object.assign(flatten(assignedPartitions), userData?.length ? { userData } : {});
}

const flatten = (
  topics: readonly { readonly topic: string; readonly partitions: readonly number[] }[],
): TopicPartition[] =>
  topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })));

function writeVersioned<T>(codec: Codec<T>, message: T, version: number): Uint8Array {
  const writer = new Writer();
  writer.int16(version, 'version');
  codec.encode(writer, message, version);
  return writer.toBytes();
}

function readVersioned<T>(codec: Codec<T>, bytes: Uint8Array): T | undefined {
  try {
    const reader = new Reader(bytes);
    const version = reader.int16('version');
    if (version < 0) return undefined;
    return codec.decode(reader, Math.min(version, codec.highestVersion));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

// Memory estimates for consumer group members, assignments and regular expressions.
import { protocolBytes, textBytes } from '../member-memory.ts';
import type { ConsumerMember } from './consumer-member.ts';
import { countPartitions, type OwnedPartitions, type TargetPartitions } from './member-partitions.ts';

const CONSUMER_MEMBER_BYTES = 2000;
/** An owned partition is in two maps: the member's assignment and the group's owner index. */
const OWNED_TABLES = 2;
const PARTITION_BYTES = 50;
/** Estimated size of one topic's partition map. */
const TOPIC_BYTES = 250;

/** Estimates the memory used by an assignment. Also used for share and streams groups. */
export const partitionBytes = (partitions: TargetPartitions | OwnedPartitions | undefined): number =>
  partitions === undefined
    ? 0
    : partitions.size * TOPIC_BYTES + countPartitions(partitions) * PARTITION_BYTES;

export function consumerMemberBytes(member: ConsumerMember | undefined): number {
  if (member === undefined) return 0;
  const owned = (partitionBytes(member.assigned) + partitionBytes(member.revoking)) * OWNED_TABLES;
  return CONSUMER_MEMBER_BYTES + textBytes(member) + protocolBytes(member.classic?.protocols ?? []) + owned;
}

/** Estimates the memory used by a resolved regular expression. */
export const patternBytes = (resolved: { readonly topics: readonly string[] } | undefined): number =>
  resolved === undefined ? 0 : textBytes(resolved);

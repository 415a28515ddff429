// What the parts of a consumer group take in memory, as estimates (../member-memory.ts).
import { protocolBytes, textBytes } from '../member-memory.ts';
import type { ConsumerMember } from './consumer-member.ts';
import { countPartitions, type OwnedPartitions, type TargetPartitions } from './member-partitions.ts';

const MEMBER_BYTES = 2000;
/** In a table of what the member owns, and one of who owns it. */
const OWNED_TABLES = 2;
const PARTITION_BYTES = 50;
/** Each has a table of its partitions. */
const TOPIC_BYTES = 250;

/** Of groups of the other newer kinds too. */
export const partitionBytes = (partitions: TargetPartitions | OwnedPartitions | undefined): number =>
  partitions === undefined
    ? 0
    : partitions.size * TOPIC_BYTES + countPartitions(partitions) * PARTITION_BYTES;

export function consumerMemberBytes(member: ConsumerMember | undefined): number {
  if (member === undefined) return 0;
  const owned = (partitionBytes(member.assigned) + partitionBytes(member.revoking)) * OWNED_TABLES;
  return MEMBER_BYTES + textBytes(member) + protocolBytes(member.classic?.protocols ?? []) + owned;
}

/** The topics that a regular expression has matched. */
export const patternBytes = (resolved: { readonly topics: readonly string[] } | undefined): number =>
  resolved === undefined ? 0 : textBytes(resolved);

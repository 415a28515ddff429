// The `cooperative-sticky` assignor (KIP-429). It balances partitions while moving as few as possible. A
// partition that changes owner stays unassigned until its old owner has revoked it, and is assigned in a
// second rebalance.
//
// Subscriptions carry the owned partitions and their generation. Before KIP-792 the generation was an int32
// in the user data, which is still written for older leaders.

import type { TopicPartition } from '../../../record.ts';
import { PartitionSet, partitionKey } from '../partition-set.ts';
import type { Assignor, GroupAssignment, GroupTopics, MemberSubscription } from './assignor.ts';
import { javaHashOrder } from './java-hash-order.ts';
import { assignMixed } from './mixed-sticky.ts';
import { previousOwners } from './previous-owners.ts';
import { assignUniformly } from './uniform-sticky.ts';

export const cooperativeStickyAssignor: Assignor = {
  name: 'cooperative-sticky',
  cooperative: true,
  userData: encodeGeneration,
  assign: assignInTwoSteps,
};

function assignInTwoSteps(topics: GroupTopics, members: readonly MemberSubscription[]): GroupAssignment {
  const subscribed = new Set(members.flatMap((member) => member.topics));
  const relevant: GroupTopics = new Map([...topics].filter(([topic]) => subscribed.has(topic)));
  const byId = new Map(members.map((member) => [member.memberId, withGeneration(member)]));
  const ordered = javaHashOrder([...byId.keys()]).map((memberId) => byId.get(memberId)!);
  const previous = previousOwners(relevant, ordered);
  if (sameTopics(ordered)) {
    const { assignment, moving } = assignUniformly(relevant, ordered, previous);
    return without(assignment, moving);
  }
  const assignment = assignMixed(relevant, ordered, previous);
  return without(assignment, findMoved(ordered, assignment));
}

function sameTopics(members: readonly MemberSubscription[]): boolean {
  const first = new Set(members[0]?.topics);
  return members.every((member) => {
    const topics = new Set(member.topics);
    return topics.size === first.size && topics.isSubsetOf(first);
  });
}

/** Returns the partitions that move from one member to another. */
function findMoved(members: readonly MemberSubscription[], assignment: GroupAssignment): PartitionSet {
  const revoked = new PartitionSet();
  const added = new PartitionSet();
  for (const { memberId, owned } of members) {
    const before = new PartitionSet(owned);
    const after = new PartitionSet(assignment.get(memberId));
    for (const partition of before.minus(after)) revoked.add(partition);
    for (const partition of after.minus(before)) added.add(partition);
  }
  const moving = new PartitionSet();
  for (const partition of added) if (revoked.has(partition)) moving.add(partition);
  return moving;
}

function without(assignment: GroupAssignment, moving: PartitionSet): GroupAssignment {
  if (moving.size === 0) return assignment;
  const keep = (partition: TopicPartition): boolean => !moving.has(partition);
  return new Map([...assignment].map(([memberId, partitions]) => [memberId, partitions.filter(keep)]));
}

/**
 * Deduplicates owned partitions, and takes the generation from the user data if the subscription has none.
 */
function withGeneration(member: MemberSubscription): MemberSubscription {
  const unique = new Map(member.owned.map((partition) => [partitionKey(partition), partition]));
  return {
    ...member,
    owned: [...unique.values()],
    generation: member.generation >= 0 ? member.generation : decodeGeneration(member.userData),
  };
}

function encodeGeneration(generation: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setInt32(0, generation);
  return bytes;
}

/** Returns -1 if the user data holds no generation. It may come from another client and be arbitrary. */
function decodeGeneration(userData: Uint8Array | null): number {
  if (userData === null || userData.length < 4) return -1;
  return Math.max(-1, new DataView(userData.buffer, userData.byteOffset, userData.length).getInt32(0));
}

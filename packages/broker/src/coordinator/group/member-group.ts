// The state, serialization and storage that share groups (KIP-932) and streams groups (KIP-1071) have in
// common. A group is an immutable value.
import type { TargetPartitions } from './consumer/member-partitions.ts';

export interface ModernGroup<Member> {
  readonly groupId: string;
  readonly groupEpoch: number;
  /** Hash of the metadata of the group's topics, as of `groupEpoch`. */
  readonly metadataHash: bigint;
  readonly assignmentEpoch: number;
  /** When the target assignment was computed, in milliseconds since the Unix epoch. 0 if never. */
  readonly assignedAtMs: number;
  readonly members: ReadonlyMap<string, Member>;
  /** The target assignment of each member. */
  readonly targets: ReadonlyMap<string, TargetPartitions>;
}

/** The initial fields of a new group. */
export const NEW_MODERN_GROUP = {
  groupEpoch: 1,
  metadataHash: 0n,
  assignmentEpoch: 1,
  assignedAtMs: 0,
  members: new Map<string, never>(),
  targets: new Map<string, never>(),
};

/** Removes members and bumps the group epoch, so that their partitions are reassigned. */
export function withoutMembers<Group extends ModernGroup<unknown>>(
  group: Group,
  memberIds: readonly string[],
): Group {
  const members = new Map(group.members);
  const targets = new Map(group.targets);
  for (const memberId of memberIds) {
    members.delete(memberId);
    targets.delete(memberId);
  }
  const groupEpoch = group.groupEpoch + 1;
  // An empty group has nothing to assign. Its next member does not wait for the assignment interval.
  const assignment = members.size === 0 ? { assignmentEpoch: groupEpoch, assignedAtMs: 0 } : {};
  return { ...group, members, targets, groupEpoch, ...assignment };
}

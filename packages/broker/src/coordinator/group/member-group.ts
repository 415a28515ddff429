// A group of one of the newer kinds as an immutable value: share groups (KIP-932) and streams groups (KIP-1071) are such values, with more to each.
import type { TargetPartitions } from './consumer/member-partitions.ts';

export interface MemberGroup<Member> {
  readonly groupId: string;
  readonly groupEpoch: number;
  /** Of all topics that matter to the group, as they were at that epoch (consumer/topic-hash.ts). */
  readonly metadataHash: bigint;
  readonly assignmentEpoch: number;
  /** When that was, milliseconds since 1970; 0 for never. */
  readonly assignedAtMs: number;
  readonly members: ReadonlyMap<string, Member>;
  /** What each member is to have in the end. */
  readonly targets: ReadonlyMap<string, TargetPartitions>;
}

/** What is true of a group that there has never been. */
export const NEW_MEMBER_GROUP = {
  groupEpoch: 1,
  metadataHash: 0n,
  assignmentEpoch: 1,
  assignedAtMs: 0,
  members: new Map<string, never>(),
  targets: new Map<string, never>(),
};

/** Members are gone: what they had is for others, in the next epoch. */
export function withoutMembers<Group extends MemberGroup<unknown>>(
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

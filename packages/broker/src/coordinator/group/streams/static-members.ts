// Static membership in streams groups (Kafka 4.4): an instance that restarts within its session timeout gets its
// tasks back without a rebalance.
//
//   heartbeat with epoch -2            the member stays in the group and keeps its tasks
//   join with the same instance id     a new member id replaces it and inherits its tasks and its target
//
// Invariants: an instance id belongs to at most one member. Error messages are Kafka's.
import { groupError, type GroupError } from '../consumer/consumer-answer.ts';
import { resetAssignmentEpochs } from '../consumer/consumer-leave.ts';
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts';
import { NO_PARTITIONS } from '../consumer/member-partitions.ts';
import type { StreamsGroup, StreamsMember } from './streams-group.ts';

function findInstance({ members }: StreamsGroup, instanceId: string): StreamsMember | undefined {
  for (const member of members.values()) if (member.instanceId === instanceId) return member;
  return undefined;
}

/** Returns the member that owns the instance id, provided that it is `memberId`. */
export function validateStaticMember(
  group: StreamsGroup,
  memberId: string,
  instanceId: string,
): StreamsMember | GroupError {
  const owner = findInstance(group, instanceId);
  if (owner === undefined) return groupError('UNKNOWN_MEMBER_ID', `Instance id ${instanceId} is unknown.`);
  return owner.memberId === memberId
    ? owner
    : groupError(
        'FENCED_INSTANCE_ID',
        `Static member ${memberId} with instance id ${instanceId} was fenced by member ${owner.memberId}.`,
      );
}

/** Transfers the tasks of the instance's previous member, if any, to the joining member. */
export function withRejoinedInstance(
  group: StreamsGroup,
  memberId: string,
  instanceId: string,
): StreamsGroup | GroupError {
  const previous = findInstance(group, instanceId);
  if (previous === undefined) return group;
  if (previous.memberEpoch !== LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return groupError(
      'UNRELEASED_INSTANCE_ID',
      `Static member ${memberId} with instance id ${instanceId} cannot join the group because the instance id is owned by ${previous.memberId} member.`,
    );
  const members = new Map(group.members);
  const targets = new Map(group.targets);
  const reportedOffsets = new Map(group.reportedOffsets);
  for (const byMember of [members, targets, reportedOffsets]) byMember.delete(previous.memberId);
  members.set(memberId, { ...previous, memberId, memberEpoch: 0, previousMemberEpoch: 0 });
  targets.set(memberId, group.targets.get(previous.memberId) ?? NO_PARTITIONS);
  return { ...group, members, targets, reportedOffsets };
}

/** Marks a member as temporarily absent. The tasks that it was revoking are released. */
export function withAbsentMember(group: StreamsGroup, member: StreamsMember): StreamsGroup {
  // The successor starts at epoch 0 and must be able to commit offsets for these tasks.
  const assigned = resetAssignmentEpochs(member.assigned);
  const absent = { ...member, memberEpoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH, assigned, revoking: NO_PARTITIONS };
  return { ...group, members: new Map(group.members).set(member.memberId, absent) };
}

// Members leave a consumer group voluntarily or on a timeout. Their partitions are released immediately and
// reassigned on the group's next heartbeat.
import { unknownMemberError } from '../member-refusals.ts';
import type { GroupError } from './consumer-answer.ts';
import { LEAVE_GROUP_STATIC_MEMBER_EPOCH, getPattern, type ConsumerMember } from './consumer-member.ts';
import { validateStaticMember } from './consumer-heartbeat.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { NO_PARTITIONS, type OwnedPartitions } from './member-partitions.ts';
import { removeUnusedPattern } from './patterns.ts';
import { computeMetadataHash } from './subscriptions.ts';

export interface ConsumerLeave {
  readonly memberId: string;
  /** -1, or -2 for a static member that will return. */
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
}

/** Returns the member that is leaving, or an error. */
export function findLeavingConsumer(
  transition: ConsumerGroupTransition,
  { memberId, groupInstanceId }: ConsumerLeave,
): ConsumerMember | GroupError {
  if (groupInstanceId !== undefined)
    return validateStaticMember(transition.getByInstanceId(groupInstanceId), groupInstanceId, memberId);
  return transition.member(memberId) ?? unknownMemberError(transition.groupId, memberId);
}

/** Handles a static member's temporary leave. It keeps its assignment until its session expires. */
export function leaveTemporarily(transition: ConsumerGroupTransition, member: ConsumerMember): void {
  transition.storeAssignment({
    ...member,
    memberEpoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH,
    revoking: NO_PARTITIONS,
    assigned: resetAssignmentEpochs(member.assigned),
  });
}

/** Resets the assignment epochs to 0, so that the returning member can commit offsets with any epoch. */
export const resetAssignmentEpochs = (owned: OwnedPartitions): OwnedPartitions =>
  new Map(
    [...owned].map(([topicId, partitions]) => [
      topicId,
      new Map([...partitions.keys()].map((partition) => [partition, 0])),
    ]),
  );

/** Removes the members with a single group epoch bump. */
export function fenceMembers(transition: ConsumerGroupTransition, memberIds: ReadonlySet<string>): void {
  const removed = [...memberIds]
    .map((memberId) => transition.member(memberId))
    .filter((member) => member !== undefined);
  if (removed.length === 0) return;
  for (const member of removed) transition.removeMember(member);
  for (const pattern of new Set(removed.map(getPattern))) removeUnusedPattern(transition, pattern);
  transition.bumpEpoch(computeMetadataHash(transition));
  // An empty group has nothing to assign.
  if (transition.size === 0) transition.markTargetCurrent(0);
}

// Members leave a consumer group voluntarily or on a timeout. Their partitions are released immediately and
// reassigned on the group's next heartbeat.
import { unknownMember } from '../member-refusals.ts';
import type { Refusal } from './consumer-answer.ts';
import { AWAY_EPOCH, patternOf, type ConsumerMember } from './consumer-member.ts';
import { holderOf } from './consumer-heartbeat.ts';
import type { ConsumerTransition } from './consumer-transition.ts';
import { NO_PARTITIONS, type OwnedPartitions } from './member-partitions.ts';
import { forgetPattern } from './patterns.ts';
import { metadataHash } from './subscriptions.ts';

export interface ConsumerLeave {
  readonly memberId: string;
  /** -1, or -2 for a static member that will return. */
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
}

/** Returns the member that is leaving, or an error. */
export function leavingMember(
  transition: ConsumerTransition,
  { memberId, groupInstanceId }: ConsumerLeave,
): ConsumerMember | Refusal {
  if (groupInstanceId !== undefined)
    return holderOf(transition.ofInstance(groupInstanceId), groupInstanceId, memberId);
  return transition.member(memberId) ?? unknownMember(transition.groupId, memberId);
}

/** Handles a static member's temporary leave. It keeps its assignment until its session expires. */
export function goAway(transition: ConsumerTransition, member: ConsumerMember): void {
  transition.storeAssignment({
    ...member,
    memberEpoch: AWAY_EPOCH,
    revoking: NO_PARTITIONS,
    assigned: sinceEpochZero(member.assigned),
  });
}

/** Resets the assignment epochs to 0, so that the returning member can commit offsets with any epoch. */
export const sinceEpochZero = (owned: OwnedPartitions): OwnedPartitions =>
  new Map(
    [...owned].map(([topicId, partitions]) => [
      topicId,
      new Map([...partitions.keys()].map((partition) => [partition, 0])),
    ]),
  );

/** Removes the members with a single group epoch bump. */
export function fenceMembers(transition: ConsumerTransition, memberIds: ReadonlySet<string>): void {
  const gone = [...memberIds]
    .map((memberId) => transition.member(memberId))
    .filter((member) => member !== undefined);
  if (gone.length === 0) return;
  for (const member of gone) transition.removeMember(member);
  for (const pattern of new Set(gone.map(patternOf))) forgetPattern(transition, pattern);
  transition.bumpEpoch(metadataHash(transition));
  // An empty group has nothing to assign.
  if (transition.size === 0) transition.targetDecided(0);
}

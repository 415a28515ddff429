// Members of a consumer group go: of their own accord, or because nothing was heard of them. What they read is free at once, and is assigned to others
// with the next heartbeat of any of them.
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
  /** -1, or -2 for a static member that will be back. */
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
}

/** Who leaves; or why nobody does. */
export function leavingMember(
  transition: ConsumerTransition,
  { memberId, groupInstanceId }: ConsumerLeave,
): ConsumerMember | Refusal {
  if (groupInstanceId !== undefined)
    return holderOf(transition.ofInstance(groupInstanceId), groupInstanceId, memberId);
  return transition.member(memberId) ?? unknownMember(transition.groupId, memberId);
}

/** The static member keeps its place until its session ends. */
export function goAway(transition: ConsumerTransition, member: ConsumerMember): void {
  transition.storeAssignment({
    ...member,
    memberEpoch: AWAY_EPOCH,
    revoking: NO_PARTITIONS,
    assigned: sinceEpochZero(member.assigned),
  });
}

/** Whoever takes the place over may commit for them in whichever epoch it has. */
export const sinceEpochZero = (owned: OwnedPartitions): OwnedPartitions =>
  new Map(
    [...owned].map(([topicId, partitions]) => [
      topicId,
      new Map([...partitions.keys()].map((partition) => [partition, 0])),
    ]),
  );

/** Takes members out: a new group epoch for all of them together. */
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

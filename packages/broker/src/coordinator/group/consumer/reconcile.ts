// Moves a member's current assignment towards its target, like Kafka's CurrentAssignmentBuilder. A member
// revokes partitions before it gets new ones, and gets a partition only after its previous owner has released
// it. Streams groups use the same logic for tasks.
//
//   UNREVOKED    must revoke partitions; keeps its epoch until a later heartbeat confirms the revocation
//   UNRELEASED   has the new epoch and all free target partitions; waits for the others
//   STABLE       has the new epoch and its whole target
import type { CurrentAssignment } from './consumer-member.ts';
import {
  eachPartition,
  filterOwned,
  hasPartition,
  mergeOwned,
  NO_PARTITIONS,
  type OwnedPartitions,
  type TargetPartitions,
} from './member-partitions.ts';

export interface ReconcileInput {
  readonly assignmentEpoch: number;
  readonly target: TargetPartitions;
  /** Whether the member subscribes to the topic. The target may predate a subscription change. */
  readonly subscribes: (topicId: string) => boolean;
  readonly subscriptionChanged: boolean;
  /** Whether another member still owns the partition. */
  readonly isTaken: (topicId: string, partition: number) => boolean;
  /** The partitions that the member reports as owned, or undefined if the request omits them. */
  readonly reported: TargetPartitions | undefined;
  /** The member's epoch while it is revoking. Defaults to its current epoch. */
  readonly revokingEpoch?: number;
}

/** Returns the member with its next assignment. */
export function reconcile<Member extends CurrentAssignment>(member: Member, input: ReconcileInput): Member {
  const isUnchanged =
    member.state === 'STABLE'
      ? member.memberEpoch === input.assignmentEpoch
      : member.state === 'UNREVOKED' && stillOwnsAny(input.reported, member.revoking);
  if (!isUnchanged) return computeNextAssignment(member, input);
  return input.subscriptionChanged ? withoutUnsubscribed(member, input) : member;
}

const stillOwnsAny = (reported: TargetPartitions | undefined, revoking: OwnedPartitions): boolean =>
  reported === undefined ||
  [...eachPartition(reported)].some(([topicId, partition]) => hasPartition(revoking, topicId, partition));

/** Revokes the partitions of unsubscribed topics without waiting for the next target assignment. */
function withoutUnsubscribed<Member extends CurrentAssignment>(member: Member, input: ReconcileInput): Member {
  const unsubscribed = filterOwned(member.assigned, (topicId) => !input.subscribes(topicId));
  if (unsubscribed.size === 0) return member;
  const assigned = filterOwned(member.assigned, (topicId) => input.subscribes(topicId));
  const revoking = mergeOwned(member.revoking, unsubscribed);
  const { memberEpoch } = member;
  return stillOwnsAny(input.reported, revoking)
    ? { ...member, state: 'UNREVOKED', previousMemberEpoch: memberEpoch, assigned, revoking }
    : { ...member, previousMemberEpoch: memberEpoch, assigned };
}

function computeNextAssignment<Member extends CurrentAssignment>(member: Member, input: ReconcileInput): Member {
  const { assignmentEpoch, target, subscribes, isTaken, reported } = input;
  const isInTarget = (topicId: string, partition: number): boolean =>
    subscribes(topicId) && hasPartition(target, topicId, partition);
  const retained = filterOwned(member.assigned, isInTarget);
  const revoking = filterOwned(member.assigned, (topicId, partition) => !isInTarget(topicId, partition));
  const { memberEpoch: previousMemberEpoch } = member;
  if (revoking.size > 0 && stillOwnsAny(reported, revoking)) {
    const memberEpoch = input.revokingEpoch ?? previousMemberEpoch;
    return { ...member, state: 'UNREVOKED', memberEpoch, previousMemberEpoch, assigned: retained, revoking };
  }
  const free = new Map<string, Map<number, number>>();
  let isWaiting = false;
  for (const [topicId, partition] of eachPartition(target)) {
    if (!subscribes(topicId) || hasPartition(retained, topicId, partition)) continue;
    if (isTaken(topicId, partition)) isWaiting = true;
    else free.set(topicId, (free.get(topicId) ?? new Map<number, number>()).set(partition, assignmentEpoch));
  }
  return {
    ...member,
    state: isWaiting ? 'UNRELEASED' : 'STABLE',
    memberEpoch: assignmentEpoch,
    previousMemberEpoch,
    assigned: mergeOwned(retained, free),
    revoking: NO_PARTITIONS,
  };
}

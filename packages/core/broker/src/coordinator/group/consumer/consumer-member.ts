// The immutable state of a consumer group member (KIP-848). It is stored in two records: member metadata and
// current assignment.
//
//                  +------ the new target excludes assigned partitions ------+
//                  |                                                         v
//   joins -----> STABLE <---- revoked; all new partitions are free ------ UNREVOKED
//                  ^                                                         |
//                  |                                                         | revoked; other members
//                  +------ released ------- UNRELEASED <---------------------+ still own new partitions
//
// An UNREVOKED member keeps its epoch until it acknowledges the revocation. A member that uses the classic
// protocol differs only in having `classic` metadata.
//
// Reconciliation moves a member's current assignment towards its target, like Kafka's
// CurrentAssignmentBuilder. A member revokes partitions before it gets new ones, and gets a partition only
// after its previous owner has released it. Streams groups use the same logic for tasks.
//
//   UNREVOKED    must revoke partitions; keeps its epoch until a later heartbeat confirms the revocation
//   UNRELEASED   has the new epoch and all unowned target partitions; waits for the rest to be released
//   STABLE       has the new epoch and all its target partitions
import { type MemberProtocol, sameProtocols } from '../classic/classic-group.ts';
import { protocolBytes, textBytes } from '../member-memory.ts';
import {
  countPartitions,
  eachPartition,
  filterOwned,
  hasPartition,
  mergeOwned,
  NO_PARTITIONS,
  type OwnedPartitions,
  sameOwned,
  type TargetPartitions,
} from '../member-partitions.ts';

export type MemberState = 'STABLE' | 'UNREVOKED' | 'UNRELEASED';

/** The member epoch that a static member sends to leave temporarily and keep its partitions. */
export const LEAVE_GROUP_STATIC_MEMBER_EPOCH = -2;
export const LEAVE_GROUP_MEMBER_EPOCH = -1;

/** Additional metadata of a member that uses the classic protocol. */
interface ClassicMemberMetadata {
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
}

/** A member's current assignment and reconciliation state. Also used by streams groups. */
export interface CurrentAssignment {
  readonly memberEpoch: number;
  /**
   * The member's epoch before its last assignment change. The member still sends this epoch if the response
   * that carried `memberEpoch` was lost.
   */
  readonly previousMemberEpoch: number;
  readonly state: MemberState;
  readonly assigned: OwnedPartitions;
  /** Partitions pending revocation, which the member still owns. */
  readonly revoking: OwnedPartitions;
}

export interface ConsumerMember extends CurrentAssignment {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  /** The subscribed topic names, sorted and without duplicates. */
  readonly subscribedTopics: readonly string[];
  /** The regular expression that the member subscribes with. Empty or null if there is none. */
  readonly subscribedPattern: string | null;
  readonly rebalanceTimeoutMs: number;
  readonly serverAssignor: string | null;
  readonly classic: ClassicMemberMetadata | undefined;
}

export const newConsumerMember = (memberId: string): ConsumerMember => ({
  memberId,
  groupInstanceId: null,
  rackId: null,
  clientId: '',
  clientHost: '',
  subscribedTopics: [],
  subscribedPattern: '',
  rebalanceTimeoutMs: -1,
  serverAssignor: null,
  classic: undefined,
  memberEpoch: 0,
  previousMemberEpoch: -1,
  state: 'STABLE',
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
});

/** The member's regular expression, if it has one. */
export const getPattern = (member: ConsumerMember | undefined): string | undefined =>
  member?.subscribedPattern === '' ? undefined : (member?.subscribedPattern ?? undefined);

export const isReconciledTo = (member: CurrentAssignment, assignmentEpoch: number): boolean =>
  member.state === 'STABLE' && member.memberEpoch === assignmentEpoch;

export const sameTopics = (left: readonly string[], right: readonly string[]): boolean =>
  left === right || (left.length === right.length && left.every((topic, index) => topic === right[index]));

/** Whether both members would produce the same member metadata record. */
export const sameMetadata = (left: ConsumerMember, right: ConsumerMember): boolean =>
  left.groupInstanceId === right.groupInstanceId &&
  left.rackId === right.rackId &&
  left.clientId === right.clientId &&
  left.clientHost === right.clientHost &&
  left.subscribedPattern === right.subscribedPattern &&
  left.rebalanceTimeoutMs === right.rebalanceTimeoutMs &&
  left.serverAssignor === right.serverAssignor &&
  sameClassicMetadata(left.classic, right.classic) &&
  sameTopics(left.subscribedTopics, right.subscribedTopics);

function sameClassicMetadata(
  left: ClassicMemberMetadata | undefined,
  right: ClassicMemberMetadata | undefined,
): boolean {
  if (left === undefined || right === undefined) return left === right;
  return left.sessionTimeoutMs === right.sessionTimeoutMs && sameProtocols(left.protocols, right.protocols);
}

/** Whether both members would produce the same current assignment record. */
export const sameAssignment = (left: CurrentAssignment, right: CurrentAssignment): boolean =>
  left.memberEpoch === right.memberEpoch &&
  left.previousMemberEpoch === right.previousMemberEpoch &&
  left.state === right.state &&
  sameOwned(left.assigned, right.assigned) &&
  sameOwned(left.revoking, right.revoking);

const CONSUMER_MEMBER_BYTES = 2000;
/** The number of maps that hold each owned partition: the member's assignment and the group's owner index. */
const MAPS_PER_OWNED_PARTITION = 2;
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
  const owned =
    (partitionBytes(member.assigned) + partitionBytes(member.revoking)) * MAPS_PER_OWNED_PARTITION;
  return CONSUMER_MEMBER_BYTES + textBytes(member) + protocolBytes(member.classic?.protocols ?? []) + owned;
}

/** Estimates the memory used by a resolved regular expression. */
export const patternBytes = (resolved: { readonly topics: readonly string[] } | undefined): number =>
  resolved === undefined ? 0 : textBytes(resolved);

export interface ReconcileInput {
  readonly assignmentEpoch: number;
  readonly target: TargetPartitions;
  /**
   * Returns true if the member subscribes to the topic. The check is needed because `target` may have been
   * computed before a subscription change.
   */
  readonly subscribes: (topicId: string) => boolean;
  readonly subscriptionChanged: boolean;
  /** Whether another member still owns the partition. */
  readonly isTaken: (topicId: string, partition: number) => boolean;
  /** The partitions that the member reports as owned, or undefined if the request omits them. */
  readonly reported: TargetPartitions | undefined;
  /**
   * The epoch that the member gets when it enters the UNREVOKED state. By default, the member keeps its
   * current epoch.
   */
  readonly revokingEpoch?: number;
}

/**
 * Moves the member's assignment one step towards its target, if possible, and returns the resulting member.
 */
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
function withoutUnsubscribed<Member extends CurrentAssignment>(
  member: Member,
  input: ReconcileInput,
): Member {
  const unsubscribed = filterOwned(member.assigned, (topicId) => !input.subscribes(topicId));
  if (unsubscribed.size === 0) return member;
  const assigned = filterOwned(member.assigned, (topicId) => input.subscribes(topicId));
  const revoking = mergeOwned(member.revoking, unsubscribed);
  const { memberEpoch } = member;
  return stillOwnsAny(input.reported, revoking)
    ? { ...member, state: 'UNREVOKED', previousMemberEpoch: memberEpoch, assigned, revoking }
    : { ...member, previousMemberEpoch: memberEpoch, assigned };
}

function computeNextAssignment<Member extends CurrentAssignment>(
  member: Member,
  input: ReconcileInput,
): Member {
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

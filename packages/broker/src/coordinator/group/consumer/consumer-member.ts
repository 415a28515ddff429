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
import type { MemberProtocol } from '../classic-member.ts';
import { sameProtocols } from '../classic-group.ts';
import { NO_PARTITIONS, sameOwned, type OwnedPartitions } from './member-partitions.ts';

export type MemberState = 'STABLE' | 'UNREVOKED' | 'UNRELEASED';

/** Sent by a static member that leaves temporarily and keeps its partitions. */
export const LEAVE_GROUP_STATIC_MEMBER_EPOCH = -2;
export const LEAVE_GROUP_MEMBER_EPOCH = -1;

/** Additional metadata of a member that uses the classic protocol. */
export interface ClassicMemberMetadata {
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
}

/** A member's current assignment and reconciliation state. Also used by streams groups. */
export interface CurrentAssignment {
  readonly memberEpoch: number;
  /** The member may still send this epoch if a response was lost. */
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
  /** Sorted and without duplicates. */
  readonly subscribedTopics: readonly string[];
  /** A regular expression. Empty or null if there is none. */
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
  left === right || (left.length === right.length && left.every((topic, at) => topic === right[at]));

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

function sameClassicMetadata(left: ClassicMemberMetadata | undefined, right: ClassicMemberMetadata | undefined): boolean {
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

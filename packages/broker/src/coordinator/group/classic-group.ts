// The immutable state of a classic group (JoinGroup, SyncGroup, Heartbeat, LeaveGroup) and its members.
//
//           first member joins                    all joined, or timeout
//   Empty ---------------------> PreparingRebalance ------------------> CompletingRebalance
//     ^                            |      ^    ^                           |       |
//     |      no members left       |      |    +---- membership change ----+       | leader's SyncGroup
//     +----------------------------+      |                                        v
//                                         +--------- membership change -------- Stable
//
// Kafka's Dead state is represented by the absence of the group.
//
// The group is written as a GroupMetadataValue when it becomes Empty or Stable. The record holds the
// generation, protocol, leader, and each member's subscription and assignment. PreparingRebalance is also
// stored when a member leaves and others remain. Pending joins, unselected protocols and deadlines exist only
// in memory. After a restart, members of the last stable generation continue without rejoining, and members
// that were rebalancing retry.
//
// Invariants:
// - The leader is a member, unless the group has no members.
// - A member ID is either pending or joined, never both. An instance ID belongs to one member.
// - Members await a join only in PreparingRebalance, and await a sync only in CompletingRebalance.
// - Each completed join phase increments the generation by one.
import type { ClassicMember, MemberProtocol } from './classic-member.ts';
import { GroupMembers } from './group-members.ts';

export type { ClassicMember, MemberProtocol } from './classic-member.ts';
import type { PackedNames } from './packed-names.ts';

export type ClassicGroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable';

/** When the join phase ends. Times are monotonic milliseconds. */
export type JoinDeadline =
  /**
   * The first rebalance of an empty group. It is extended by `delayMs` while new members keep joining, for at
   * most `remainingMs` in total.
   */
  | {
      readonly kind: 'initial';
      readonly atMs: number;
      readonly delayMs: number;
      readonly remainingMs: number;
    }
  | { readonly kind: 'rebalance'; readonly atMs: number };

export interface ClassicGroup {
  readonly groupId: string;
  readonly state: ClassicGroupState;
  /**
   * When the group entered this state, in milliseconds since the Unix epoch. -1 if loaded from an old record.
   */
  readonly stateTimestampMs: number;
  readonly generationId: number;
  /**
   * For example `consumer` or `connect`. Null if the group only has committed offsets and no member has ever
   * joined.
   */
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly leaderId: string | null;
  readonly members: GroupMembers;
  /** Member IDs that were issued (KIP-394) but not yet used to join. */
  readonly pendingJoin: ReadonlySet<string>;
  /** Members that have not fetched their assignment in this generation. */
  readonly pendingSync: ReadonlySet<string>;
  /** True if the group was empty when this join phase began. */
  readonly initialRebalance: boolean;
  /** True if a member joined since the initial delay was last extended. */
  readonly newMemberAdded: boolean;
  readonly joinDeadline: JoinDeadline | undefined;
  /** When the members in `pendingSync` are removed, in monotonic milliseconds. */
  readonly syncDeadlineMs: number | undefined;
  /** The topics that the members of a `consumer` group subscribe to. Undefined if unknown. */
  readonly subscribedTopics: PackedNames | undefined;
}

export const NO_ASSIGNMENT: Uint8Array = new Uint8Array(0);
const NO_MEMBER_IDS: ReadonlySet<string> = new Set();

/** Creates a group without members, for a first join or a first offset commit. */
export function emptyGroup(groupId: string, nowMs: number): ClassicGroup {
  return {
    groupId,
    state: 'Empty',
    stateTimestampMs: nowMs,
    generationId: 0,
    protocolType: null,
    protocolName: null,
    leaderId: null,
    members: GroupMembers.EMPTY,
    pendingJoin: NO_MEMBER_IDS,
    pendingSync: NO_MEMBER_IDS,
    initialRebalance: false,
    newMemberAdded: false,
    joinDeadline: undefined,
    syncDeadlineMs: undefined,
    subscribedTopics: undefined,
  };
}

export type MembershipError = 'UNKNOWN_MEMBER_ID' | 'FENCED_INSTANCE_ID';

/** Looks up a member. Returns FENCED_INSTANCE_ID if the instance ID now belongs to another member. */
export function findMember(
  group: ClassicGroup,
  memberId: string,
  groupInstanceId: string | null,
): ClassicMember | MembershipError {
  if (groupInstanceId !== null) {
    const holder = group.members.getByInstanceId(groupInstanceId);
    if (holder === undefined) return 'UNKNOWN_MEMBER_ID';
    if (holder.memberId !== memberId) return 'FENCED_INSTANCE_ID';
    return holder;
  }
  return group.members.get(memberId) ?? 'UNKNOWN_MEMBER_ID';
}

export const isLeader = (group: ClassicGroup, memberId: string): boolean => group.leaderId === memberId;

/** The largest rebalance timeout of all members. */
export function rebalanceTimeoutMs(group: ClassicGroup): number {
  let largest = 0;
  for (const member of group.members.values()) largest = Math.max(largest, member.rebalanceTimeoutMs);
  return largest;
}

/** True if every member has rejoined and every issued member ID has been used. */
export const allMembersJoined = (group: ClassicGroup): boolean =>
  group.pendingJoin.size === 0 && group.members.awaitingJoin === group.members.size;

/** Whether a member with these protocols is compatible with the current members. */
export function supportsProtocols(
  group: ClassicGroup,
  protocolType: string,
  protocols: readonly MemberProtocol[],
): boolean {
  if (group.state === 'Empty') return protocolType !== '' && protocols.length > 0;
  if (group.protocolType !== protocolType) return false;
  return protocols.some(({ name }) => group.members.countSupporting(name) === group.members.size);
}

/** Selects, by vote, a protocol that all members support. Returns undefined if they have none in common. */
export function selectProtocol(group: ClassicGroup): string | undefined {
  const members = [...group.members.values()];
  const votes = new Map<string, number>();
  for (const { name } of members[0]?.protocols ?? [])
    if (group.members.countSupporting(name) === group.members.size) votes.set(name, 0);
  for (const member of members) {
    const choice = member.protocols.find(({ name }) => votes.has(name));
    if (choice !== undefined) votes.set(choice.name, (votes.get(choice.name) ?? 0) + 1);
  }
  let selected: string | undefined;
  for (const [name, count] of votes)
    if (selected === undefined || count > (votes.get(selected) ?? 0)) selected = name;
  return selected;
}

/** Returns the member's metadata for the protocol, or empty bytes if the member does not support it. */
export const memberMetadata = (member: ClassicMember, protocolName: string | null): Uint8Array =>
  member.protocols.find(({ name }) => name === protocolName)?.metadata ?? NO_ASSIGNMENT;

/** Equal names and metadata, in the same order of preference. */
export function sameProtocols(left: readonly MemberProtocol[], right: readonly MemberProtocol[]): boolean {
  return (
    left.length === right.length &&
    left.every((protocol, index) => {
      const other = right[index];
      return (
        other !== undefined && other.name === protocol.name && sameBytes(other.metadata, protocol.metadata)
      );
    })
  );
}

function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index]);
}

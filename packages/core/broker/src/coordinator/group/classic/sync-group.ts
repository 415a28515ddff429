// Handles SyncGroup, Heartbeat and LeaveGroup for classic groups.
//
// The leader's SyncGroup supplies all assignments and makes the group Stable. The coordinator then writes the
// group's record, and the members receive their assignments once that record is durable.
import type { ErrorName } from '@moldau/protocol';
import type { ClassicGroupTransition, SyncGroupResult } from './classic-group-transition.ts';
import { type ClassicGroup, findMember, isLeader, NO_ASSIGNMENT } from './classic-group.ts';
import { removeAndRebalance } from './rebalance.ts';

export interface SyncRequest {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
  /** The protocol type and name that the client expects. Null before v5. */
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

export function syncGroup(transition: ClassicGroupTransition, request: SyncRequest): void {
  const error = validateSync(transition.group, request);
  if (error !== undefined) {
    transition.reply({ error } satisfies SyncGroupResult);
    return;
  }
  removePendingSync(transition, request.memberId);
  if (transition.group.state === 'Stable') {
    transition.reply(buildSyncResult(transition.group, request.memberId));
    return;
  }
  setPendingSyncRequest(transition, request.memberId);
  if (isLeader(transition.group, request.memberId)) assign(transition, request);
}

function validateSync(group: ClassicGroup, request: SyncRequest): ErrorName | undefined {
  if (group.state === 'Empty') return 'UNKNOWN_MEMBER_ID';
  const member = findMember(group, request.memberId, request.groupInstanceId);
  if (typeof member === 'string') return member;
  if (request.generationId !== group.generationId) return 'ILLEGAL_GENERATION';
  if (differs(request.protocolType, group.protocolType) || differs(request.protocolName, group.protocolName))
    return 'INCONSISTENT_GROUP_PROTOCOL';
  if (group.state === 'PreparingRebalance') return 'REBALANCE_IN_PROGRESS';
  return undefined;
}

const differs = (received: string | null, actual: string | null): boolean =>
  received !== null && actual !== null && received !== actual;

function removePendingSync(transition: ClassicGroupTransition, memberId: string): void {
  const pendingSync = new Set(transition.group.pendingSync);
  if (!pendingSync.delete(memberId)) return;
  transition.update({ pendingSync });
  if (pendingSync.size === 0) transition.update({ syncDeadlineMs: undefined });
}

function setPendingSyncRequest(transition: ClassicGroupTransition, memberId: string): void {
  const member = transition.group.members.get(memberId);
  if (member === undefined) return;
  // Fail any earlier SyncGroup of this member. That request's connection is probably closed.
  transition.replyToSync(member, { error: 'REBALANCE_IN_PROGRESS' });
  transition.updateMember(member, { awaitingSync: transition.context.reply });
}

/**
 * Applies the leader's assignments and responds to pending SyncGroup requests. A member that the leader
 * omitted gets an empty assignment.
 */
function assign(transition: ClassicGroupTransition, request: SyncRequest): void {
  const assignments = new Map(request.assignments.map(({ memberId, assignment }) => [memberId, assignment]));
  transition.mapMembers((member) => ({
    ...member,
    assignment: assignments.get(member.memberId) ?? NO_ASSIGNMENT,
  }));
  const assigned = transition.group;
  transition.mapMembers((member) => {
    if (transition.replyToSync(member, buildSyncResult(assigned, member.memberId)))
      transition.startSession(member.memberId, member.sessionTimeoutMs);
    return { ...member, awaitingSync: undefined };
  });
  transition.transitionTo('Stable');
  transition.store();
}

const buildSyncResult = (group: ClassicGroup, memberId: string): SyncGroupResult => ({
  protocolType: group.protocolType,
  protocolName: group.protocolName,
  assignment: group.members.get(memberId)?.assignment ?? NO_ASSIGNMENT,
});

export interface ClassicHeartbeatRequest {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
}

/**
 * Handles Heartbeat. Extends the member's session and reports whether the member must rejoin. Never changes
 * the group.
 */
export function heartbeat(transition: ClassicGroupTransition, request: ClassicHeartbeatRequest): ErrorName {
  const { group } = transition;
  const member = findMember(group, request.memberId, request.groupInstanceId);
  if (typeof member === 'string') return member;
  if (request.generationId !== group.generationId) return 'ILLEGAL_GENERATION';
  if (group.state === 'Empty') return 'UNKNOWN_MEMBER_ID';
  transition.startSession(member.memberId, member.sessionTimeoutMs);
  return group.state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE';
}

/**
 * The coordinator writes a record when a member leaves only if the group had at most this many members. Each
 * record lists all members, so the bytes written would be quadratic in the group size if all members left one
 * by one.
 */
const MAX_STORED_MEMBERS = 100;

export interface LeavingMember {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}

export interface LeaveGroupResult extends LeavingMember {
  readonly error: ErrorName;
}

/**
 * Removes one or more members and triggers a single rebalance. An administrator may identify a static member
 * by its instance ID alone.
 *
 * Unlike Kafka, the coordinator writes the group's record as soon as a member leaves, unless the group is
 * large (see `MAX_STORED_MEMBERS`). Without that record, a restart during the rebalance would restore the
 * member, and the group would wait for the member's session to expire.
 */
export function leaveGroup(
  transition: ClassicGroupTransition,
  leaving: readonly LeavingMember[],
): LeaveGroupResult[] {
  const removed = new Set<string>();
  const responses = leaving.map(({ memberId, groupInstanceId }) => {
    const found = findLeavingMember(transition, removed, memberId, groupInstanceId);
    if (found.error === 'NONE') removed.add(found.memberId);
    return { memberId, groupInstanceId, error: found.error };
  });
  if (removed.size === 0) return responses;
  const { members } = transition.group;
  const removesStoredMember = [...removed].some((memberId) => members.get(memberId)?.isNew === false);
  removeAndRebalance(transition, removed);
  if (removesStoredMember && members.size <= MAX_STORED_MEMBERS) transition.storeRebalancing();
  return responses;
}

function findLeavingMember(
  transition: ClassicGroupTransition,
  removed: ReadonlySet<string>,
  memberId: string,
  groupInstanceId: string | null,
): { readonly error: ErrorName; readonly memberId: string } {
  const { group } = transition;
  if (memberId !== '' && group.pendingJoin.has(memberId) && !removed.has(memberId))
    return { error: 'NONE', memberId };
  const member =
    memberId === ''
      ? groupInstanceId !== null && group.members.getByInstanceId(groupInstanceId)
      : findMember(group, memberId, groupInstanceId);
  if (member === false || member === undefined) return { error: 'UNKNOWN_MEMBER_ID', memberId };
  if (typeof member === 'string') return { error: member, memberId };
  return removed.has(member.memberId)
    ? { error: 'UNKNOWN_MEMBER_ID', memberId }
    : { error: 'NONE', memberId: member.memberId };
}

// Handles SyncGroup, Heartbeat and LeaveGroup for classic groups.
//
// The leader's SyncGroup supplies all assignments and makes the group Stable. The generation is then stored,
// and the members receive their assignments once the record is durable.
import type { ClassicGroup } from './classic-group.ts';
import { findMember, isLeader, NO_ASSIGNMENT } from './classic-group.ts';
import type { SyncGroupResult } from './group-answer.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { ClassicGroupTransition } from './group-transition.ts';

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
  awaitSync(transition, request.memberId);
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

function awaitSync(transition: ClassicGroupTransition, memberId: string): void {
  const member = transition.group.members.get(memberId);
  if (member === undefined) return;
  // Fail any earlier SyncGroup of this member. Its connection is probably closed.
  transition.replyToSync(member, { error: 'REBALANCE_IN_PROGRESS' });
  transition.updateMember(member, { awaitingSync: transition.context.reply });
}

/**
 * Applies the leader's assignments and responds to pending SyncGroup requests. Omitted members get an empty
 * assignment.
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

// The rebalance state machine of a classic group. Every function updates a ClassicGroupTransition.
//
//   prepareRebalance   starts the join phase after a member joins, leaves or changes
//   completeJoin       ends the join phase, removes missing members and announces the new generation
//   expireDeadlines    handles session, join and sync timeouts
import assert from 'node:assert/strict';
import { nextInt32 } from '../../../resources/int32-counter.ts';
import type { ClassicGroupTransition, JoinedMember, JoinGroupResult } from './classic-group-transition.ts';
import {
  allMembersJoined,
  type ClassicGroup,
  type ClassicMember,
  computeSubscribedTopics,
  isLeader,
  memberMetadata,
  NO_ASSIGNMENT,
  rebalanceTimeoutMs,
  selectProtocol,
} from './classic-group.ts';

/** Starts a rebalance. If one is already in progress, completes its join phase if possible. */
export function rebalanceOrCompleteJoin(transition: ClassicGroupTransition): void {
  if (transition.group.state === 'PreparingRebalance') maybeCompleteJoin(transition);
  else prepareRebalance(transition);
}

/**
 * Ends the join phase if all members have joined. Does nothing during the initial rebalance of a previously
 * empty group, because that rebalance waits for `group.initial.rebalance.delay.ms`.
 */
export function maybeCompleteJoin(transition: ClassicGroupTransition): void {
  const { group } = transition;
  if (group.state === 'PreparingRebalance' && !group.initialRebalance && allMembersJoined(group))
    completeJoin(transition);
}

/** Starts the join phase. */
export function prepareRebalance(transition: ClassicGroupTransition): void {
  const { context, config } = transition;
  const previousState = transition.group.state;
  assert(previousState !== 'PreparingRebalance', 'the group is already in PreparingRebalance');
  if (previousState === 'CompletingRebalance') failPendingSyncs(transition);
  transition.update({
    pendingSync: new Set(),
    syncDeadlineMs: undefined,
    initialRebalance: previousState === 'Empty',
  });
  transition.transitionTo('PreparingRebalance');
  if (previousState === 'Empty') {
    const delayMs = config.initialRebalanceDelayMs;
    const remainingMs = Math.max(rebalanceTimeoutMs(transition.group) - delayMs, 0);
    transition.update({
      joinDeadline: { kind: 'initial', atMs: context.monotonicMs + delayMs, delayMs, remainingMs },
    });
  } else if (allMembersJoined(transition.group)) completeJoin(transition);
  else setJoinDeadline(transition);
}

/** Sets the deadline of the join phase. */
export function setJoinDeadline(transition: ClassicGroupTransition): void {
  const atMs = transition.context.monotonicMs + rebalanceTimeoutMs(transition.group);
  transition.update({ joinDeadline: { kind: 'rebalance', atMs } });
}

/** Fails all pending SyncGroup requests, so that the members rejoin. */
function failPendingSyncs(transition: ClassicGroupTransition): void {
  transition.mapMembers((member) => {
    if (transition.replyToSync(member, { error: 'REBALANCE_IN_PROGRESS' }))
      transition.startSession(member.memberId, member.sessionTimeoutMs);
    return { ...member, assignment: NO_ASSIGNMENT, awaitingSync: undefined };
  });
}

/**
 * Ends the join phase. Removes dynamic members that have not rejoined. Static members remain until their
 * sessions expire. If no members remain, the group is stored as Empty. If members remain but none has
 * rejoined, the join phase is extended. Otherwise the coordinator responds to the pending JoinGroup requests
 * and waits for the leader's SyncGroup.
 */
function completeJoin(transition: ClassicGroupTransition): void {
  transition.update({ joinDeadline: undefined });
  const missing = [...transition.group.members.values()].filter(
    (member) => member.awaitingJoin === undefined && member.groupInstanceId === null,
  );
  if (missing.length > 0) transition.remove(new Set(missing.map(({ memberId }) => memberId)));
  if (!electJoinedLeader(transition) && transition.group.members.size > 0) {
    // Only static members remain and none has rejoined. Wait until one of them rejoins or their sessions
    // expire.
    setJoinDeadline(transition);
    return;
  }
  transition.update({
    generationId: nextInt32(transition.group.generationId),
    pendingSync: new Set([...transition.group.members.values()].map(({ memberId }) => memberId)),
    initialRebalance: false,
    newMemberAdded: false,
    protocolName: null,
  });
  if (transition.group.members.size === 0) {
    transition.update({ subscribedTopics: computeSubscribedTopics(transition.group) });
    transition.transitionTo('Empty');
    transition.store();
    return;
  }
  const protocolName = selectProtocol(transition.group);
  assert(protocolName !== undefined, 'the members must have a protocol in common');
  transition.update({ protocolName });
  transition.update({ subscribedTopics: computeSubscribedTopics(transition.group) });
  transition.transitionTo('CompletingRebalance');
  announceGeneration(transition);
}

/** Ensures that the leader is a member that has rejoined. Returns false if no member has rejoined. */
function electJoinedLeader(transition: ClassicGroupTransition): boolean {
  const { leaderId, members } = transition.group;
  if (leaderId === null) return false;
  if (members.get(leaderId)?.awaitingJoin !== undefined) return true;
  for (const member of members.values()) {
    if (member.awaitingJoin === undefined) continue;
    transition.update({ leaderId: member.memberId });
    return true;
  }
  return false;
}

function announceGeneration(transition: ClassicGroupTransition): void {
  const { group } = transition;
  transition.mapMembers((member) => {
    transition.replyToJoin(member, buildJoinResult(group, member));
    transition.startSession(member.memberId, member.sessionTimeoutMs);
    return { ...member, awaitingJoin: undefined, isNew: false };
  });
  transition.update({ syncDeadlineMs: transition.context.monotonicMs + rebalanceTimeoutMs(group) });
}

/** Builds a member's JoinGroup result for the current generation. Only the leader gets the member list. */
export function buildJoinResult(group: ClassicGroup, member: ClassicMember): JoinGroupResult {
  return {
    memberId: member.memberId,
    generationId: group.generationId,
    protocolType: group.protocolType,
    protocolName: group.protocolName,
    leader: group.leaderId ?? '',
    members: isLeader(group, member.memberId) ? joinedMembers(group) : [],
  };
}

export const joinedMembers = (group: ClassicGroup): JoinedMember[] =>
  [...group.members.values()].map((member) => ({
    memberId: member.memberId,
    groupInstanceId: member.groupInstanceId,
    metadata: memberMetadata(member, group.protocolName),
  }));

/** Removes members and rebalances the remaining ones if necessary. */
export function removeAndRebalance(transition: ClassicGroupTransition, memberIds: ReadonlySet<string>): void {
  const removesMembers = [...memberIds].some((memberId) => transition.group.members.has(memberId));
  transition.remove(memberIds);
  const { state } = transition.group;
  if (state === 'PreparingRebalance') maybeCompleteJoin(transition);
  else if (state !== 'Empty' && removesMembers) prepareRebalance(transition);
}

/**
 * Handles all deadlines up to `context.monotonicMs`.
 *
 * @param expiredSessions the member IDs, joined or pending, whose sessions have expired. A member that is
 *   waiting for a JoinGroup or SyncGroup response is not removed, unless it is new to the group.
 */
export function expireDeadlines(transition: ClassicGroupTransition, expiredSessions: Iterable<string>): void {
  const { members, pendingJoin, state } = transition.group;
  const expired = [...expiredSessions].filter((memberId) => {
    const member = members.get(memberId);
    return member === undefined ? pendingJoin.has(memberId) : !isExemptFromSessionExpiry(member);
  });
  if (expired.length > 0) {
    transition.remove(new Set(expired));
    // As in Kafka, a session expiry ends the join phase if all remaining members have joined, even during the
    // initial rebalance delay. A LeaveGroup does not cut that delay short.
    if (state === 'PreparingRebalance') {
      if (allMembersJoined(transition.group)) completeJoin(transition);
    } else if (state !== 'Empty' && transition.group.members !== members) prepareRebalance(transition);
  }
  expireJoinPhase(transition);
  expireSyncs(transition);
}

const isExemptFromSessionExpiry = (member: ClassicMember): boolean =>
  !member.isNew && (member.awaitingJoin !== undefined || member.awaitingSync !== undefined);

function expireJoinPhase(transition: ClassicGroupTransition): void {
  const { context, config, group } = transition;
  const deadline = group.joinDeadline;
  if (deadline === undefined || deadline.atMs > context.monotonicMs) return;
  if (deadline.kind === 'rebalance' || !group.newMemberAdded || deadline.remainingMs === 0) {
    completeJoin(transition);
    return;
  }
  const delayMs = Math.min(config.initialRebalanceDelayMs, deadline.remainingMs);
  const remainingMs = Math.max(deadline.remainingMs - deadline.delayMs, 0);
  transition.update({
    newMemberAdded: false,
    joinDeadline: { kind: 'initial', atMs: context.monotonicMs + delayMs, delayMs, remainingMs },
  });
}

function expireSyncs(transition: ClassicGroupTransition): void {
  const { context, group } = transition;
  if (group.syncDeadlineMs === undefined || group.syncDeadlineMs > context.monotonicMs) return;
  transition.update({ syncDeadlineMs: undefined });
  if (group.pendingSync.size > 0) removeAndRebalance(transition, group.pendingSync);
}

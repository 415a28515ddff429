// Handles JoinGroup for classic groups. The behaviour depends on the IDs in the request:
//
// - No member ID and no instance ID: from v4, the client gets a member ID and must retry with it
//   (MEMBER_ID_REQUIRED, KIP-394). A client that disconnects before retrying therefore never becomes a
//   member. Clients that use older versions join immediately.
// - An instance ID only: the client joins with a new member ID. If another member holds the instance ID, the
//   client replaces that member.
// - A member ID: if the ID is pending (issued but not yet used), the client becomes a member. If the ID
//   belongs to an existing member, that member rejoins.
// The response is sent immediately if no rebalance is needed, and otherwise when the join phase ends.
import type { ErrorName } from '@moldau/protocol';
import type { Random } from '@moldau/runtime';
import { protocolBytes } from '../member-memory.ts';
import type { ClassicGroupTransition } from './classic-group-transition.ts';
import {
  type ClassicGroup,
  type ClassicMember,
  findMember,
  isLeader,
  type MemberProtocol,
  NO_ASSIGNMENT,
  sameProtocols,
  selectProtocol,
  supportsProtocols,
} from './classic-group.ts';
import {
  buildJoinResult,
  joinedMembers,
  maybeCompleteJoin,
  prepareRebalance,
  rebalanceOrCompleteJoin,
} from './rebalance.ts';

/** The maximum length of a member ID's prefix. It keeps the ID within the protocol's string length limit. */
const MAX_PREFIX_LENGTH = 8_192;

/**
 * Generates an unguessable member ID, `<prefix>-<uuid>`. The prefix is the client ID, or the instance ID of a
 * static member.
 */
const newMemberId = (random: Random, prefix: string): string =>
  `${prefix.slice(0, MAX_PREFIX_LENGTH)}-${newUuid(random)}`;

/** From this version on, the response can instruct the leader to skip the assignment (KIP-814). */
const SKIP_ASSIGNMENT_VERSION = 9;

/** A JoinGroup request and the client's identity. */
export interface JoinRequest {
  readonly apiVersion: number;
  readonly clientId: string;
  readonly clientHost: string;
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  readonly protocols: readonly MemberProtocol[];
}

/**
 * Adds the client to the group, or handles the rejoin of an existing member.
 *
 * @param isNewGroup true if this request creates the group. The group is then stored, so that it survives a
 *   restart even if no join completes.
 */
export function joinGroup(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  isNewGroup: boolean,
): void {
  const error = validateJoin(transition, request);
  if (error !== undefined) {
    // Remove the rejected member so that the rebalance does not wait for it.
    if (error === 'GROUP_MAX_SIZE_REACHED') transition.remove(new Set([request.memberId]));
    transition.reply({ error, memberId: error === 'GROUP_MAX_SIZE_REACHED' ? '' : request.memberId });
  } else if (isNewGroup) {
    transition.store();
    joinWithoutId(transition, request);
  } else if (request.memberId === '') joinWithoutId(transition, request);
  else if (request.groupInstanceId === null && transition.group.pendingJoin.has(request.memberId))
    addMember(transition, request, request.memberId);
  else rejoin(transition, request);
}

/** Generates a version 4 UUID in the 8-4-4-4-12 hexadecimal form. */
export function newUuid(random: Random): string {
  const bytes = random.bytes(16);
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}

/**
 * Replaces `oldMember`, which holds the instance ID, with the joining client. `memberId` is the client's new
 * member ID.
 *
 * Static membership (KIP-345). A restarted client joins with its instance ID but no member ID. The client
 * gets a new member ID, replaces the old member and inherits the old member's assignment. The old member ID
 * is fenced.
 */
function replaceStaticMember(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  oldMember: ClassicMember,
  memberId: string,
): void {
  const previousLeaderId = transition.group.leaderId;
  swapMember(transition, request, oldMember, memberId);
  switch (transition.group.state) {
    case 'Stable':
      if (selectProtocol(transition.group) === transition.group.protocolName)
        keepGeneration(transition, request, memberId, previousLeaderId);
      else prepareRebalance(transition);
      return;
    case 'CompletingRebalance':
      // The leader received the old member ID and would assign partitions to it, so the group must rebalance.
      prepareRebalance(transition);
      return;
    case 'PreparingRebalance':
    case 'Empty':
      maybeCompleteJoin(transition);
  }
}

function swapMember(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  oldMember: ClassicMember,
  memberId: string,
): void {
  transition.replyToJoin(oldMember, { error: 'FENCED_INSTANCE_ID', memberId: oldMember.memberId });
  transition.replyToSync(oldMember, { error: 'FENCED_INSTANCE_ID' });
  const { group } = transition;
  const members = group.members.without(oldMember.memberId).with({
    ...oldMember,
    memberId,
    protocols: request.protocols,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    sessionTimeoutMs: request.sessionTimeoutMs,
    isNew: false,
    awaitingJoin: transition.context.reply,
    awaitingSync: undefined,
  });
  const pendingSync = new Set(group.pendingSync);
  // As in Kafka, the new member may continue in this generation without sending SyncGroup.
  pendingSync.delete(oldMember.memberId);
  transition.update({
    members,
    pendingSync,
    leaderId: isLeader(group, oldMember.memberId) ? memberId : group.leaderId,
  });
  transition.startSession(memberId, oldMember.sessionTimeoutMs);
}

/**
 * Completes the replacement of a static member without a rebalance. Stores the group with the new member ID
 * and responds with the current generation.
 */
function keepGeneration(
  transition: ClassicGroupTransition,
  request: JoinRequest,
  memberId: string,
  previousLeaderId: string | null,
): void {
  const member = transition.group.members.get(memberId);
  if (member === undefined) return;
  transition.updateMember(member, { awaitingJoin: undefined });
  const { group } = transition;
  transition.store();
  const supportsSkipAssignment = request.apiVersion >= SKIP_ASSIGNMENT_VERSION;
  const skipAssignment = supportsSkipAssignment && isLeader(group, memberId);
  transition.reply({
    memberId,
    generationId: group.generationId,
    protocolType: group.protocolType,
    protocolName: group.protocolName,
    // A client that does not support KIP-814 would compute a needless assignment if it saw its own ID as the
    // leader. Such a client therefore gets the leader ID from before the replacement.
    leader: (supportsSkipAssignment ? group.leaderId : previousLeaderId) ?? '',
    skipAssignment,
    members: skipAssignment ? joinedMembers(group) : [],
  });
}

/** From this version on, a new dynamic member must retry with the member ID that it is given. */
export const MEMBER_ID_REQUIRED_VERSION = 4;

function validateJoin(transition: ClassicGroupTransition, request: JoinRequest): ErrorName | undefined {
  const { group, config } = transition;
  if (!acceptsJoiningMember(group, request.memberId, config.maxGroupSize)) return 'GROUP_MAX_SIZE_REACHED';
  if (!supportsProtocols(group, request.protocolType, request.protocols))
    return 'INCONSISTENT_GROUP_PROTOCOL';
  if (protocolBytes(request.protocols) > config.maxMemberMetadataBytes) return 'MESSAGE_TOO_LARGE';
  return undefined;
}

/**
 * Returns true if the group has capacity for the member. During a join phase, only the members that have
 * rejoined are counted. So if `group.max.size` was lowered below the group's size, the last members to rejoin
 * are rejected.
 */
function acceptsJoiningMember(group: ClassicGroup, memberId: string, maxGroupSize: number): boolean {
  if (group.state === 'Empty') return true;
  const member = group.members.get(memberId);
  if (group.state !== 'PreparingRebalance') return member !== undefined || group.members.size < maxGroupSize;
  return member?.awaitingJoin !== undefined || group.members.awaitingJoin < maxGroupSize;
}

function joinWithoutId(transition: ClassicGroupTransition, request: JoinRequest): void {
  const { context, group, config } = transition;
  const memberId = newMemberId(context.random, request.groupInstanceId ?? request.clientId);
  if (request.groupInstanceId !== null) {
    const oldMember = group.members.getByInstanceId(request.groupInstanceId);
    if (oldMember === undefined) addMember(transition, request, memberId);
    else replaceStaticMember(transition, request, oldMember, memberId);
  } else if (request.apiVersion < MEMBER_ID_REQUIRED_VERSION) addMember(transition, request, memberId);
  else if (group.pendingJoin.size >= config.maxPendingMembers)
    transition.reply({ error: 'GROUP_MAX_SIZE_REACHED', memberId: '' });
  else {
    transition.update({ pendingJoin: new Set(group.pendingJoin).add(memberId) });
    transition.startSession(memberId, request.sessionTimeoutMs);
    transition.reply({ error: 'MEMBER_ID_REQUIRED', memberId });
  }
}

function addMember(transition: ClassicGroupTransition, request: JoinRequest, memberId: string): void {
  const { group, config } = transition;
  if (group.state === 'PreparingRebalance' && group.initialRebalance)
    transition.update({ newMemberAdded: true });
  transition.putMember(newClassicMember(transition, request, memberId));
  transition.update({
    pendingJoin: group.pendingJoin.has(memberId)
      ? group.pendingJoin.difference(new Set([memberId]))
      : group.pendingJoin,
    protocolType: group.members.size === 0 ? request.protocolType : group.protocolType,
    leaderId: group.leaderId ?? memberId,
  });
  transition.startSession(memberId, config.newMemberJoinTimeoutMs);
  rebalanceOrCompleteJoin(transition);
}

const newClassicMember = (
  transition: ClassicGroupTransition,
  request: JoinRequest,
  memberId: string,
): ClassicMember => ({
  memberId,
  groupInstanceId: request.groupInstanceId,
  clientId: request.clientId,
  clientHost: request.clientHost,
  rebalanceTimeoutMs: request.rebalanceTimeoutMs,
  sessionTimeoutMs: request.sessionTimeoutMs,
  protocols: request.protocols,
  assignment: NO_ASSIGNMENT,
  isNew: true,
  awaitingJoin: transition.context.reply,
  awaitingSync: undefined,
});

function rejoin(transition: ClassicGroupTransition, request: JoinRequest): void {
  const { group } = transition;
  const member = findMember(group, request.memberId, request.groupInstanceId);
  if (typeof member === 'string') {
    transition.reply({ error: member, memberId: request.memberId });
    return;
  }
  const changed = !sameProtocols(member.protocols, request.protocols);
  switch (group.state) {
    case 'PreparingRebalance':
      setPendingJoinRequest(transition, member, request);
      rebalanceOrCompleteJoin(transition);
      return;
    case 'CompletingRebalance':
      // If the member's protocols are unchanged, the client probably lost the JoinGroup response, so send the
      // response again.
      if (!changed) transition.reply(buildJoinResult(group, member));
      else rejoinAndRebalance(transition, member, request);
      return;
    case 'Stable':
      // A leader rejoins to request a new assignment, for example after topic metadata has changed.
      if (isLeader(group, member.memberId) || changed) rejoinAndRebalance(transition, member, request);
      else transition.reply(buildJoinResult(group, member));
      return;
    case 'Empty':
      transition.reply({ error: 'UNKNOWN_MEMBER_ID', memberId: request.memberId });
  }
}

function rejoinAndRebalance(
  transition: ClassicGroupTransition,
  member: ClassicMember,
  request: JoinRequest,
): void {
  setPendingJoinRequest(transition, member, request);
  prepareRebalance(transition);
}

/**
 * Makes this request the member's pending JoinGroup. An earlier JoinGroup that is still pending fails with
 * REBALANCE_IN_PROGRESS.
 */
function setPendingJoinRequest(
  transition: ClassicGroupTransition,
  member: ClassicMember,
  request: JoinRequest,
): ClassicMember {
  transition.replyToJoin(member, { error: 'REBALANCE_IN_PROGRESS', memberId: member.memberId });
  return transition.updateMember(member, {
    protocols: request.protocols,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    sessionTimeoutMs: request.sessionTimeoutMs,
    awaitingJoin: transition.context.reply,
  });
}

// Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup. Converts between wire versions and internal types,
// and routes each request to the logic for its group type.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import { newHeartbeatResponse } from '@moldau/protocol/generated/heartbeat.ts';
import type {
  HeartbeatRequest as HeartbeatMessage,
  HeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';
import { newJoinGroupResponse } from '@moldau/protocol/generated/join-group.ts';
import type { JoinGroupRequest, JoinGroupResponse } from '@moldau/protocol/generated/join-group.ts';
import { newLeaveGroupResponse, newMemberResponse } from '@moldau/protocol/generated/leave-group.ts';
import type { LeaveGroupRequest, LeaveGroupResponse } from '@moldau/protocol/generated/leave-group.ts';
import { newSyncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';
import type { SyncGroupRequest, SyncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import { emptyGroup, type ClassicGroup } from './classic-group.ts';
import {
  decideClassicHeartbeat,
  decideClassicJoin,
  decideClassicLeave,
  decideClassicSync,
} from './consumer/consumer-decisions.ts';
import type { JoinAnswer, SyncAnswer } from './group-answer.ts';
import { unanswered } from '../unanswered.ts';
import type { GroupShards } from './group-shards.ts';
import { answered, decisionOf } from './group-state.ts';
import type { GroupDecision, GroupState } from './group-state.ts';
import { GroupTransition } from './group-transition.ts';
import { heartbeat } from './heartbeat.ts';
import type { HeartbeatRequest } from './heartbeat.ts';
import { joinGroup } from './join-group.ts';
import type { JoinRequest } from './join-group.ts';
import { growthOf, memoryOfClassic } from './member-memory.ts';
import { leaveGroup } from './leave-group.ts';
import type { LeaveAnswer, LeavingMember } from './leave-group.ts';
import { refusalOfNewGroup } from './offset-commit.ts';
import { syncGroup } from './sync-group.ts';
import type { SyncRequest } from './sync-group.ts';

/** The client that sent a request. */
export interface ClientContext {
  readonly apiVersion: number;
  readonly clientId: string;
  /** In Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string;
}

/** From this version on the protocol name may be null. */
const NULLABLE_PROTOCOL_NAME_VERSION = 7;
/** From this version on, SyncGroup must include the protocol type and name. */
const SYNC_NAMES_PROTOCOL_VERSION = 5;
/** From this version on, one LeaveGroup request can remove several members. */
const BATCHED_LEAVE_VERSION = 3;

/** The network layer reuses request buffers, so bytes that the state retains must be copied. */
const copyOf = (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes);

export async function handleJoinGroup(
  shards: GroupShards,
  message: JoinGroupRequest,
  client: ClientContext,
): Promise<JoinGroupResponse> {
  const { memberId, sessionTimeoutMs, groupId } = message;
  const { minSessionTimeoutMs, maxSessionTimeoutMs } = shards.settings;
  if (groupId === '') return joinResponse({ error: 'INVALID_GROUP_ID', memberId }, client);
  if (sessionTimeoutMs < minSessionTimeoutMs || sessionTimeoutMs > maxSessionTimeoutMs) {
    return joinResponse({ error: 'INVALID_SESSION_TIMEOUT', memberId }, client);
  }
  const request: JoinRequest = {
    apiVersion: client.apiVersion,
    clientId: client.clientId,
    clientHost: client.clientHost,
    memberId,
    groupInstanceId: message.groupInstanceId,
    sessionTimeoutMs,
    // Version 0 uses the session timeout as the rebalance timeout.
    rebalanceTimeoutMs: client.apiVersion === 0 ? sessionTimeoutMs : message.rebalanceTimeoutMs,
    protocolType: message.protocolType,
    protocols: message.protocols.map(({ name, metadata }) => ({ name, metadata: copyOf(metadata) })),
  };
  try {
    return joinResponse(
      await shards.decide<JoinAnswer>(groupId, (state, context) =>
        decideJoin(state, context, groupId, request),
      ),
      client,
    );
  } catch (error) {
    return joinResponse({ error: unanswered(error), memberId }, client);
  }
}

export function decideJoin(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: JoinRequest,
): GroupDecision {
  const consumers = state.consumers.get(groupId);
  if (consumers !== undefined && consumers.members.size > 0)
    return decideClassicJoin(state, context, consumers, request);
  const members = state.offsetGroup(groupId);
  if (members === undefined ? state.isOfNewKind(groupId) : !members.isEmpty)
    return answered(context, { error: 'INCONSISTENT_GROUP_PROTOCOL', memberId: '' } satisfies JoinAnswer);
  const existing = state.group(groupId);
  if (existing === undefined) {
    // The member ID is invalid or belongs to a deleted group. The client must rejoin without it.
    if (request.memberId !== '')
      return answered(context, {
        error: 'UNKNOWN_MEMBER_ID',
        memberId: request.memberId,
      } satisfies JoinAnswer);
    if (members === undefined && refusalOfNewGroup(state) !== 'NONE') {
      return answered(context, { error: 'GROUP_MAX_SIZE_REACHED', memberId: '' } satisfies JoinAnswer);
    }
  }
  const group = existing ?? emptyGroup(groupId, context.nowMs);
  const transition = new GroupTransition(group, context, state.settings);
  // Convert an empty consumer or streams group to a classic group.
  if (members !== undefined) transition.records.push(...members.tombstones());
  joinGroup(transition, request, existing === undefined);
  return hasRoom(state, group, transition.group)
    ? decisionOf(transition, group)
    : answered(context, { error: 'GROUP_MAX_SIZE_REACHED', memberId: '' } satisfies JoinAnswer);
}

/**
 * An empty group retains its protocol type. The fixed size estimate per group covers this many characters.
 */
const USUAL_PROTOCOL_TYPE = 100;

function hasRoom(state: GroupState, before: ClassicGroup, after: ClassicGroup): boolean {
  const length = after.protocolType === before.protocolType ? 0 : (after.protocolType?.length ?? 0);
  if (length > USUAL_PROTOCOL_TYPE && length > state.room) return false;
  const growth = growthOf(memoryOfClassic(before), memoryOfClassic(after));
  // A pending member ID that becomes a member counts as a new member.
  return state.hasRoomFor({ ...growth, admits: growth.admits || after.members.size > before.members.size });
}

function joinResponse(answer: JoinAnswer, { apiVersion }: ClientContext): JoinGroupResponse {
  const protocolName = answer.protocolName ?? null;
  return newJoinGroupResponse({
    errorCode: ErrorCode[answer.error ?? 'NONE'],
    generationId: answer.generationId ?? -1,
    protocolType: answer.protocolType ?? null,
    protocolName: apiVersion >= NULLABLE_PROTOCOL_NAME_VERSION ? protocolName : (protocolName ?? ''),
    leader: answer.leader ?? '',
    skipAssignment: answer.skipAssignment ?? false,
    memberId: answer.memberId,
    members: (answer.members ?? []).map((member) => ({ ...member })),
  });
}

export async function handleSyncGroup(
  shards: GroupShards,
  message: SyncGroupRequest,
  client: ClientContext,
): Promise<SyncGroupResponse> {
  const { groupId, protocolType, protocolName } = message;
  if (client.apiVersion >= SYNC_NAMES_PROTOCOL_VERSION && (protocolType === null || protocolName === null)) {
    return syncResponse({ error: 'INCONSISTENT_GROUP_PROTOCOL' });
  }
  if (groupId === '') return syncResponse({ error: 'INVALID_GROUP_ID' });
  const request: SyncRequest = {
    memberId: message.memberId,
    groupInstanceId: message.groupInstanceId,
    generationId: message.generationId,
    protocolType,
    protocolName,
    assignments: message.assignments.map(({ memberId, assignment }) => ({
      memberId,
      assignment: copyOf(assignment),
    })),
  };
  try {
    return syncResponse(
      await shards.decide<SyncAnswer>(groupId, (state, context) =>
        decideSync(state, context, groupId, request),
      ),
    );
  } catch (error) {
    return syncResponse({ error: unanswered(error) });
  }
}

export function decideSync(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: SyncRequest,
): GroupDecision {
  const consumers = state.consumers.get(groupId);
  if (consumers !== undefined) return decideClassicSync(state, context, consumers, request);
  const group = state.group(groupId);
  if (group === undefined) return answered(context, { error: 'UNKNOWN_MEMBER_ID' } satisfies SyncAnswer);
  const transition = new GroupTransition(group, context, state.settings);
  syncGroup(transition, request);
  return hasRoom(state, group, transition.group)
    ? decisionOf(transition, group)
    : answered(context, { error: 'GROUP_MAX_SIZE_REACHED' } satisfies SyncAnswer);
}

const syncResponse = (answer: SyncAnswer): SyncGroupResponse =>
  newSyncGroupResponse({
    errorCode: ErrorCode[answer.error ?? 'NONE'],
    protocolType: answer.protocolType ?? null,
    protocolName: answer.protocolName ?? null,
    ...(answer.assignment === undefined ? {} : { assignment: answer.assignment }),
  });

export async function handleHeartbeat(
  shards: GroupShards,
  message: HeartbeatMessage,
): Promise<HeartbeatResponse> {
  const { groupId } = message;
  const response = (error: ErrorName): HeartbeatResponse =>
    newHeartbeatResponse({ errorCode: ErrorCode[error] });
  if (groupId === '') return response('INVALID_GROUP_ID');
  try {
    return response(
      await shards.decide<ErrorName>(groupId, (state, context) =>
        decideHeartbeat(state, context, groupId, message),
      ),
    );
  } catch (error) {
    const name = unanswered(error);
    // Sessions start only after loading, so it is safe to report success.
    return response(name === 'COORDINATOR_LOAD_IN_PROGRESS' ? 'NONE' : name);
  }
}

export function decideHeartbeat(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: HeartbeatRequest,
): GroupDecision {
  const consumers = state.consumers.get(groupId);
  if (consumers !== undefined) return decideClassicHeartbeat(state, context, consumers, request);
  const group = state.group(groupId);
  if (group === undefined) return answered(context, 'UNKNOWN_MEMBER_ID' satisfies ErrorName);
  const transition = new GroupTransition(group, context, state.settings);
  transition.reply(heartbeat(transition, request));
  return decisionOf(transition, group);
}

export async function handleLeaveGroup(
  shards: GroupShards,
  message: LeaveGroupRequest,
  client: ClientContext,
): Promise<LeaveGroupResponse> {
  const { groupId } = message;
  if (groupId === '') return newLeaveGroupResponse({ errorCode: ErrorCode.INVALID_GROUP_ID });
  const isBatch = client.apiVersion >= BATCHED_LEAVE_VERSION;
  const leaving = isBatch ? message.members : [{ memberId: message.memberId, groupInstanceId: null }];
  try {
    const answers = await shards.decide<LeaveAnswer[]>(groupId, (state, context) =>
      decideLeave(state, context, groupId, leaving),
    );
    if (!isBatch) return newLeaveGroupResponse({ errorCode: ErrorCode[answers[0]?.error ?? 'NONE'] });
    const members = answers.map(({ memberId, groupInstanceId, error }) =>
      newMemberResponse({ memberId, groupInstanceId, errorCode: ErrorCode[error] }),
    );
    return newLeaveGroupResponse({ members });
  } catch (error) {
    return newLeaveGroupResponse({ errorCode: ErrorCode[unanswered(error)] });
  }
}

export function decideLeave(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  leaving: readonly LeavingMember[],
): GroupDecision {
  const consumers = state.consumers.get(groupId);
  if (consumers !== undefined) return decideClassicLeave(state, context, consumers, leaving);
  const group = state.group(groupId);
  if (group === undefined) {
    const unknown = leaving.map(({ memberId, groupInstanceId }): LeaveAnswer => ({
      memberId,
      groupInstanceId,
      error: 'UNKNOWN_MEMBER_ID',
    }));
    return answered(context, unknown);
  }
  const transition = new GroupTransition(group, context, state.settings);
  transition.reply(leaveGroup(transition, leaving));
  return decisionOf(transition, group);
}

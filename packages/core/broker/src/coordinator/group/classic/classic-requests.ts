// Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup. The `handle*` functions convert between wire
// versions and internal types. The `decide*` functions run the logic for the group's type, and return the
// records to write and the replies to send. A "modern" group is a consumer, share or streams group.
import { ErrorCode, type ErrorName } from '@moldau/protocol';
import {
  type HeartbeatRequest as HeartbeatMessage,
  type HeartbeatResponse,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  type JoinGroupRequest,
  type JoinGroupResponse,
  newJoinGroupResponse,
} from '@moldau/protocol/messages/join-group';
import {
  type LeaveGroupRequest,
  type LeaveGroupResponse,
  newLeaveGroupResponse,
  newMemberResponse,
} from '@moldau/protocol/messages/leave-group';
import {
  newSyncGroupResponse,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '@moldau/protocol/messages/sync-group';
import { toKafkaError } from '../../runtime/coordinator-error.ts';
import { type DecisionContext, respondWith } from '../../runtime/coordinator-runtime.ts';
import {
  decideClassicHeartbeat,
  decideClassicJoin,
  decideClassicLeave,
  decideClassicSync,
} from '../consumer/consumer-decisions.ts';
import { type GroupDecision, toDecision } from '../group-decision.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import type { GroupShards } from '../group-shards.ts';
import { classicGroupMemory, computeGrowth } from '../member-memory.ts';
import { validateNewGroup } from '../offsets/offset-decisions.ts';
import {
  ClassicGroupTransition,
  type JoinGroupResult,
  type SyncGroupResult,
} from './classic-group-transition.ts';
import { type ClassicGroup, emptyGroup } from './classic-group.ts';
import { joinGroup, type JoinRequest } from './join-group.ts';
import {
  type ClassicHeartbeatRequest,
  heartbeat,
  leaveGroup,
  type LeaveGroupResult,
  type LeavingMember,
  syncGroup,
  type SyncRequest,
} from './sync-group.ts';

/** The client that sent a request. */
export interface ClientContext {
  readonly apiVersion: number;
  readonly clientId: string;
  /** The client's address in Kafka's format, for example `/127.0.0.1`. */
  readonly clientHost: string;
}

/** From this version, the protocol name in a JoinGroup response may be null. */
const NULLABLE_PROTOCOL_NAME_VERSION = 7;
/** From this version on, SyncGroup must include the protocol type and name. */
const SYNC_REQUIRES_PROTOCOL_VERSION = 5;
/** From this version on, one LeaveGroup request can remove several members. */
const BATCHED_LEAVE_VERSION = 3;

/** Copies bytes that the group state retains, because the network layer reuses request buffers. */
const copyBytes = (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes);

export async function handleJoinGroup(
  shards: GroupShards,
  message: JoinGroupRequest,
  client: ClientContext,
): Promise<JoinGroupResponse> {
  const { memberId, sessionTimeoutMs, groupId } = message;
  const { minSessionTimeoutMs, maxSessionTimeoutMs } = shards.config;
  if (groupId === '') return toJoinGroupResponse({ error: 'INVALID_GROUP_ID', memberId }, client);
  if (sessionTimeoutMs < minSessionTimeoutMs || sessionTimeoutMs > maxSessionTimeoutMs) {
    return toJoinGroupResponse({ error: 'INVALID_SESSION_TIMEOUT', memberId }, client);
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
    protocols: message.protocols.map(({ name, metadata }) => ({ name, metadata: copyBytes(metadata) })),
  };
  try {
    return toJoinGroupResponse(
      await shards.decide<JoinGroupResult>(groupId, (state, context) =>
        decideJoin(state, context, groupId, request),
      ),
      client,
    );
  } catch (error) {
    return toJoinGroupResponse({ error: toKafkaError(error), memberId }, client);
  }
}

export function decideJoin(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupId: string,
  request: JoinRequest,
): GroupDecision {
  const consumerGroup = state.consumerGroups.get(groupId);
  if (consumerGroup !== undefined && consumerGroup.members.size > 0)
    return decideClassicJoin(state, context, consumerGroup, request);
  const consumerOrStreamsGroup = state.offsetGroup(groupId);
  if (consumerOrStreamsGroup === undefined ? state.isModernGroup(groupId) : !consumerOrStreamsGroup.isEmpty)
    return respondWith(context, {
      error: 'INCONSISTENT_GROUP_PROTOCOL',
      memberId: '',
    } satisfies JoinGroupResult);
  const existing = state.classicGroup(groupId);
  if (existing === undefined) {
    // The member ID is invalid or belongs to a deleted group. The client must rejoin without it.
    if (request.memberId !== '')
      return respondWith(context, {
        error: 'UNKNOWN_MEMBER_ID',
        memberId: request.memberId,
      } satisfies JoinGroupResult);
    if (consumerOrStreamsGroup === undefined && validateNewGroup(state) !== 'NONE') {
      return respondWith(context, {
        error: 'GROUP_MAX_SIZE_REACHED',
        memberId: '',
      } satisfies JoinGroupResult);
    }
  }
  const group = existing ?? emptyGroup(groupId, context.nowMs);
  const transition = new ClassicGroupTransition(group, context, state.config);
  joinGroup(transition, request, existing === undefined);
  // An empty consumer or streams group is replaced only if the join has stored the classic group. Otherwise
  // its offsets would belong to no group.
  if (consumerOrStreamsGroup !== undefined && transition.records.length > 0)
    transition.records.unshift(...consumerOrStreamsGroup.tombstones());
  return fitsMemoryLimits(state, group, transition.group)
    ? toDecision(transition, group)
    : respondWith(context, { error: 'GROUP_MAX_SIZE_REACHED', memberId: '' } satisfies JoinGroupResult);
}

/**
 * A protocol type of up to this many characters is covered by the fixed memory estimate per group. A longer
 * protocol type is checked against `maxStoredBytes`, because a group retains its protocol type even when it
 * has no members.
 */
const TYPICAL_PROTOCOL_TYPE_LENGTH = 100;

function fitsMemoryLimits(state: GroupMetadataManager, before: ClassicGroup, after: ClassicGroup): boolean {
  const length = after.protocolType === before.protocolType ? 0 : (after.protocolType?.length ?? 0);
  if (length > TYPICAL_PROTOCOL_TYPE_LENGTH && length > state.availableStoredBytes) return false;
  const growth = computeGrowth(classicGroupMemory(before), classicGroupMemory(after));
  // When a pending member ID joins, the count in `growth` does not change, because it includes pending IDs.
  // Treat that join as adding a member anyway.
  return state.hasMemoryFor({
    ...growth,
    addsMember: growth.addsMember || after.members.size > before.members.size,
  });
}

function toJoinGroupResponse(result: JoinGroupResult, { apiVersion }: ClientContext): JoinGroupResponse {
  const protocolName = result.protocolName ?? null;
  return newJoinGroupResponse({
    errorCode: ErrorCode[result.error ?? 'NONE'],
    generationId: result.generationId ?? -1,
    protocolType: result.protocolType ?? null,
    protocolName: apiVersion >= NULLABLE_PROTOCOL_NAME_VERSION ? protocolName : (protocolName ?? ''),
    leader: result.leader ?? '',
    skipAssignment: result.skipAssignment ?? false,
    memberId: result.memberId,
    members: (result.members ?? []).map((member) => ({ ...member })),
  });
}

export async function handleSyncGroup(
  shards: GroupShards,
  message: SyncGroupRequest,
  client: ClientContext,
): Promise<SyncGroupResponse> {
  const { groupId, protocolType, protocolName } = message;
  if (
    client.apiVersion >= SYNC_REQUIRES_PROTOCOL_VERSION &&
    (protocolType === null || protocolName === null)
  ) {
    return toSyncGroupResponse({ error: 'INCONSISTENT_GROUP_PROTOCOL' });
  }
  if (groupId === '') return toSyncGroupResponse({ error: 'INVALID_GROUP_ID' });
  const request: SyncRequest = {
    memberId: message.memberId,
    groupInstanceId: message.groupInstanceId,
    generationId: message.generationId,
    protocolType,
    protocolName,
    assignments: message.assignments.map(({ memberId, assignment }) => ({
      memberId,
      assignment: copyBytes(assignment),
    })),
  };
  try {
    return toSyncGroupResponse(
      await shards.decide<SyncGroupResult>(groupId, (state, context) =>
        decideSync(state, context, groupId, request),
      ),
    );
  } catch (error) {
    return toSyncGroupResponse({ error: toKafkaError(error) });
  }
}

export function decideSync(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupId: string,
  request: SyncRequest,
): GroupDecision {
  const consumerGroup = state.consumerGroups.get(groupId);
  if (consumerGroup !== undefined) return decideClassicSync(state, context, consumerGroup, request);
  const group = state.classicGroup(groupId);
  if (group === undefined)
    return respondWith(context, { error: 'UNKNOWN_MEMBER_ID' } satisfies SyncGroupResult);
  const transition = new ClassicGroupTransition(group, context, state.config);
  syncGroup(transition, request);
  return fitsMemoryLimits(state, group, transition.group)
    ? toDecision(transition, group)
    : respondWith(context, { error: 'GROUP_MAX_SIZE_REACHED' } satisfies SyncGroupResult);
}

const toSyncGroupResponse = (result: SyncGroupResult): SyncGroupResponse =>
  newSyncGroupResponse({
    errorCode: ErrorCode[result.error ?? 'NONE'],
    protocolType: result.protocolType ?? null,
    protocolName: result.protocolName ?? null,
    ...(result.assignment === undefined ? {} : { assignment: result.assignment }),
  });

export async function handleHeartbeat(
  shards: GroupShards,
  message: HeartbeatMessage,
): Promise<HeartbeatResponse> {
  const { groupId } = message;
  const toResponse = (error: ErrorName): HeartbeatResponse =>
    newHeartbeatResponse({ errorCode: ErrorCode[error] });
  if (groupId === '') return toResponse('INVALID_GROUP_ID');
  try {
    return toResponse(
      await shards.decide<ErrorName>(groupId, (state, context) =>
        decideHeartbeat(state, context, groupId, message),
      ),
    );
  } catch (error) {
    const name = toKafkaError(error);
    // Report success while the coordinator is loading. That is safe, because session timers start only after
    // loading.
    return toResponse(name === 'COORDINATOR_LOAD_IN_PROGRESS' ? 'NONE' : name);
  }
}

export function decideHeartbeat(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupId: string,
  request: ClassicHeartbeatRequest,
): GroupDecision {
  const consumerGroup = state.consumerGroups.get(groupId);
  if (consumerGroup !== undefined) return decideClassicHeartbeat(state, context, consumerGroup, request);
  const group = state.classicGroup(groupId);
  if (group === undefined) return respondWith(context, 'UNKNOWN_MEMBER_ID' satisfies ErrorName);
  const transition = new ClassicGroupTransition(group, context, state.config);
  transition.reply(heartbeat(transition, request));
  return toDecision(transition, group);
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
    const results = await shards.decide<LeaveGroupResult[]>(groupId, (state, context) =>
      decideLeave(state, context, groupId, leaving),
    );
    if (!isBatch) return newLeaveGroupResponse({ errorCode: ErrorCode[results[0]?.error ?? 'NONE'] });
    const members = results.map(({ memberId, groupInstanceId, error }) =>
      newMemberResponse({ memberId, groupInstanceId, errorCode: ErrorCode[error] }),
    );
    return newLeaveGroupResponse({ members });
  } catch (error) {
    return newLeaveGroupResponse({ errorCode: ErrorCode[toKafkaError(error)] });
  }
}

export function decideLeave(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupId: string,
  leaving: readonly LeavingMember[],
): GroupDecision {
  const consumerGroup = state.consumerGroups.get(groupId);
  if (consumerGroup !== undefined) return decideClassicLeave(state, context, consumerGroup, leaving);
  const group = state.classicGroup(groupId);
  if (group === undefined) {
    const unknown = leaving.map(({ memberId, groupInstanceId }): LeaveGroupResult => ({
      memberId,
      groupInstanceId,
      error: 'UNKNOWN_MEMBER_ID',
    }));
    return respondWith(context, unknown);
  }
  const transition = new ClassicGroupTransition(group, context, state.config);
  transition.reply(leaveGroup(transition, leaving));
  return toDecision(transition, group);
}

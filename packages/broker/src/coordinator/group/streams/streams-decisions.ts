// Turns streams group requests and timeouts into decisions on the shard's state.
import type { DecisionContext } from '../../coordinator-shard.ts';
import { isRefusal, refused, type Refusal } from '../consumer/consumer-answer.ts';
import { AWAY_EPOCH } from '../consumer/consumer-member.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { answered, type GroupChange, type GroupDecision } from '../group-decision.ts';
import { groupTombstone } from '../group-records.ts';
import type { GroupState } from '../group-state.ts';
import { NO_ROOM, unknownMember } from '../member-refusals.ts';
import { configureTopology, type InternalTopic } from './configured-topology.ts';
import { staticMember, withAbsentMember } from './static-members.ts';
import { endpointsOf, type EndpointTasks } from './streams-endpoints.ts';
import { newStreamsGroup, type StreamsGroup, type StreamsMember } from './streams-group.ts';
import { STREAMS_GROUP_FORMAT } from './streams-group-records.ts';
import {
  heartbeat,
  without,
  withTarget,
  type StreamsHeartbeat,
  type StreamsWorld,
} from './streams-membership.ts';
import type { Status } from './streams-status.ts';
import { isDescriptionDue } from './topology-description.ts';

export interface StreamsPlace {
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly heartbeatIntervalMs: number;
  readonly taskOffsetIntervalMs: number;
  readonly acceptableRecoveryLag: number;
  /** Whether the member should upload the topology description. */
  readonly requestsDescription: boolean;
  readonly statuses: readonly Status[];
  /** Undefined if unchanged. */
  readonly assigned: StreamsMember['assigned'] | undefined;
  readonly endpointEpoch: number;
  /** Undefined if the member already has the current endpoints. */
  readonly endpoints: readonly EndpointTasks[] | undefined;
  /** Internal topics that must be created before tasks can be assigned. */
  readonly missing: readonly InternalTopic[];
}

/** The member ID under which group-level timers are stored. */
const GROUP = '';

function worldOf(
  { settings: { streams }, topics }: GroupState,
  { nowMs }: DecisionContext,
  groupId: string,
  isDelayed: boolean,
): StreamsWorld {
  const { assignmentIntervalMs, standbyReplicas, rackAwareTags } = streams.of(groupId);
  return {
    nowMs,
    topics,
    maxSize: streams.maxSize,
    assignmentIntervalMs,
    standbyReplicas,
    rackAwareTags,
    isDelayed,
  };
}

function decided(
  context: DecisionContext,
  before: StreamsGroup | undefined,
  after: StreamsGroup,
  timers: readonly TimerStart[] = [],
  settled = false,
): Omit<GroupDecision, 'replies'> {
  const { groupId, endpointEpoch, shutdownBy, reportedOffsets, descriptionRequestedAtMs } = after;
  const unstored = { endpointEpoch, shutdownBy, reportedOffsets, descriptionRequestedAtMs };
  const change: GroupChange = {
    kind: 'streams',
    groupId,
    timers,
    nowMs: context.monotonicMs,
    settled,
    ...(before === after ? {} : { unstored }),
  };
  const records = before === after ? [] : STREAMS_GROUP_FORMAT.changes(groupId, before, after);
  return { records, changes: [change] };
}

export function decideStreamsHeartbeat(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: StreamsHeartbeat,
): GroupDecision {
  const before = state.streams.get(groupId);
  if (before === undefined) {
    const refusal = refusalOfNew(state, groupId, request.memberEpoch === 0);
    if (refusal !== undefined) return answered(context, refusal);
  }
  const config = state.settings.streams.of(groupId);
  const delayMs = config.initialRebalanceDelayMs;
  const isFirst = (before?.members.size ?? 0) === 0 && delayMs > 0;
  const isDelayed = isFirst || state.streams.timers.isRunning(groupId, GROUP, 'delay');
  const joined = heartbeat(
    before ?? newStreamsGroup(groupId),
    request,
    worldOf(state, context, groupId, isDelayed),
  );
  if (isRefusal(joined)) return answered(context, joined);
  const { member, isTold, statuses, topology } = joined;
  const requestsDescription =
    state.settings.streams.storesDescriptions &&
    isDescriptionDue(joined.group, member, request.apiVersion, context.monotonicMs);
  const group = requestsDescription
    ? { ...joined.group, descriptionRequestedAtMs: context.monotonicMs }
    : joined.group;
  if (!state.hasRoomFor(state.streams.growthTo(group))) return answered(context, NO_ROOM);
  const { memberId, memberEpoch, assigned } = member;
  const timers: TimerStart[] = [{ memberId, kind: 'session', timeoutMs: config.sessionTimeoutMs }];
  if (isFirst) timers.push({ memberId: GROUP, kind: 'delay', timeoutMs: delayMs, unlessRunning: true });
  if (before?.members.get(memberId)?.state !== member.state)
    timers.push({
      memberId,
      kind: 'revocation',
      timeoutMs: member.state === 'UNREVOKED' ? member.rebalanceTimeoutMs : undefined,
    });
  const { endpointEpoch } = group;
  const place: StreamsPlace = {
    memberId,
    memberEpoch,
    heartbeatIntervalMs: config.heartbeatIntervalMs,
    taskOffsetIntervalMs: config.taskOffsetIntervalMs,
    acceptableRecoveryLag: config.acceptableRecoveryLag,
    requestsDescription,
    statuses,
    assigned: isTold ? assigned : undefined,
    endpointEpoch,
    endpoints: endpointEpoch === request.endpointEpoch ? undefined : endpointsOf(group, topology),
    missing: topology.missing,
  };
  const decision = decided(context, before, group, timers);
  // Replace the empty classic group. Its committed offsets are retained.
  const records =
    state.group(groupId) === undefined ? decision.records : [groupTombstone(groupId), ...decision.records];
  return { ...decision, records, replies: [{ to: context.reply, answer: place }] };
}

function refusalOfNew(state: GroupState, groupId: string, joins: boolean): Refusal | undefined {
  const classic = state.group(groupId);
  const isOther = classic !== undefined ? !joins || classic.state !== 'Empty' : state.isOfNewKind(groupId);
  if (isOther) return refused('GROUP_ID_NOT_FOUND', `Group ${groupId} is not a streams group.`);
  if (!joins) return refused('GROUP_ID_NOT_FOUND', `Streams group ${groupId} not found.`);
  return classic !== undefined || (state.groupCount < state.settings.maxGroupsPerPartition && state.room > 0)
    ? undefined
    : refused('GROUP_MAX_SIZE_REACHED', `Cannot create group '${groupId}': the coordinator has reached ` + 'moldau.group.max.groups.per.partition or its memory limit.');
}

export function decideStreamsLeave(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: Pick<StreamsHeartbeat, 'memberId' | 'memberEpoch' | 'instanceId' | 'shutsDown'>,
): GroupDecision {
  const { memberId, memberEpoch, instanceId, shutsDown } = request;
  const before = state.streams.get(groupId);
  if (before === undefined) {
    const isOther = state.group(groupId) !== undefined || state.isOfNewKind(groupId);
    const problem = isOther ? 'is not a streams group' : 'not found';
    return answered(context, refused('GROUP_ID_NOT_FOUND', `Group ${groupId} ${problem}.`));
  }
  const member =
    instanceId === undefined
      ? (before.members.get(memberId) ?? unknownMember(groupId, memberId))
      : staticMember(before, memberId, instanceId);
  if (isRefusal(member)) return answered(context, member);
  const shutdownBy = before.shutdownBy ?? (shutsDown ? memberId : undefined);
  const group = { ...before, shutdownBy };
  const after = memberEpoch === AWAY_EPOCH ? withAbsentMember(group, member) : without(group, [memberId]);
  return { ...decided(context, before, after), replies: [{ to: context.reply, answer: undefined }] };
}

/**
 * Removes members whose session or revocation timers have expired. Assigns tasks when the initial rebalance
 * delay ends.
 */
export function expireStreamsTimers(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
): GroupDecision {
  const before = state.streams.get(groupId);
  const ended = state.streams.timers.ended(groupId, context.monotonicMs);
  if (before === undefined) {
    const change: GroupChange = { kind: 'streams', groupId, timers: [], nowMs: context.monotonicMs };
    return { records: [], changes: [change], replies: [] };
  }
  const gone = ended.flatMap(({ memberId, kind }) => {
    const member = before.members.get(memberId);
    // An absent static member has released the tasks that it was revoking.
    const isRevoking = member?.state === 'UNREVOKED' && member.memberEpoch !== AWAY_EPOCH;
    return member !== undefined && (kind === 'session' || isRevoking) ? [memberId] : [];
  });
  let after = gone.length === 0 ? before : without(before, [...new Set(gone)]);
  const { topology, members } = after;
  if (topology !== undefined && members.size > 0 && ended.some(({ kind }) => kind === 'delay')) {
    const configured = configureTopology(topology, state.topics);
    const assigned = isRefusal(configured)
      ? after
      : withTarget(after, configured, worldOf(state, context, groupId, false));
    // If the assignment exceeds the memory limit, the next heartbeat retries it and gets the error.
    if (state.hasRoomFor(state.streams.growthTo(assigned))) after = assigned;
  }
  return { ...decided(context, before, after, [], true), replies: [] };
}

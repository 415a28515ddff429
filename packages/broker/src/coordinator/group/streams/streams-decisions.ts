// Requests and timers of streams groups as decisions on the state of their shard; what becomes of a group is in streams-membership.ts.
import type { DecisionContext } from '../../coordinator-shard.ts';
import { isRefusal, refused, type Refusal } from '../consumer/consumer-answer.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { answered, type GroupChange, type GroupDecision } from '../group-decision.ts';
import { groupTombstone } from '../group-records.ts';
import type { GroupState } from '../group-state.ts';
import { NO_ROOM, unknownMember } from '../member-refusals.ts';
import { configureTopology, type InternalTopic } from './configured-topology.ts';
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

export interface StreamsPlace {
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly heartbeatIntervalMs: number;
  readonly statuses: readonly Status[];
  /** Undefined: as before. */
  readonly assigned: StreamsMember['assigned'] | undefined;
  readonly endpointEpoch: number;
  /** Undefined: the member knows. */
  readonly endpoints: readonly EndpointTasks[] | undefined;
  /** To be made, before anything can be assigned. */
  readonly missing: readonly InternalTopic[];
}

/** Named as the timer of no member: it is the group's. */
const GROUP = '';

function worldOf(
  { settings: { streams }, topics }: GroupState,
  { nowMs }: DecisionContext,
  groupId: string,
  isDelayed: boolean,
): StreamsWorld {
  const { assignmentIntervalMs, standbyReplicas } = streams.of(groupId);
  return { nowMs, topics, maxSize: streams.maxSize, assignmentIntervalMs, standbyReplicas, isDelayed };
}

function decided(
  context: DecisionContext,
  before: StreamsGroup | undefined,
  after: StreamsGroup,
  timers: readonly TimerStart[] = [],
  settled = false,
): Omit<GroupDecision, 'replies'> {
  const { groupId, endpointEpoch, shutdownBy } = after;
  const isNoted = endpointEpoch === before?.endpointEpoch && shutdownBy === before.shutdownBy;
  const change: GroupChange = {
    kind: 'streams',
    groupId,
    timers,
    nowMs: context.monotonicMs,
    settled,
    ...(isNoted ? {} : { unstored: { endpointEpoch, shutdownBy } }),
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
  const { group, member, isTold, statuses, topology } = joined;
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
    statuses,
    assigned: isTold ? assigned : undefined,
    endpointEpoch,
    endpoints: endpointEpoch === request.endpointEpoch ? undefined : endpointsOf(group, topology),
    missing: topology.missing,
  };
  const decision = decided(context, before, group, timers);
  // A classic group that everyone has left goes on as this one; its committed offsets stay.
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
    : refused('GROUP_MAX_SIZE_REACHED', 'The coordinator has no room for another group.');
}

export function decideStreamsLeave(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  { memberId, shutsDown }: Pick<StreamsHeartbeat, 'memberId' | 'shutsDown'>,
): GroupDecision {
  const before = state.streams.get(groupId);
  if (before === undefined) {
    const isOther = state.group(groupId) !== undefined || state.isOfNewKind(groupId);
    const problem = isOther ? 'is not a streams group' : 'not found';
    return answered(context, refused('GROUP_ID_NOT_FOUND', `Group ${groupId} ${problem}.`));
  }
  if (!before.members.has(memberId)) return answered(context, unknownMember(groupId, memberId));
  const shutdownBy = before.shutdownBy ?? (shutsDown ? memberId : undefined);
  const after = without({ ...before, shutdownBy }, [memberId]);
  return { ...decided(context, before, after), replies: [{ to: context.reply, answer: undefined }] };
}

/** Members of whom nothing was heard, or who do not let go; and the end of the time in which the first members wait for others. */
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
    return member !== undefined && (kind === 'session' || member.state === 'UNREVOKED') ? [memberId] : [];
  });
  let after = gone.length === 0 ? before : without(before, [...new Set(gone)]);
  const { topology, members } = after;
  if (topology !== undefined && members.size > 0 && ended.some(({ kind }) => kind === 'delay')) {
    const configured = configureTopology(topology, state.topics);
    const assigned = isRefusal(configured)
      ? after
      : withTarget(after, configured, worldOf(state, context, groupId, false));
    // Otherwise the next heartbeat asks again, and is told.
    if (state.hasRoomFor(state.streams.growthTo(assigned))) after = assigned;
  }
  return { ...decided(context, before, after, [], true), replies: [] };
}

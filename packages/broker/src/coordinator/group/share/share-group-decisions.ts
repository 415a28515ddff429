// Turns share group requests and timeouts into decisions on the shard's state.
import type { DecisionContext } from '../../coordinator-shard.ts';
import { isRefusal, refused, type Refusal } from '../consumer/consumer-answer.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import type { GroupChange, GroupDecision } from '../group-decision.ts';
import type { GroupState } from '../group-state.ts';
import { NO_ROOM, unknownMember } from '../member-refusals.ts';
import {
  newShareGroup,
  withoutTopics,
  withTopics,
  type ShareGroup,
  type SharedTopics,
} from './share-group.ts';
import { SHARE_GROUP_FORMAT } from './share-group-records.ts';
import { heartbeat, without, type ShareHeartbeat, type ShareWorld } from './share-membership.ts';
import type { TargetPartitions } from '../consumer/member-partitions.ts';

export interface SharePlace {
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly groupEpoch: number;
  readonly heartbeatIntervalMs: number;
  readonly assigned: TargetPartitions | undefined;
  readonly unbegun: SharedTopics;
}

const worldOf = (
  { settings: { share }, topics }: GroupState,
  { nowMs }: DecisionContext,
  groupId: string,
): ShareWorld => ({
  nowMs,
  topics,
  maxSize: share.maxSize,
  assignmentIntervalMs: share.of(groupId).assignmentIntervalMs,
});

function decided(
  context: DecisionContext,
  groups: {
    readonly groupId: string;
    readonly before?: ShareGroup | undefined;
    readonly after?: ShareGroup | undefined;
  },
  answer: unknown,
  timers: readonly TimerStart[] = [],
): GroupDecision {
  const { groupId, before, after } = groups;
  const change: GroupChange = { kind: 'share', groupId, timers, nowMs: context.monotonicMs };
  return {
    records: before === after ? [] : SHARE_GROUP_FORMAT.changes(groupId, before, after),
    changes: [change],
    replies: [{ to: context.reply, answer }],
  };
}

const answer = (context: DecisionContext, said: unknown): GroupDecision => ({
  records: [],
  changes: [],
  replies: [{ to: context.reply, answer: said }],
});

export function decideShareHeartbeat(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: ShareHeartbeat,
): GroupDecision {
  const before = state.shares.get(groupId);
  if (before === undefined) {
    const refusal = refusalOfNew(state, groupId, request.memberEpoch === 0);
    if (refusal !== undefined) return answer(context, refusal);
  }
  const joined = heartbeat(before ?? newShareGroup(groupId), request, worldOf(state, context, groupId));
  if (isRefusal(joined)) return answer(context, joined);
  const { member, assigned, unbegun } = joined;
  // Persist the partitions before initializing them, so that deleting the group also deletes their state.
  const isNew = withoutTopics(unbegun, joined.group.initializing).size > 0;
  const after = isNew
    ? { ...joined.group, initializing: withTopics(joined.group.initializing, unbegun) }
    : joined.group;
  if (!state.hasRoomFor(state.shares.growthTo(after))) return answer(context, NO_ROOM);
  const { heartbeatIntervalMs, sessionTimeoutMs } = state.settings.share.of(groupId);
  const { memberId, memberEpoch } = member;
  const place: SharePlace = {
    memberId,
    memberEpoch,
    groupEpoch: after.groupEpoch,
    heartbeatIntervalMs,
    assigned,
    unbegun,
  };
  return decided(context, { groupId, before, after }, place, [
    { memberId, kind: 'session', timeoutMs: sessionTimeoutMs },
  ]);
}

function refusalOfNew(state: GroupState, groupId: string, joins: boolean): Refusal | undefined {
  if (isOther(state, groupId)) return refused('GROUP_ID_NOT_FOUND', `Group ${groupId} is not a share group.`);
  if (!joins) return refused('GROUP_ID_NOT_FOUND', `Share group ${groupId} not found.`);
  return state.groupCount < state.settings.maxGroupsPerPartition && state.room > 0
    ? undefined
    : refused('GROUP_MAX_SIZE_REACHED', `Cannot create group '${groupId}': the coordinator has reached ` + 'moldau.group.max.groups.per.partition or its memory limit.');
}

/** Whether the ID belongs to another group type. Call it only for IDs that are not share groups. */
export const isOther = (state: GroupState, groupId: string): boolean =>
  state.group(groupId) !== undefined || state.isOfNewKind(groupId);

/** Marks partitions as initialized by the share coordinator, which makes them assignable. */
export function decideBegun(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  begun: SharedTopics,
): GroupDecision {
  const before = state.shares.get(groupId);
  if (before === undefined || begun.size === 0) return answer(context, undefined);
  const after = {
    ...before,
    initializing: withoutTopics(before.initializing, begun),
    initialized: withTopics(before.initialized, begun),
  };
  return decided(context, { groupId, before, after }, undefined);
}

export function decideShareLeave(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  memberId: string,
): GroupDecision {
  const before = state.shares.get(groupId);
  if (before === undefined) return answer(context, refusalOfNew(state, groupId, false));
  if (!before.members.has(memberId)) return answer(context, unknownMember(groupId, memberId));
  const after = without(before, [memberId], worldOf(state, context, groupId));
  return decided(context, { groupId, before, after }, undefined);
}

/** Removes the members whose sessions have expired. */
export function expireShareMembers(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
): GroupDecision {
  const before = state.shares.get(groupId);
  const gone = state.shares.timers
    .ended(groupId, context.monotonicMs)
    .flatMap(({ memberId }) => (before?.members.has(memberId) === true ? [memberId] : []));
  const after =
    before === undefined || gone.length === 0
      ? before
      : without(before, gone, worldOf(state, context, groupId));
  const { records } = decided(context, { groupId, before, after }, undefined);
  const change: GroupChange = {
    kind: 'share',
    groupId,
    timers: [],
    nowMs: context.monotonicMs,
    settled: true,
  };
  return { records, changes: [change], replies: [] };
}

/**
 * Marks topics of an empty group as being deleted, or all topics if `topicIds` is undefined. Responds with
 * the affected partitions or an error.
 */
export function decideForgetting(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  topicIds: ReadonlySet<string> | undefined,
): GroupDecision {
  const before = state.shares.get(groupId);
  if (before === undefined) return answer(context, refusalOfNew(state, groupId, false));
  if (before.members.size > 0) return answer(context, refused('NON_EMPTY_GROUP', 'The group is not empty.'));
  const known = withTopics(before.initialized, before.initializing);
  const gone = topicIds === undefined ? known : new Map([...known].filter(([id]) => topicIds.has(id)));
  if (gone.size === 0) return answer(context, gone);
  const deleting = new Map([...before.deleting, ...[...gone].map(([id, { name }]) => [id, name] as const)]);
  const after = {
    ...before,
    initializing: withoutTopics(before.initializing, gone),
    initialized: withoutTopics(before.initialized, gone),
    deleting,
  };
  return decided(context, { groupId, before, after }, gone);
}

/** Records that the share coordinator has deleted the topics' state. */
export function decideForgotten(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  topicIds: Iterable<string>,
): GroupDecision {
  const before = state.shares.get(groupId);
  if (before === undefined) return answer(context, undefined);
  const deleting = new Map(before.deleting);
  for (const id of topicIds) deleting.delete(id);
  return decided(context, { groupId, before, after: { ...before, deleting } }, undefined);
}

/**
 * Prepares to reset the start offsets of an empty or new group. Responds with the new state epoch or an
 * error.
 */
export function decideNewStart(state: GroupState, context: DecisionContext, groupId: string): GroupDecision {
  const before = state.shares.get(groupId);
  const refusal = before === undefined ? refusalOfNew(state, groupId, true) : undefined;
  if (refusal !== undefined) return answer(context, refusal);
  const group = before ?? newShareGroup(groupId);
  if (group.members.size > 0) return answer(context, refused('NON_EMPTY_GROUP', 'The group is not empty.'));
  const after = { ...group, groupEpoch: group.groupEpoch + 1 };
  return decided(context, { groupId, before, after }, { stateEpoch: after.groupEpoch });
}

// Turns consumer group requests into decisions on the shard's state. Finds or creates the group, runs the
// protocol step and checks the memory limits.
import type { DecisionContext } from '../../coordinator-shard.ts';
import { groupTombstone } from '../group-records.ts';
import type { JoinAnswer } from '../group-answer.ts';
import { decisionOf, type GroupDecision, type GroupState } from '../group-state.ts';
import type { JoinRequest } from '../join-group.ts';
import type { LeaveAnswer, LeavingMember } from '../leave-group.ts';
import { NO_ROOM } from '../member-refusals.ts';
import type { SyncRequest } from '../sync-group.ts';
import { classicHeartbeat, classicJoin, classicSync } from './classic-members.ts';
import { isRefusal, refused, type HeartbeatAnswer } from './consumer-answer.ts';
import type { ConsumerGroup } from './consumer-group.ts';
import { noGroup } from './consumer-groups.ts';
import { heartbeat, holderOf, HURRY, type ConsumerHeartbeat } from './consumer-heartbeat.ts';
import { goAway, leavingMember, type ConsumerLeave } from './consumer-leave.ts';
import { AWAY_EPOCH } from './consumer-member.ts';
import { ConsumerTransition } from './consumer-transition.ts';
import { downgrade } from './downgrade.ts';
import { decided, decideWithout } from './remove-members.ts';
import { upgrade } from './upgrade.ts';

export function decideConsumerHeartbeat(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: ConsumerHeartbeat,
): GroupDecision {
  const found = transitionFor(state, context, groupId, request.memberEpoch === 0);
  if (!(found instanceof ConsumerTransition)) return answer(context, found);
  const { version } = state.topics;
  const answered = heartbeat(found, request, !state.consumers.hasSeen(groupId, version));
  if ('error' in answered) return answer(context, answered);
  if (!state.hasRoomFor(found.growth())) return answer(context, NO_ROOM);
  found.reply({ ...answered, heartbeatIntervalMs: untilNextBeat(state, context, groupId, answered) });
  return decided(found, { version, groupEpoch: found.epochs.groupEpoch });
}

/**
 * Returns the heartbeat interval. A session that expires before the next heartbeat belongs to an unresponsive
 * member. The interval is then shortened, with jitter, so that the other members receive its partitions right
 * after it expires.
 */
function untilNextBeat(
  { consumers }: GroupState,
  { monotonicMs, random }: DecisionContext,
  groupId: string,
  { heartbeatIntervalMs }: { readonly heartbeatIntervalMs: number },
): number {
  const spreadMs = Math.ceil(heartbeatIntervalMs / HURRY);
  const behindEndMs = (consumers.timers.nextLook(groupId) ?? Infinity) - monotonicMs + spreadMs;
  return behindEndMs < heartbeatIntervalMs - spreadMs
    ? Math.max(spreadMs, Math.ceil(behindEndMs)) + random.integer(spreadMs)
    : heartbeatIntervalMs;
}

export function decideConsumerLeave(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  request: ConsumerLeave,
): GroupDecision {
  const found = transitionFor(state, context, groupId, false);
  if (!(found instanceof ConsumerTransition)) return answer(context, found);
  const member = leavingMember(found, request);
  if (isRefusal(member)) return answer(context, member);
  const { memberId, memberEpoch } = request;
  const left: HeartbeatAnswer = { memberId, memberEpoch, heartbeatIntervalMs: 0, assigned: undefined };
  if (memberEpoch !== AWAY_EPOCH) return decideWithout(found, new Set([memberId]), left);
  goAway(found, member);
  found.reply(left);
  return decided(found);
}

/** Handles a classic JoinGroup for a non-empty consumer group. */
export function decideClassicJoin(
  state: GroupState,
  context: DecisionContext,
  group: ConsumerGroup,
  request: JoinRequest,
): GroupDecision {
  const transition = new ConsumerTransition(group, context, state);
  const { version } = state.topics;
  const joined = classicJoin(transition, request, !state.consumers.hasSeen(group.groupId, version));
  if (joined.error !== undefined) return answer(context, joined);
  if (!state.hasRoomFor(transition.growth())) return answer(context, { error: NO_ROOM.error, memberId: '' });
  // The member may have replaced the last member of the consumer protocol.
  const classic = downgrade(transition, new Set());
  if (classic !== undefined) {
    classic.reply({ ...joined, generationId: classic.group.generationId });
    return decisionOf(classic, undefined);
  }
  transition.reply(joined);
  return decided(transition, { version, groupEpoch: transition.epochs.groupEpoch });
}

export function decideClassicSync(
  state: GroupState,
  context: DecisionContext,
  group: ConsumerGroup,
  request: SyncRequest,
): GroupDecision {
  const transition = new ConsumerTransition(group, context, state);
  transition.reply(classicSync(transition, request));
  return decided(transition);
}

export function decideClassicHeartbeat(
  state: GroupState,
  context: DecisionContext,
  group: ConsumerGroup,
  request: Parameters<typeof classicHeartbeat>[1],
): GroupDecision {
  const transition = new ConsumerTransition(group, context, state);
  transition.reply(classicHeartbeat(transition, request));
  return decided(transition);
}

/** Handles LeaveGroup, from the member or from an administrator. It can remove members of either protocol. */
export function decideClassicLeave(
  state: GroupState,
  context: DecisionContext,
  group: ConsumerGroup,
  leaving: readonly LeavingMember[],
): GroupDecision {
  const transition = new ConsumerTransition(group, context, state);
  const gone = new Set<string>();
  const answers = leaving.map(({ memberId, groupInstanceId }): LeaveAnswer => {
    const holder = groupInstanceId === null ? undefined : transition.ofInstance(groupInstanceId);
    const found =
      groupInstanceId === null
        ? transition.member(memberId)
        : holderOf(holder, groupInstanceId, memberId === '' ? (holder?.memberId ?? '') : memberId);
    if (found === undefined) return { memberId, groupInstanceId, error: 'UNKNOWN_MEMBER_ID' };
    if (isRefusal(found)) return { memberId, groupInstanceId, error: found.error };
    gone.add(found.memberId);
    return { memberId, groupInstanceId, error: 'NONE' };
  });
  return decideWithout(transition, gone, answers);
}

/** Starts a transition on the existing group or on a new one. Returns an error if neither is possible. */
function transitionFor(
  state: GroupState,
  context: DecisionContext,
  groupId: string,
  joins: boolean,
): ConsumerTransition | HeartbeatAnswer {
  const existing = state.consumers.get(groupId);
  if (existing !== undefined) return new ConsumerTransition(existing, context, state);
  const classic = state.group(groupId);
  const isOther = state.isOfNewKind(groupId);
  if (!joins || isOther) {
    const message =
      classic === undefined && !isOther
        ? `Consumer group ${groupId} not found.`
        : `Group ${groupId} is not a consumer group.`;
    return refused('GROUP_ID_NOT_FOUND', message);
  }
  const transition = new ConsumerTransition(noGroup(groupId), context, state);
  if (classic === undefined) {
    if (state.groupCount < state.settings.maxGroupsPerPartition && state.room > 0) return transition;
    return refused('GROUP_MAX_SIZE_REACHED', `Cannot create group '${groupId}': the coordinator has reached ` + 'moldau.group.max.groups.per.partition or its memory limit.');
  }
  if (classic.members.size > 0) return upgrade(transition, classic) ?? transition;
  // Replace the empty classic group. Its committed offsets are retained.
  transition.records.push(groupTombstone(groupId));
  return transition;
}

const answer = (context: DecisionContext, refusal: HeartbeatAnswer | JoinAnswer): GroupDecision => ({
  records: [],
  changes: [],
  replies: [{ to: context.reply, answer: refusal }],
});

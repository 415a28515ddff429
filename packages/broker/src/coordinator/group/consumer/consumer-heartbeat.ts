// Implements ConsumerGroupHeartbeat. Members use it to join (epoch 0), stay alive, change their subscription,
// report their partitions and leave (epoch -1, or -2 for a static member that will return).
//
// Each heartbeat runs these steps:
// - Find or create the member and validate its epoch.
// - Bump the group epoch if the subscription or the topic metadata has changed.
// - Compute a new target assignment if the current one is older than the group epoch.
// - Reconcile the member's assignment one step towards its target.
import { fencedEpoch, unknownMember } from '../member-refusals.ts';
import { isRefusal, refused, type HeartbeatAnswer, type Refusal } from './consumer-answer.ts';
import type { ResolvedPattern } from './consumer-group.ts';
import {
  AWAY_EPOCH,
  isReconciledTo,
  newConsumerMember,
  patternOf,
  sameTopics,
  type ConsumerMember,
} from './consumer-member.ts';
import type { ConsumerTransition } from './consumer-transition.ts';
import { eachPartition, hasPartition, sameOwned, type TargetPartitions } from './member-partitions.ts';
import { applyPatterns, forgetPattern } from './patterns.ts';
import { reconcile } from './reconcile.ts';
import { metadataHash, subscribedTopicIds } from './subscriptions.ts';
import { updateTarget } from './target-assignment.ts';

/** The heartbeat interval is divided by this factor while the member is reconciling. */
export const HURRY = 10;

/** A heartbeat that is not a leave. An undefined field is unchanged. */
export interface ConsumerHeartbeat {
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number | undefined;
  /** Sorted and without duplicates. */
  readonly subscribedTopics: readonly string[] | undefined;
  readonly subscribedPattern: string | undefined;
  readonly serverAssignor: string | undefined;
  /** The partitions that the member reports as owned. */
  readonly reported: TargetPartitions | undefined;
  /** The group's regular expressions that were resolved for this request. */
  readonly matched: ReadonlyMap<string, ResolvedPattern>;
}

/** @param topicsChanged whether topic metadata may have changed since the group last checked it */
export function heartbeat(
  transition: ConsumerTransition,
  request: ConsumerHeartbeat,
  topicsChanged: boolean,
): HeartbeatAnswer {
  const { maxSize } = transition.settings.consumer;
  if (transition.size >= maxSize && transition.member(request.memberId) === undefined)
    return refused(
      'GROUP_MAX_SIZE_REACHED',
      `The consumer group has reached its maximum capacity of ${maxSize} members.`,
    );
  const member = memberOf(transition, request);
  if (isRefusal(member)) return member;
  const updated: ConsumerMember = {
    ...member,
    groupInstanceId: request.groupInstanceId ?? member.groupInstanceId,
    rackId: request.rackId ?? member.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs ?? member.rebalanceTimeoutMs,
    serverAssignor: request.serverAssignor ?? member.serverAssignor,
    subscribedTopics: request.subscribedTopics ?? member.subscribedTopics,
    subscribedPattern: request.subscribedPattern ?? member.subscribedPattern,
    clientId: request.clientId,
    clientHost: request.clientHost,
    classic: undefined,
  };
  const subscriptionChanged = subscribe(transition, member, updated, request.matched, topicsChanged);
  updateTarget(transition);
  const moved = moveToTarget(transition, updated, subscriptionChanged, request.reported);
  const { sessionTimeoutMs, heartbeatIntervalMs } = transition.settings.consumer.of(transition.groupId);
  transition.startTimer({ memberId: moved.memberId, kind: 'session', timeoutMs: sessionTimeoutMs });
  const pattern = patternOf(moved);
  const isUnmatched = pattern !== undefined && transition.pattern(pattern) === undefined;
  return {
    memberId: moved.memberId,
    memberEpoch: moved.memberEpoch,
    // A member whose assignment is about to change heartbeats sooner.
    heartbeatIntervalMs:
      (isReconciledTo(moved, transition.epochs.groupEpoch) && !isUnmatched) ||
      awaitsClassicMember(transition, moved)
        ? heartbeatIntervalMs
        : Math.ceil(heartbeatIntervalMs / HURRY),
    assigned: isFull(request) || !sameOwned(member.assigned, moved.assigned) ? moved.assigned : undefined,
  };
}

/**
 * Whether the member waits for a partition of a classic member. The coordinator cannot shorten a classic
 * member's heartbeat interval, so an online migration runs at Kafka's pace.
 */
function awaitsClassicMember(transition: ConsumerTransition, { memberId, state }: ConsumerMember): boolean {
  if (state !== 'UNRELEASED') return false;
  for (const [topicId, partition] of eachPartition(transition.target(memberId))) {
    const owner = transition.ownerOf(topicId, partition);
    if (owner !== undefined && transition.member(owner)?.classic !== undefined) return true;
  }
  return false;
}

/** A member sends all fields when it joins or has lost a response. It then gets its full assignment. */
const isFull = (request: ConsumerHeartbeat): boolean =>
  request.memberEpoch === 0 ||
  (request.rebalanceTimeoutMs !== undefined &&
    (request.subscribedTopics !== undefined || request.subscribedPattern !== undefined) &&
    request.reported !== undefined);

function memberOf(transition: ConsumerTransition, request: ConsumerHeartbeat): ConsumerMember | Refusal {
  const { memberId, groupInstanceId, memberEpoch } = request;
  const joins = memberEpoch === 0;
  if (groupInstanceId === undefined) {
    const member = transition.member(memberId);
    if (member === undefined)
      return joins ? newConsumerMember(memberId) : unknownMember(transition.groupId, memberId);
    return invalidEpoch(member, request) ?? member;
  }
  const holder = transition.ofInstance(groupInstanceId);
  if (!joins) return staticMember(holder, groupInstanceId, memberId, request);
  if (holder === undefined) return transition.member(memberId) ?? newConsumerMember(memberId);
  if (holder.classic === undefined && holder.memberEpoch !== AWAY_EPOCH)
    return refused(
      'UNRELEASED_INSTANCE_ID',
      `Static member ${memberId} with instance id ${groupInstanceId} cannot join the group because the instance id is owned by ${holder.memberId} member.`,
    );
  return replaceMember(transition, holder, memberId);
}

function staticMember(
  holder: ConsumerMember | undefined,
  groupInstanceId: string,
  memberId: string,
  request: ConsumerHeartbeat,
): ConsumerMember | Refusal {
  const found = holderOf(holder, groupInstanceId, memberId);
  return isRefusal(found) ? found : (invalidEpoch(found, request) ?? found);
}

/** Returns the instance ID's holder if it has this member ID, else an error. */
export function holderOf(
  holder: ConsumerMember | undefined,
  groupInstanceId: string,
  memberId: string,
): ConsumerMember | Refusal {
  if (holder === undefined) return refused('UNKNOWN_MEMBER_ID', `Instance id ${groupInstanceId} is unknown.`);
  if (holder.memberId === memberId) return holder;
  return refused(
    'FENCED_INSTANCE_ID',
    `Static member ${memberId} with instance id ${groupInstanceId} was fenced by member ${holder.memberId}.`,
  );
}

/** Moves a static member's state to its new member ID. */
export function replaceMember(
  transition: ConsumerTransition,
  holder: ConsumerMember,
  memberId: string,
): ConsumerMember {
  const target = transition.target(holder.memberId);
  transition.removeMember(holder);
  const member: ConsumerMember = { ...holder, memberId, memberEpoch: 0, previousMemberEpoch: 0 };
  transition.putIdentity(member);
  transition.putTarget(memberId, target);
  transition.storeAssignment(member);
  return member;
}

function invalidEpoch(member: ConsumerMember, request: ConsumerHeartbeat): Refusal | undefined {
  const { memberEpoch: claimed, reported } = request;
  // A fenced member rejoins with epoch 0 and keeps its ID.
  if (claimed === 0 || claimed === member.memberEpoch) return undefined;
  // Accept the previous epoch, because the response with the new one may have been lost.
  if (
    claimed === member.previousMemberEpoch &&
    claimed < member.memberEpoch &&
    readsOnlyIts(member, reported)
  )
    return undefined;
  return fencedEpoch('consumer', claimed, member.memberEpoch);
}

const readsOnlyIts = (member: ConsumerMember, reported: TargetPartitions | undefined): boolean =>
  reported !== undefined &&
  [...eachPartition(reported)].every(([topicId, partition]) =>
    hasPartition(member.assigned, topicId, partition),
  );

/**
 * Stores the member's metadata and bumps the group epoch if needed. Returns true if a subscription changed.
 */
export function subscribe(
  transition: ConsumerTransition,
  before: ConsumerMember,
  member: ConsumerMember,
  matched: ReadonlyMap<string, ResolvedPattern>,
  topicsChanged: boolean,
): boolean {
  transition.putIdentity(member);
  const patternChanged = patternOf(before) !== patternOf(member);
  if (patternChanged) forgetPattern(transition, patternOf(before));
  const matchesChanged = applyPatterns(transition, matched);
  // As in Kafka, a first pattern changes the subscription only once it matches a topic.
  const matchesNothing = (transition.pattern(patternOf(member) ?? '')?.topics.length ?? 0) === 0;
  const patternCounts = patternChanged && !(patternOf(before) === undefined && matchesNothing);
  const changed = patternCounts || !sameTopics(before.subscribedTopics, member.subscribedTopics);
  if (changed || matchesChanged) transition.bumpEpoch(metadataHash(transition));
  else if (topicsChanged) {
    const hash = metadataHash(transition);
    if (hash !== transition.epochs.metadataHash) transition.bumpEpoch(hash);
  }
  return changed || matchesChanged;
}

/** Reconciles the member one step towards its target assignment. */
export function moveToTarget(
  transition: ConsumerTransition,
  member: ConsumerMember,
  subscriptionChanged: boolean,
  reported: TargetPartitions | undefined,
): ConsumerMember {
  const { assignmentEpoch } = transition.epochs;
  if (!subscriptionChanged && isReconciledTo(member, assignmentEpoch)) return member;
  const subscribed = subscribedTopicIds(transition, member);
  const moved = reconcile(member, {
    assignmentEpoch,
    target: transition.target(member.memberId),
    subscribes: (topicId) => subscribed.has(topicId),
    subscriptionChanged,
    isTaken(topicId, partition) {
      const owner = transition.ownerOf(topicId, partition);
      return owner !== undefined && owner !== member.memberId;
    },
    reported,
  });
  if (transition.putAssignment(moved) && moved.classic === undefined)
    transition.startTimer({
      memberId: moved.memberId,
      kind: 'revocation',
      timeoutMs: moved.state === 'UNREVOKED' ? moved.rebalanceTimeoutMs : undefined,
    });
  return moved;
}

// Implements ConsumerGroupHeartbeat. Members use it to join (epoch 0), stay alive, change their subscription,
// report their partitions and leave (epoch -1, or -2 for a static member that will return). Leaving is
// implemented in consumer-leave.ts.
//
// A heartbeat from a member that is not leaving runs these steps:
// - Find or create the member and validate its epoch.
// - Bump the group epoch if the subscription or the topic metadata has changed.
// - Compute a new target assignment if the current one is older than the group epoch and the assignment
//   interval has passed.
// - Reconcile the member's assignment one step towards its target.
import {
  fencedEpochError,
  groupError,
  type GroupError,
  type HeartbeatResult,
  isGroupError,
  unknownMemberError,
} from '../group-error.ts';
import { eachPartition, hasPartition, sameOwned, type TargetPartitions } from '../member-partitions.ts';
import type { ConsumerGroupTransition } from './consumer-group-transition.ts';
import type { ResolvedPattern } from './consumer-group.ts';
import {
  type ConsumerMember,
  getPattern,
  isReconciledTo,
  LEAVE_GROUP_STATIC_MEMBER_EPOCH,
  newConsumerMember,
  reconcile,
  sameTopics,
} from './consumer-member.ts';
import {
  applyPatterns,
  computeMetadataHash,
  maybeUpdateTargetAssignment,
  removeUnusedPattern,
  subscribedTopicIds,
} from './target-assignment.ts';

/** The heartbeat interval is divided by this factor while the member is reconciling. */
export const RECONCILING_HEARTBEAT_FACTOR = 10;

/** A heartbeat from a member that is not leaving. An undefined field means that the value is unchanged. */
export interface ConsumerHeartbeat {
  readonly memberId: string;
  readonly memberEpoch: number;
  readonly groupInstanceId: string | undefined;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number | undefined;
  /** The subscribed topic names, sorted and without duplicates. */
  readonly subscribedTopics: readonly string[] | undefined;
  readonly subscribedPattern: string | undefined;
  readonly serverAssignor: string | undefined;
  /** The partitions that the member reports as owned. */
  readonly reported: TargetPartitions | undefined;
  /**
   * The topics that match the group's regular expressions, by expression. Contains only the expressions that
   * were resolved for this request.
   */
  readonly matched: ReadonlyMap<string, ResolvedPattern>;
}

/**
 * Handles a heartbeat from a member that is not leaving.
 *
 * @param topicsChanged whether topic metadata may have changed since the group last checked it
 */
export function consumerHeartbeat(
  transition: ConsumerGroupTransition,
  request: ConsumerHeartbeat,
  topicsChanged: boolean,
): HeartbeatResult {
  const { maxSize } = transition.config.consumer;
  if (transition.size >= maxSize && transition.member(request.memberId) === undefined)
    return groupError(
      'GROUP_MAX_SIZE_REACHED',
      `The consumer group has reached its maximum capacity of ${maxSize} members.`,
    );
  const member = getOrCreateMember(transition, request);
  if (isGroupError(member)) return member;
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
  const subscriptionChanged = updateSubscription(transition, member, updated, request.matched, topicsChanged);
  maybeUpdateTargetAssignment(transition);
  const reconciled = reconcileMember(transition, updated, subscriptionChanged, request.reported);
  const { sessionTimeoutMs, heartbeatIntervalMs } = transition.config.consumer.forGroup(transition.groupId);
  transition.startTimer({ memberId: reconciled.memberId, kind: 'session', timeoutMs: sessionTimeoutMs });
  const pattern = getPattern(reconciled);
  const isPatternUnresolved = pattern !== undefined && transition.pattern(pattern) === undefined;
  return {
    memberId: reconciled.memberId,
    memberEpoch: reconciled.memberEpoch,
    // A member whose assignment is about to change gets a shorter heartbeat interval, unless it is waiting
    // for a member that uses the classic protocol.
    heartbeatIntervalMs:
      (isReconciledTo(reconciled, transition.epochs.groupEpoch) && !isPatternUnresolved) ||
      awaitsClassicMember(transition, reconciled)
        ? heartbeatIntervalMs
        : Math.ceil(heartbeatIntervalMs / RECONCILING_HEARTBEAT_FACTOR),
    assigned:
      isFullRequest(request) || !sameOwned(member.assigned, reconciled.assigned)
        ? reconciled.assigned
        : undefined,
  };
}

/**
 * Returns true if this member is waiting for a partition that is still owned by a classic-protocol member. A
 * shorter heartbeat interval would not help, because the coordinator cannot make the classic-protocol member
 * send its heartbeats sooner.
 */
function awaitsClassicMember(
  transition: ConsumerGroupTransition,
  { memberId, state }: ConsumerMember,
): boolean {
  if (state !== 'UNRELEASED') return false;
  for (const [topicId, partition] of eachPartition(transition.target(memberId))) {
    const owner = transition.findOwner(topicId, partition);
    if (owner !== undefined && transition.member(owner)?.classic !== undefined) return true;
  }
  return false;
}

/**
 * Returns true if the member is joining, or if the request sets the rebalance timeout, the subscription and
 * the owned partitions. A member sends all of these after it has lost a response. The response then contains
 * the member's full assignment.
 */
const isFullRequest = (request: ConsumerHeartbeat): boolean =>
  request.memberEpoch === 0 ||
  (request.rebalanceTimeoutMs !== undefined &&
    (request.subscribedTopics !== undefined || request.subscribedPattern !== undefined) &&
    request.reported !== undefined);

function getOrCreateMember(
  transition: ConsumerGroupTransition,
  request: ConsumerHeartbeat,
): ConsumerMember | GroupError {
  const { memberId, groupInstanceId, memberEpoch } = request;
  const isJoining = memberEpoch === 0;
  if (groupInstanceId === undefined) {
    const member = transition.member(memberId);
    if (member === undefined)
      return isJoining ? newConsumerMember(memberId) : unknownMemberError(transition.groupId, memberId);
    return validateMemberEpoch(member, request) ?? member;
  }
  const holder = transition.getByInstanceId(groupInstanceId);
  if (!isJoining) return validateStaticHeartbeat(holder, groupInstanceId, memberId, request);
  if (holder === undefined) return transition.member(memberId) ?? newConsumerMember(memberId);
  if (holder.classic === undefined && holder.memberEpoch !== LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return groupError(
      'UNRELEASED_INSTANCE_ID',
      `Static member ${memberId} with instance id ${groupInstanceId} cannot join the group because the instance id is owned by ${holder.memberId} member.`,
    );
  return replaceMember(transition, holder, memberId);
}

function validateStaticHeartbeat(
  holder: ConsumerMember | undefined,
  groupInstanceId: string,
  memberId: string,
  request: ConsumerHeartbeat,
): ConsumerMember | GroupError {
  const found = validateStaticMember(holder, groupInstanceId, memberId);
  return isGroupError(found) ? found : (validateMemberEpoch(found, request) ?? found);
}

/**
 * Returns `holder`, the member that holds the instance ID, if its member ID is `memberId`. Otherwise returns
 * an error.
 */
export function validateStaticMember(
  holder: ConsumerMember | undefined,
  groupInstanceId: string,
  memberId: string,
): ConsumerMember | GroupError {
  if (holder === undefined)
    return groupError('UNKNOWN_MEMBER_ID', `Instance id ${groupInstanceId} is unknown.`);
  if (holder.memberId === memberId) return holder;
  return groupError(
    'FENCED_INSTANCE_ID',
    `Static member ${memberId} with instance id ${groupInstanceId} was fenced by member ${holder.memberId}.`,
  );
}

/** Moves a static member's state to its new member ID. */
export function replaceMember(
  transition: ConsumerGroupTransition,
  holder: ConsumerMember,
  memberId: string,
): ConsumerMember {
  const target = transition.target(holder.memberId);
  transition.removeMember(holder);
  const member: ConsumerMember = { ...holder, memberId, memberEpoch: 0, previousMemberEpoch: 0 };
  transition.putMetadata(member);
  transition.putTarget(memberId, target);
  transition.storeAssignment(member);
  return member;
}

function validateMemberEpoch(member: ConsumerMember, request: ConsumerHeartbeat): GroupError | undefined {
  const { memberEpoch: receivedEpoch, reported } = request;
  // A fenced member rejoins with epoch 0 and keeps its ID.
  if (receivedEpoch === 0 || receivedEpoch === member.memberEpoch) return undefined;
  // Accept the previous epoch, because the response with the new epoch may have been lost. This applies only
  // if all partitions that the member reports as owned are still assigned to it.
  if (
    receivedEpoch === member.previousMemberEpoch &&
    receivedEpoch < member.memberEpoch &&
    reportsOnlyAssigned(member, reported)
  )
    return undefined;
  return fencedEpochError('consumer', receivedEpoch, member.memberEpoch);
}

const reportsOnlyAssigned = (member: ConsumerMember, reported: TargetPartitions | undefined): boolean =>
  reported !== undefined &&
  [...eachPartition(reported)].every(([topicId, partition]) =>
    hasPartition(member.assigned, topicId, partition),
  );

/**
 * Stores the member's metadata and the regular expression matches. Returns true if the member's subscription
 * changed, or if the topics that match one of the group's regular expressions changed. Bumps the group epoch
 * in those cases, and also if the metadata of the subscribed topics changed.
 */
export function updateSubscription(
  transition: ConsumerGroupTransition,
  before: ConsumerMember,
  member: ConsumerMember,
  matched: ReadonlyMap<string, ResolvedPattern>,
  topicsChanged: boolean,
): boolean {
  transition.putMetadata(member);
  const patternChanged = getPattern(before) !== getPattern(member);
  if (patternChanged) removeUnusedPattern(transition, getPattern(before));
  const matchesChanged = applyPatterns(transition, matched);
  // As in Kafka, if the member had no regular expression before, its new regular expression counts as a
  // subscription change only once the expression matches a topic.
  const matchesNothing = (transition.pattern(getPattern(member) ?? '')?.topics.length ?? 0) === 0;
  const isPatternRelevant = patternChanged && !(getPattern(before) === undefined && matchesNothing);
  const changed = isPatternRelevant || !sameTopics(before.subscribedTopics, member.subscribedTopics);
  if (changed || matchesChanged) transition.bumpEpoch(computeMetadataHash(transition));
  else if (topicsChanged) {
    const hash = computeMetadataHash(transition);
    if (hash !== transition.epochs.metadataHash) transition.bumpEpoch(hash);
  }
  return changed || matchesChanged;
}

/** Reconciles the member one step towards its target assignment. */
export function reconcileMember(
  transition: ConsumerGroupTransition,
  member: ConsumerMember,
  subscriptionChanged: boolean,
  reported: TargetPartitions | undefined,
): ConsumerMember {
  const { assignmentEpoch } = transition.epochs;
  if (!subscriptionChanged && isReconciledTo(member, assignmentEpoch)) return member;
  const subscribed = subscribedTopicIds(transition, member);
  const reconciled = reconcile(member, {
    assignmentEpoch,
    target: transition.target(member.memberId),
    subscribes: (topicId) => subscribed.has(topicId),
    subscriptionChanged,
    isTaken(topicId, partition) {
      const owner = transition.findOwner(topicId, partition);
      return owner !== undefined && owner !== member.memberId;
    },
    reported,
  });
  if (transition.putAssignment(reconciled) && reconciled.classic === undefined)
    transition.startTimer({
      memberId: reconciled.memberId,
      kind: 'revocation',
      timeoutMs: reconciled.state === 'UNREVOKED' ? reconciled.rebalanceTimeoutMs : undefined,
    });
  return reconciled;
}

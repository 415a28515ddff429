// Online migration between the classic and consumer protocols: upgrade, downgrade, and classic members of a
// consumer group.
//
// For a classic member, there is no leader and no join barrier. Each JoinGroup immediately performs one
// reconciliation step, and Heartbeat signals when to rejoin for the next step.
//
//   JoinGroup     reports the owned partitions in the subscription; the generation is the member epoch
//   SyncGroup     returns the member's current assignment
//   Heartbeat     returns REBALANCE_IN_PROGRESS while another reconciliation step is due
//
// A member that does not join or sync in time is removed, as on session expiry.
import { CONSUMER_PROTOCOL_TYPE } from '../consumer-subscription.ts';
import type { JoinGroupResult, SyncGroupResult } from '../group-answer.ts';
import type { JoinRequest } from '../join-group.ts';
import { newUuid } from '../member-id.ts';
import type { SyncRequest } from '../sync-group.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import { isGroupError, type GroupError } from './consumer-answer.ts';
import { validateStaticMember, reconcileMember, replaceMember, updateSubscription } from './consumer-heartbeat.ts';
import { newConsumerMember, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerGroupTransition } from './consumer-transition.ts';
import { byTopicId, readSubscription, writeAssignment } from './embedded-protocol.ts';
import { hasPartition, eachPartition } from './member-partitions.ts';
import { maybeUpdateTargetAssignment } from './target-assignment.ts';

/** From this version on, a new dynamic member must retry with the member ID that it is given. */
const MEMBER_ID_REQUIRED_VERSION = 4;

/** @param topicsChanged whether topic metadata may have changed since the group last checked it */
export function classicJoin(
  transition: ConsumerGroupTransition,
  request: JoinRequest,
  topicsChanged: boolean,
): JoinGroupResult {
  const { config, context } = transition;
  const isUnknown = request.memberId === '';
  const memberId = isUnknown ? newUuid(context.random) : request.memberId;
  const failed = (error: ErrorName): JoinGroupResult => ({ error, memberId: '' });
  if (config.consumer.migrationPolicy === 'disabled') return failed('INCONSISTENT_GROUP_PROTOCOL');
  if (transition.size >= config.consumer.maxSize && transition.member(memberId) === undefined)
    return failed('GROUP_MAX_SIZE_REACHED');
  const [protocol] = request.protocols;
  const subscription = protocol === undefined ? undefined : readSubscription(protocol.metadata);
  if (protocol === undefined || !supportsClassicProtocols(transition, request)) return failed('INCONSISTENT_GROUP_PROTOCOL');
  const isStatic = request.groupInstanceId !== null;
  if (isUnknown && !isStatic && request.apiVersion >= MEMBER_ID_REQUIRED_VERSION)
    return { error: 'MEMBER_ID_REQUIRED', memberId };
  // As in Kafka, the subscription is validated only once the member has an id.
  if (subscription === undefined) return failed('INCONSISTENT_GROUP_PROTOCOL');
  const member = joiningMember(transition, request.groupInstanceId, memberId, isUnknown);
  if (isGroupError(member)) return failed(member.error);
  const updated: ConsumerMember = {
    ...member,
    groupInstanceId: request.groupInstanceId ?? member.groupInstanceId,
    rackId: subscription.rackId ?? member.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    subscribedTopics: [...new Set(subscription.topics)].toSorted(),
    subscribedPattern: '',
    clientId: request.clientId,
    clientHost: request.clientHost,
    classic: { sessionTimeoutMs: request.sessionTimeoutMs, protocols: request.protocols },
  };
  const changed = updateSubscription(transition, member, updated, new Map(), topicsChanged);
  maybeUpdateTargetAssignment(transition);
  const owned = byTopicId(transition.topics, subscription.ownedPartitions);
  const reconciled = reconcileMember(transition, updated, changed, owned);
  transition.startTimer({ memberId, kind: 'join', timeoutMs: undefined });
  transition.startTimer({ memberId, kind: 'session', timeoutMs: request.sessionTimeoutMs });
  transition.startTimer({ memberId, kind: 'sync', timeoutMs: request.rebalanceTimeoutMs });
  return {
    memberId,
    generationId: reconciled.memberEpoch,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName: protocol.name,
  };
}

/** Whether the joining member has a protocol in common with all other classic members. */
function supportsClassicProtocols(transition: ConsumerGroupTransition, { protocolType, protocols }: JoinRequest): boolean {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return false;
  const others = [...transition.members()].flatMap(({ classic }) => (classic === undefined ? [] : [classic]));
  return protocols.some(({ name }) =>
    others.every((other) => other.protocols.some((protocol) => protocol.name === name)),
  );
}

function joiningMember(
  transition: ConsumerGroupTransition,
  groupInstanceId: string | null,
  memberId: string,
  isUnknown: boolean,
): ConsumerMember | GroupError {
  const holder = groupInstanceId === null ? undefined : transition.getByInstanceId(groupInstanceId);
  if (groupInstanceId !== null && !isUnknown) return validateStaticMember(holder, groupInstanceId, memberId);
  return holder === undefined
    ? (transition.member(memberId) ?? newConsumerMember(memberId))
    : replaceMember(transition, holder, memberId);
}

interface ClassicMemberRef {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
}

/** Returns the member if it uses the classic protocol and the generation matches, else an error. */
function validateClassicMember(transition: ConsumerGroupTransition, ref: ClassicMemberRef): ConsumerMember | ErrorName {
  const { memberId, groupInstanceId, generationId } = ref;
  const member =
    groupInstanceId === null
      ? transition.member(memberId)
      : validateStaticMember(transition.getByInstanceId(groupInstanceId), groupInstanceId, memberId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (isGroupError(member)) return member.error;
  if (member.classic === undefined) return 'UNKNOWN_MEMBER_ID';
  return member.memberEpoch === generationId ? member : 'ILLEGAL_GENERATION';
}

export function classicSync(transition: ConsumerGroupTransition, request: SyncRequest): SyncGroupResult {
  const member = validateClassicMember(transition, request);
  if (typeof member === 'string') return { error: member };
  const { memberId, classic, memberEpoch, state } = member;
  const { protocolType, protocolName } = request;
  const [protocol] = classic?.protocols ?? [];
  const differs = (name: string | null, actual: string | undefined) => name !== null && name !== actual;
  if (differs(protocolType, CONSUMER_PROTOCOL_TYPE) || differs(protocolName, protocol?.name))
    return { error: 'INCONSISTENT_GROUP_PROTOCOL' };
  // An UNREVOKED member must receive its assignment and revoke partitions before it rejoins.
  if (transition.epochs.assignmentEpoch > memberEpoch && state !== 'UNREVOKED') {
    scheduleJoinTimeout(transition, member);
    return { error: 'REBALANCE_IN_PROGRESS' };
  }
  transition.startTimer({ memberId, kind: 'sync', timeoutMs: undefined });
  transition.startTimer({ memberId, kind: 'session', timeoutMs: classic?.sessionTimeoutMs });
  const subscription = protocol?.metadata ?? new Uint8Array(2);
  return {
    protocolType,
    protocolName,
    assignment: writeAssignment(transition.topics, member.assigned, subscription),
  };
}

export function classicHeartbeat(transition: ConsumerGroupTransition, request: ClassicMemberRef): ErrorName {
  const member = validateClassicMember(transition, request);
  if (typeof member === 'string') return member;
  const { memberId, classic } = member;
  transition.startTimer({ memberId, kind: 'session', timeoutMs: classic?.sessionTimeoutMs });
  if (!needsRejoin(transition, member)) return 'NONE';
  scheduleJoinTimeout(transition, member);
  return 'REBALANCE_IN_PROGRESS';
}

function needsRejoin(transition: ConsumerGroupTransition, member: ConsumerMember): boolean {
  if (member.memberEpoch < transition.epochs.assignmentEpoch || member.state === 'UNREVOKED') return true;
  if (member.state === 'STABLE') return false;
  // The member can proceed once all of its target partitions have been released.
  return [...eachPartition(transition.target(member.memberId))].every(
    ([topicId, partition]) =>
      hasPartition(member.assigned, topicId, partition) ||
      transition.findOwner(topicId, partition) === undefined,
  );
}

const scheduleJoinTimeout = (transition: ConsumerGroupTransition, { memberId, rebalanceTimeoutMs }: ConsumerMember): void =>
  transition.startTimer({ memberId, kind: 'join', timeoutMs: rebalanceTimeoutMs, unlessRunning: true });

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
import type { JoinAnswer, SyncAnswer } from '../group-answer.ts';
import type { JoinRequest } from '../join-group.ts';
import { newUuid } from '../member-id.ts';
import type { SyncRequest } from '../sync-group.ts';
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import { isRefusal, type Refusal } from './consumer-answer.ts';
import { holderOf, moveToTarget, replaceMember, subscribe } from './consumer-heartbeat.ts';
import { newConsumerMember, type ConsumerMember } from './consumer-member.ts';
import type { ConsumerTransition } from './consumer-transition.ts';
import { byTopicId, readSubscription, writeAssignment } from './embedded-protocol.ts';
import { hasPartition, eachPartition } from './member-partitions.ts';
import { updateTarget } from './target-assignment.ts';

/** From this version on, a new dynamic member must retry with the member ID that it is given. */
const MEMBER_ID_REQUIRED_VERSION = 4;

/** @param topicsChanged whether topic metadata may have changed since the group last checked it */
export function classicJoin(
  transition: ConsumerTransition,
  request: JoinRequest,
  topicsChanged: boolean,
): JoinAnswer {
  const { settings, context } = transition;
  const isUnknown = request.memberId === '';
  const memberId = isUnknown ? newUuid(context.random) : request.memberId;
  const failed = (error: ErrorName): JoinAnswer => ({ error, memberId: '' });
  if (settings.consumer.migrationPolicy === 'disabled') return failed('INCONSISTENT_GROUP_PROTOCOL');
  if (transition.size >= settings.consumer.maxSize && transition.member(memberId) === undefined)
    return failed('GROUP_MAX_SIZE_REACHED');
  const [protocol] = request.protocols;
  const subscription = protocol === undefined ? undefined : readSubscription(protocol.metadata);
  if (protocol === undefined || !supports(transition, request)) return failed('INCONSISTENT_GROUP_PROTOCOL');
  const isStatic = request.groupInstanceId !== null;
  if (isUnknown && !isStatic && request.apiVersion >= MEMBER_ID_REQUIRED_VERSION)
    return { error: 'MEMBER_ID_REQUIRED', memberId };
  // As in Kafka, the subscription is validated only once the member has an id.
  if (subscription === undefined) return failed('INCONSISTENT_GROUP_PROTOCOL');
  const member = joiningMember(transition, request.groupInstanceId, memberId, isUnknown);
  if (isRefusal(member)) return failed(member.error);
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
  const changed = subscribe(transition, member, updated, new Map(), topicsChanged);
  updateTarget(transition);
  const reads = byTopicId(transition.topics, subscription.ownedPartitions);
  const moved = moveToTarget(transition, updated, changed, reads);
  transition.startTimer({ memberId, kind: 'join', timeoutMs: undefined });
  transition.startTimer({ memberId, kind: 'session', timeoutMs: request.sessionTimeoutMs });
  transition.startTimer({ memberId, kind: 'sync', timeoutMs: request.rebalanceTimeoutMs });
  return {
    memberId,
    generationId: moved.memberEpoch,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName: protocol.name,
  };
}

/** Whether the joining member has a protocol in common with all other classic members. */
function supports(transition: ConsumerTransition, { protocolType, protocols }: JoinRequest): boolean {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return false;
  const others = [...transition.members()].flatMap(({ classic }) => (classic === undefined ? [] : [classic]));
  return protocols.some(({ name }) =>
    others.every((other) => other.protocols.some((protocol) => protocol.name === name)),
  );
}

function joiningMember(
  transition: ConsumerTransition,
  groupInstanceId: string | null,
  memberId: string,
  isUnknown: boolean,
): ConsumerMember | Refusal {
  const holder = groupInstanceId === null ? undefined : transition.ofInstance(groupInstanceId);
  if (groupInstanceId !== null && !isUnknown) return holderOf(holder, groupInstanceId, memberId);
  return holder === undefined
    ? (transition.member(memberId) ?? newConsumerMember(memberId))
    : replaceMember(transition, holder, memberId);
}

interface Claim {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly generationId: number;
}

/** Returns the member if it uses the classic protocol and the generation matches, else an error. */
function claimed(transition: ConsumerTransition, claim: Claim): ConsumerMember | ErrorName {
  const { memberId, groupInstanceId, generationId } = claim;
  const member =
    groupInstanceId === null
      ? transition.member(memberId)
      : holderOf(transition.ofInstance(groupInstanceId), groupInstanceId, memberId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (isRefusal(member)) return member.error;
  if (member.classic === undefined) return 'UNKNOWN_MEMBER_ID';
  return member.memberEpoch === generationId ? member : 'ILLEGAL_GENERATION';
}

export function classicSync(transition: ConsumerTransition, request: SyncRequest): SyncAnswer {
  const member = claimed(transition, request);
  if (typeof member === 'string') return { error: member };
  const { memberId, classic, memberEpoch, state } = member;
  const { protocolType, protocolName } = request;
  const [protocol] = classic?.protocols ?? [];
  const differs = (name: string | null, actual: string | undefined) => name !== null && name !== actual;
  if (differs(protocolType, CONSUMER_PROTOCOL_TYPE) || differs(protocolName, protocol?.name))
    return { error: 'INCONSISTENT_GROUP_PROTOCOL' };
  // An UNREVOKED member must receive its assignment and revoke partitions before it rejoins.
  if (transition.epochs.assignmentEpoch > memberEpoch && state !== 'UNREVOKED') {
    askToJoin(transition, member);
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

export function classicHeartbeat(transition: ConsumerTransition, request: Claim): ErrorName {
  const member = claimed(transition, request);
  if (typeof member === 'string') return member;
  const { memberId, classic } = member;
  transition.startTimer({ memberId, kind: 'session', timeoutMs: classic?.sessionTimeoutMs });
  if (!hasNextStep(transition, member)) return 'NONE';
  askToJoin(transition, member);
  return 'REBALANCE_IN_PROGRESS';
}

function hasNextStep(transition: ConsumerTransition, member: ConsumerMember): boolean {
  if (member.memberEpoch < transition.epochs.assignmentEpoch || member.state === 'UNREVOKED') return true;
  if (member.state === 'STABLE') return false;
  // The member can proceed once all of its target partitions have been released.
  return [...eachPartition(transition.target(member.memberId))].every(
    ([topicId, partition]) =>
      hasPartition(member.assigned, topicId, partition) ||
      transition.ownerOf(topicId, partition) === undefined,
  );
}

const askToJoin = (transition: ConsumerTransition, { memberId, rebalanceTimeoutMs }: ConsumerMember): void =>
  transition.startTimer({ memberId, kind: 'join', timeoutMs: rebalanceTimeoutMs, unlessRunning: true });

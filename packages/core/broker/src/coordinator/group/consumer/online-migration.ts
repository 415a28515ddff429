// Online migration between the classic and consumer protocols. This module upgrades and downgrades groups. It
// also serves classic members, which are the members of a consumer group that still use the classic protocol.
//
// A consumer group has no leader, and a classic member's JoinGroup does not wait for the other members. Each
// JoinGroup immediately performs one step of reconciliation towards the member's target assignment. The
// Heartbeat response signals when the member has to rejoin for the next step.
//
//   JoinGroup     reports the owned partitions in the subscription; the generation is the member epoch
//   SyncGroup     returns the member's current assignment
//   Heartbeat     returns REBALANCE_IN_PROGRESS while another reconciliation step is due
//
// A member that does not send JoinGroup or SyncGroup in time is removed, as if its session had expired.
//
// Subscriptions and assignments use the embedded consumer protocol. As in Kafka's clients, an unknown newer
// version is read as the highest known version.
//
// Invariants:
// - After a downgrade, the classic group skips the rebalance only if every member already owns its target
//   assignment.
import { type Codec, DecodeError, type ErrorName, Reader, REQUEST_STRING_LIMITS } from '@moldau/protocol';
import {
  consumerProtocolAssignment,
  type ConsumerProtocolAssignment,
} from '@moldau/protocol/messages/records/consumer-protocol-assignment';
import {
  consumerProtocolSubscription,
  type ConsumerProtocolSubscription,
} from '@moldau/protocol/messages/records/consumer-protocol-subscription';
import type { Reply } from '../../runtime/coordinator-runtime.ts';
import {
  ClassicGroupTransition,
  type JoinGroupResult,
  type SyncGroupResult,
} from '../classic/classic-group-transition.ts';
import {
  type ClassicGroup,
  computeSubscribedTopics,
  CONSUMER_PROTOCOL_TYPE,
  emptyGroup,
  GroupMembers,
  memberMetadata,
  selectProtocol,
} from '../classic/classic-group.ts';
import { type JoinRequest, MEMBER_ID_REQUIRED_VERSION, newUuid } from '../classic/join-group.ts';
import { prepareRebalance } from '../classic/rebalance.ts';
import type { SyncRequest } from '../classic/sync-group.ts';
import { type GroupError, groupError, isGroupError } from '../group-error.ts';
import { groupTombstone } from '../group-records.ts';
import { eachPartition, hasPartition, type TargetPartitions } from '../member-partitions.ts';
import { encode } from '../../runtime/record-codec.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import type { ConsumerGroupTransition } from './consumer-group-transition.ts';
import {
  reconcileMember,
  replaceMember,
  updateSubscription,
  validateStaticMember,
} from './consumer-heartbeat.ts';
import { type ConsumerMember, isReconciledTo, newConsumerMember } from './consumer-member.ts';
import { consumerGroupTombstones } from './consumer-records.ts';
import { computeMetadataHash, maybeUpdateTargetAssignment } from './target-assignment.ts';

/** Decodes a subscription. Returns undefined if the bytes are malformed. */
const readSubscription = (bytes: Uint8Array): ConsumerProtocolSubscription | undefined =>
  decodeEmbedded(consumerProtocolSubscription, bytes);

/**
 * Decodes an assignment. Empty bytes are an empty assignment. Returns undefined if the bytes are malformed.
 */
export const readAssignment = (bytes: Uint8Array): ConsumerProtocolAssignment | undefined =>
  bytes.byteLength === 0
    ? { assignedPartitions: [], userData: null }
    : decodeEmbedded(consumerProtocolAssignment, bytes);

/**
 * Handles a classic JoinGroup for a consumer group.
 *
 * @param topicsChanged whether topic metadata may have changed since the group last checked it
 */
export function classicJoin(
  transition: ConsumerGroupTransition,
  request: JoinRequest,
  topicsChanged: boolean,
): JoinGroupResult {
  const { config, context } = transition;
  const hasNoMemberId = request.memberId === '';
  const memberId = hasNoMemberId ? newUuid(context.random) : request.memberId;
  const failed = (error: ErrorName): JoinGroupResult => ({ error, memberId: '' });
  if (config.consumer.migrationPolicy === 'disabled') return failed('INCONSISTENT_GROUP_PROTOCOL');
  if (transition.size >= config.consumer.maxSize && transition.member(memberId) === undefined)
    return failed('GROUP_MAX_SIZE_REACHED');
  const [protocol] = request.protocols;
  const subscription = protocol === undefined ? undefined : readSubscription(protocol.metadata);
  if (protocol === undefined || !supportsClassicProtocols(transition, request))
    return failed('INCONSISTENT_GROUP_PROTOCOL');
  const isStatic = request.groupInstanceId !== null;
  if (hasNoMemberId && !isStatic && request.apiVersion >= MEMBER_ID_REQUIRED_VERSION)
    return { error: 'MEMBER_ID_REQUIRED', memberId };
  // As in Kafka, the subscription is validated only once the member has an id.
  if (subscription === undefined) return failed('INCONSISTENT_GROUP_PROTOCOL');
  const member = getOrCreateJoiningMember(transition, request.groupInstanceId, memberId, hasNoMemberId);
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

/**
 * Returns true if the request's protocol type is `consumer` and at least one of its protocols is supported by
 * every classic member of the group.
 */
function supportsClassicProtocols(
  transition: ConsumerGroupTransition,
  { protocolType, protocols }: JoinRequest,
): boolean {
  if (protocolType !== CONSUMER_PROTOCOL_TYPE) return false;
  const others = [...transition.members()].flatMap(({ classic }) => (classic === undefined ? [] : [classic]));
  return protocols.some(({ name }) =>
    others.every((other) => other.protocols.some((protocol) => protocol.name === name)),
  );
}

function getOrCreateJoiningMember(
  transition: ConsumerGroupTransition,
  groupInstanceId: string | null,
  memberId: string,
  hasNoMemberId: boolean,
): ConsumerMember | GroupError {
  const holder = groupInstanceId === null ? undefined : transition.getByInstanceId(groupInstanceId);
  if (groupInstanceId !== null && !hasNoMemberId)
    return validateStaticMember(holder, groupInstanceId, memberId);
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
function validateClassicMember(
  transition: ConsumerGroupTransition,
  ref: ClassicMemberRef,
): ConsumerMember | ErrorName {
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
  // A member whose epoch is older than the assignment epoch must rejoin. The exception is an UNREVOKED member
  // (one that still has partitions to revoke), which must first receive its assignment and revoke those
  // partitions.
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
  // The member is UNRELEASED. It should rejoin once no other member owns any of its target partitions.
  return [...eachPartition(transition.target(member.memberId))].every(
    ([topicId, partition]) =>
      hasPartition(member.assigned, topicId, partition) ||
      transition.findOwner(topicId, partition) === undefined,
  );
}

const scheduleJoinTimeout = (
  transition: ConsumerGroupTransition,
  { memberId, rebalanceTimeoutMs }: ConsumerMember,
): void =>
  transition.startTimer({ memberId, kind: 'join', timeoutMs: rebalanceTimeoutMs, unlessRunning: true });

/**
 * Converts a non-empty classic group to a consumer group when the first consumer-protocol member joins.
 * Existing members keep their assignments and continue to use the classic protocol. Pending JoinGroup and
 * SyncGroup requests fail with REBALANCE_IN_PROGRESS. Returns an error if the group cannot be upgraded.
 */
export function upgrade(transition: ConsumerGroupTransition, classic: ClassicGroup): GroupError | undefined {
  const { groupId, config } = transition;
  const upgradeError = (reason: string): GroupError =>
    groupError(
      'GROUP_ID_NOT_FOUND',
      `Cannot upgrade classic group ${groupId} to consumer group because ${reason}.`,
    );
  const { migrationPolicy, maxSize } = config.consumer;
  if (migrationPolicy !== 'upgrade' && migrationPolicy !== 'bidirectional')
    return upgradeError('online upgrade is disabled');
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE)
    return upgradeError('the group does not use the consumer embedded protocol');
  if (classic.members.size > maxSize)
    return upgradeError('the group size exceeds the consumer group maximum size');
  const converted = convertMembers(transition, classic);
  if (typeof converted === 'string') return upgradeError(converted);
  transition.records.push(groupTombstone(groupId));
  for (const reply of failPendingRequests(classic)) transition.replies.push(reply);
  storeConvertedGroup(transition, classic.generationId, converted);
  return undefined;
}

interface ConvertedMember {
  readonly member: ConsumerMember;
  readonly target: TargetPartitions;
}

function convertMembers(
  transition: ConsumerGroupTransition,
  classic: ClassicGroup,
): ConvertedMember[] | string {
  const converted: ConvertedMember[] = [];
  const { generationId } = classic;
  for (const member of classic.members.values()) {
    const subscription = readSubscription(
      memberMetadata(member, classic.protocolName ?? member.protocols[0]?.name ?? ''),
    );
    const assignment = readAssignment(member.assignment);
    if (subscription === undefined || assignment === undefined)
      return 'the embedded consumer protocol is malformed';
    if ((assignment.userData?.byteLength ?? 0) > 0)
      return 'an unsupported custom assignor is in use. Please refer to the documentation or switch to a default assignor before re-attempting the upgrade';
    const target = byTopicId(transition.topics, assignment.assignedPartitions);
    converted.push({
      target,
      member: {
        ...newConsumerMember(member.memberId),
        groupInstanceId: member.groupInstanceId,
        rackId: subscription.rackId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopics: [...new Set(subscription.topics)].toSorted(),
        rebalanceTimeoutMs: member.rebalanceTimeoutMs,
        classic: { sessionTimeoutMs: member.sessionTimeoutMs, protocols: member.protocols },
        memberEpoch: generationId,
        previousMemberEpoch: generationId,
        assigned: new Map(
          [...target].map(([topicId, partitions]) => [
            topicId,
            new Map([...partitions].map((partition) => [partition, generationId])),
          ]),
        ),
      },
    });
  }
  return converted;
}

function storeConvertedGroup(
  transition: ConsumerGroupTransition,
  generationId: number,
  members: readonly ConvertedMember[],
): void {
  for (const { member } of members) transition.putMetadata(member);
  const epochs = { ...transition.epochs, groupEpoch: generationId, assignmentEpoch: generationId };
  transition.adoptEpochs({ ...epochs, metadataHash: computeMetadataHash(transition), assignedAtMs: 0 });
  transition.storeEpoch();
  for (const { member, target } of members) transition.putTarget(member.memberId, target);
  transition.storeTargetEpoch();
  for (const { member } of members) {
    transition.storeAssignment(member);
    transition.startTimer({
      memberId: member.memberId,
      kind: 'session',
      timeoutMs: member.classic?.sessionTimeoutMs,
    });
  }
}

function* failPendingRequests(classic: ClassicGroup): Generator<Reply> {
  for (const { memberId, awaitingJoin, awaitingSync } of classic.members.values()) {
    const error = 'REBALANCE_IN_PROGRESS';
    if (awaitingJoin !== undefined)
      yield { to: awaitingJoin, response: { error, memberId } satisfies JoinGroupResult };
    if (awaitingSync !== undefined) yield { to: awaitingSync, response: { error } satisfies SyncGroupResult };
  }
}

/**
 * Converts a consumer group back to a classic group when only classic members remain.
 *
 * Returns the transition that creates the classic group, or undefined if the group must remain a consumer
 * group.
 *
 * @param removed the IDs of the members that are leaving. The set is empty for a classic JoinGroup. Such a
 *   JoinGroup causes a downgrade if the joining static member has replaced the last consumer-protocol member.
 */
export function downgrade(
  transition: ConsumerGroupTransition,
  removed: ReadonlySet<string>,
): ClassicGroupTransition | undefined {
  const { context, config, groupId, epochs } = transition;
  const { migrationPolicy } = config.consumer;
  const members = [...transition.members()].filter(({ memberId }) => !removed.has(memberId));
  if (members.length === 0 || members.length > config.maxGroupSize) return undefined;
  if (members.some(({ classic }) => classic === undefined)) return undefined;
  if (migrationPolicy !== 'downgrade' && migrationPolicy !== 'bidirectional') return undefined;
  const empty = emptyGroup(groupId, context.nowMs);
  const classic = new ClassicGroupTransition(empty, context, config);
  classic.records.push(...consumerGroupTombstones(transition.before));
  const group: ClassicGroup = {
    ...empty,
    state: 'Stable',
    generationId: epochs.groupEpoch,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    leaderId: members[0]?.memberId ?? null,
    members: GroupMembers.of(members.map((member) => toClassicMember(transition, member))),
  };
  const withProtocol = { ...group, protocolName: selectProtocol(group) ?? null };
  classic.update({ ...withProtocol, subscribedTopics: computeSubscribedTopics(withProtocol) });
  for (const { memberId, sessionTimeoutMs } of classic.group.members.values())
    classic.startSession(memberId, sessionTimeoutMs);
  if (removed.size === 0 && members.every((member) => isReconciledTo(member, epochs.groupEpoch))) {
    classic.store();
    return classic;
  }
  prepareRebalance(classic);
  classic.storeRebalancing();
  return classic;
}

const toClassicMember = (
  transition: ConsumerGroupTransition,
  { memberId, groupInstanceId, clientId, clientHost, rebalanceTimeoutMs, classic }: ConsumerMember,
) => {
  const { sessionTimeoutMs = 0, protocols = [] } = classic ?? {};
  const subscription = protocols[0]?.metadata ?? new Uint8Array(2);
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs,
    protocols,
    assignment: writeAssignment(transition.topics, transition.target(memberId), subscription),
    isNew: false,
    awaitingJoin: undefined,
    awaitingSync: undefined,
  };
};

function decodeEmbedded<Message>(codec: Codec<Message>, bytes: Uint8Array): Message | undefined {
  try {
    const reader = new Reader(bytes, 0, bytes.length, undefined, REQUEST_STRING_LIMITS);
    const version = reader.int16('version');
    return version < 0 ? undefined : codec.decode(reader, Math.min(version, codec.highestVersion));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Encodes the assignment in the same version as the member's subscription. Omits deleted topics. */
function writeAssignment(
  topics: TopicCatalog,
  partitions: ReadonlyMap<string, { keys(): Iterable<number> }>,
  subscription: Uint8Array,
): Uint8Array {
  const version = Math.min(
    new Reader(subscription).int16('version'),
    consumerProtocolAssignment.highestVersion,
  );
  const assignedPartitions = [...partitions].flatMap(([topicId, topicPartitions]) => {
    const topic = topics.topicName(topicId);
    return topic === undefined ? [] : [{ topic, partitions: [...topicPartitions.keys()] }];
  });
  return encode(consumerProtocolAssignment, version, version, { assignedPartitions, userData: null });
}

/** Keys the partitions by topic ID. Omits unknown topics. */
function byTopicId(
  topics: TopicCatalog,
  partitions: readonly { readonly topic: string; readonly partitions: readonly number[] }[],
): TargetPartitions {
  const partitionsById = new Map<string, ReadonlySet<number>>();
  for (const { topic, partitions: topicPartitions } of partitions) {
    const id = topics.topic(topic)?.id;
    if (id !== undefined) partitionsById.set(id, new Set(topicPartitions));
  }
  return partitionsById;
}

// Pure functions that compute a share group's next state after a heartbeat, a leave or a session expiry.
import { PriorityQueue } from '@moldau/primitives';
import { sameTopics } from '../consumer/consumer-member.ts';
import { fencedEpochError, groupError, type GroupError, unknownMemberError } from '../group-error.ts';
import { eachPartition, hasPartition, samePartitions, type TargetPartitions } from '../member-partitions.ts';
import { isWithinAssignmentInterval } from '../member-timers.ts';
import { withoutMembers } from '../modern-group.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { groupHash } from '../topic-hash.ts';
import type { ShareGroup, ShareMember, ShareTopics } from './share-group.ts';

export interface ShareHeartbeat {
  readonly memberId: string;
  /** The epoch that the member sent, or 0 if it is joining. */
  readonly memberEpoch: number;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  /** The names of the subscribed topics, or undefined if unchanged. */
  readonly subscribedTopics: readonly string[] | undefined;
}

/** The inputs of a share group update other than the group itself. */
export interface ShareGroupContext {
  readonly nowMs: number;
  readonly topics: TopicCatalog;
  /** The maximum number of members (`group.share.max.size`). */
  readonly maxSize: number;
  readonly assignmentIntervalMs: number;
}

export interface ShareGroupUpdate {
  readonly group: ShareGroup;
  readonly member: ShareMember;
  /** The assignment to send to the member, or undefined if the member already has it. */
  readonly assigned: TargetPartitions | undefined;
  /** Subscribed partitions that must be initialized before they can be assigned. */
  readonly uninitialized: ShareTopics;
}

/**
 * Caches, for each group, the `TopicCatalog.version` at which the group was last found to be up to date. Up
 * to date means that it needs neither a new assignment nor a partition initialization. With this cache, a
 * heartbeat that changes nothing does not have to scan all members of the group.
 */
const UP_TO_DATE_VERSIONS = new WeakMap<ShareGroup, object>();

export function shareHeartbeat(
  group: ShareGroup,
  request: ShareHeartbeat,
  groupContext: ShareGroupContext,
): ShareGroupUpdate | GroupError {
  const { memberId, memberEpoch: receivedEpoch } = request;
  const existingMember = group.members.get(memberId);
  const error = validateMember(group, existingMember, request, groupContext);
  if (error !== undefined) return error;
  const { version } = groupContext.topics;
  const isUnchanged = existingMember !== undefined && isUnchangedHeartbeat(group, existingMember, request);
  if (isUnchanged && UP_TO_DATE_VERSIONS.get(group) === version)
    return { group, member: existingMember, assigned: undefined, uninitialized: new Map() };
  const before: ShareMember = existingMember ?? { ...NEW_MEMBER, memberId };
  const updatedMember: ShareMember = {
    ...before,
    rackId: request.rackId ?? before.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    subscribedTopics: request.subscribedTopics ?? before.subscribedTopics,
  };
  const prunedGroup = withoutDeletedTopics(group, groupContext.topics);
  const groupWithMember = {
    ...prunedGroup,
    members: new Map(group.members).set(memberId, updatedMember),
  };
  const subscriptionChanged =
    existingMember === undefined ||
    !sameTopics(existingMember.subscribedTopics, updatedMember.subscribedTopics);
  const current = maybeReassign(
    maybeBumpEpoch(groupWithMember, subscriptionChanged, groupContext),
    groupContext,
  );
  const target = current.targets.get(memberId) ?? NO_ASSIGNMENT;
  const { assignmentEpoch } = current;
  const hasNewEpoch = updatedMember.memberEpoch !== assignmentEpoch;
  const member: ShareMember = {
    ...updatedMember,
    memberEpoch: assignmentEpoch,
    previousMemberEpoch: hasNewEpoch ? updatedMember.memberEpoch : updatedMember.previousMemberEpoch,
    assigned: target,
  };
  const isAssignmentKnown = receivedEpoch === member.memberEpoch && samePartitions(before.assigned, target);
  const uninitialized = findUninitialized(current, groupContext.topics);
  const isUpToDate =
    isUnchanged &&
    prunedGroup === group &&
    current.groupEpoch === assignmentEpoch &&
    uninitialized.size === 0;
  if (isUpToDate && current.groupEpoch === group.groupEpoch) UP_TO_DATE_VERSIONS.set(group, version);
  return {
    group: { ...current, members: new Map(current.members).set(memberId, member) },
    member,
    assigned: isAssignmentKnown ? undefined : target,
    uninitialized,
  };
}

const isUnchangedHeartbeat = (
  { assignmentEpoch }: ShareGroup,
  { memberEpoch, rackId, clientId, clientHost, subscribedTopics }: ShareMember,
  request: ShareHeartbeat,
): boolean =>
  request.memberEpoch === memberEpoch &&
  memberEpoch === assignmentEpoch &&
  (request.rackId ?? rackId) === rackId &&
  request.clientId === clientId &&
  request.clientHost === clientHost &&
  (request.subscribedTopics === undefined || sameTopics(request.subscribedTopics, subscribedTopics));

const NO_ASSIGNMENT: TargetPartitions = new Map();
const NEW_MEMBER: Omit<ShareMember, 'memberId'> = {
  rackId: null,
  clientId: '',
  clientHost: '',
  subscribedTopics: [],
  memberEpoch: 0,
  previousMemberEpoch: 0,
  assigned: NO_ASSIGNMENT,
};

export interface ShareSubscriber {
  readonly memberId: string;
  readonly topicIds: ReadonlySet<string>;
  /** The member's previous target assignment. */
  readonly current: TargetPartitions;
}

interface PartitionLoad {
  readonly topicId: string;
  readonly partition: number;
  memberCount: number;
}

/**
 * The `simple` assignor for share groups, as in Kafka.
 *
 * The assignor aims to give every partition the same number of members and every member the same number of
 * partitions. Members share a partition if there are more members than partitions. They keep their existing
 * assignments where possible.
 */
export function assignShares(
  members: readonly ShareSubscriber[],
  partitions: ReadonlyMap<string, Iterable<number>>,
): ReadonlyMap<string, TargetPartitions> {
  const loads: PartitionLoad[] = [];
  for (const [topicId, numbers] of partitions)
    for (const partition of numbers) loads.push({ topicId, partition, memberCount: 0 });
  const membersPerPartition = Math.ceil(members.length / Math.max(1, loads.length));
  const partitionsPerMember = Math.ceil((loads.length * membersPerPartition) / Math.max(1, members.length));
  const assigned = new Map(members.map(({ memberId }) => [memberId, new Map<string, Set<number>>()]));
  /** A min-heap of members by their number of partitions. */
  const sizes = new PriorityQueue<ShareSubscriber>();
  for (const member of members) sizes.set(member, 0);
  const assignedCount = (member: ShareSubscriber): number => sizes.get(member) ?? 0;
  const assign = (member: ShareSubscriber, load: PartitionLoad): void => {
    const byTopic = assigned.get(member.memberId) as Map<string, Set<number>>;
    byTopic.set(load.topicId, (byTopic.get(load.topicId) ?? new Set()).add(load.partition));
    sizes.set(member, assignedCount(member) + 1);
    load.memberCount++;
  };
  const canAssign = (
    { memberId, topicIds }: ShareSubscriber,
    { topicId, partition }: PartitionLoad,
  ): boolean => topicIds.has(topicId) && assigned.get(memberId)?.get(topicId)?.has(partition) !== true;
  for (const member of members)
    for (const load of loads) {
      if (member.current.get(load.topicId)?.has(load.partition) !== true) continue;
      const isWithinQuota =
        assignedCount(member) < partitionsPerMember && load.memberCount < membersPerPartition;
      if (isWithinQuota && canAssign(member, load)) assign(member, load);
    }
  const assignToLeastLoaded = (load: PartitionLoad): boolean => {
    const skipped = new Map<ShareSubscriber, number>();
    let leastLoaded = sizes.peek()?.key;
    while (leastLoaded !== undefined && !canAssign(leastLoaded, load)) {
      skipped.set(leastLoaded, assignedCount(leastLoaded));
      sizes.delete(leastLoaded);
      leastLoaded = sizes.peek()?.key;
    }
    for (const [member, size] of skipped) sizes.set(member, size);
    if (leastLoaded !== undefined) assign(leastLoaded, load);
    return leastLoaded !== undefined;
  };
  for (const load of loads) while (load.memberCount < membersPerPartition && assignToLeastLoaded(load));
  // A member can still be without a partition, because the other members kept all partitions or because
  // subscriptions differ. Give such a member the subscribed partition that has the fewest members.
  for (const member of members.filter((candidate) => assignedCount(candidate) === 0)) {
    let leastLoaded: PartitionLoad | undefined;
    for (const load of loads)
      if (canAssign(member, load) && load.memberCount < (leastLoaded?.memberCount ?? Infinity))
        leastLoaded = load;
    if (leastLoaded !== undefined) assign(member, leastLoaded);
  }
  return assigned;
}

function validateMember(
  { groupId, members }: ShareGroup,
  existingMember: ShareMember | undefined,
  { memberId, memberEpoch: receivedEpoch }: ShareHeartbeat,
  { maxSize }: ShareGroupContext,
): GroupError | undefined {
  if (existingMember === undefined) {
    if (receivedEpoch !== 0) return unknownMemberError(groupId, memberId);
    return members.size < maxSize
      ? undefined
      : groupError(
          'GROUP_MAX_SIZE_REACHED',
          `The share group has reached its maximum capacity of ${maxSize} members.`,
        );
  }
  const { memberEpoch, previousMemberEpoch } = existingMember;
  if (receivedEpoch === 0 || receivedEpoch === memberEpoch || receivedEpoch === previousMemberEpoch)
    return undefined;
  return fencedEpochError('share', receivedEpoch, memberEpoch, previousMemberEpoch);
}

/** Removes members, so that their partitions are reassigned. */
export function removeShareMembers(
  group: ShareGroup,
  memberIds: readonly string[],
  { topics }: ShareGroupContext,
): ShareGroup {
  const remaining = withoutMembers(group, memberIds);
  return { ...remaining, metadataHash: computeMetadataHash(remaining, topics) };
}

function subscribedNames({ members }: ShareGroup): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { subscribedTopics } of members.values()) for (const name of subscribedTopics) names.add(name);
  return names;
}

function computeMetadataHash(group: ShareGroup, topics: TopicCatalog): bigint {
  const hashes = new Map<string, bigint>();
  for (const name of subscribedNames(group)) {
    const hash = topics.hash(name);
    if (hash !== undefined) hashes.set(name, hash);
  }
  return groupHash(hashes);
}

/** Bumps the group epoch if a subscription or topic changed, or if an initialized partition is unassigned. */
function maybeBumpEpoch(
  group: ShareGroup,
  subscriptionChanged: boolean,
  { topics }: ShareGroupContext,
): ShareGroup {
  const metadataHash = computeMetadataHash(group, topics);
  const isCurrent = group.groupEpoch === group.assignmentEpoch;
  const hasChanged =
    subscriptionChanged ||
    metadataHash !== group.metadataHash ||
    (isCurrent && !isAllAssigned(group, topics));
  return hasChanged ? { ...group, metadataHash, groupEpoch: group.groupEpoch + 1 } : group;
}

/** Returns the initialized partitions of the subscribed topics. */
function assignablePartitions(group: ShareGroup, topics: TopicCatalog): Map<string, ReadonlySet<number>> {
  const assignable = new Map<string, ReadonlySet<number>>();
  for (const name of subscribedNames(group)) {
    const id = topics.topic(name)?.id;
    const initializedState = id === undefined ? undefined : group.initialized.get(id);
    if (id !== undefined && initializedState !== undefined) assignable.set(id, initializedState.partitions);
  }
  return assignable;
}

function isAllAssigned(group: ShareGroup, topics: TopicCatalog): boolean {
  const assignedKeys = new Set<string>();
  for (const target of group.targets.values())
    for (const [topicId, partition] of eachPartition(target)) assignedKeys.add(`${topicId} ${partition}`);
  for (const [topicId, partitions] of assignablePartitions(group, topics))
    for (const partition of partitions) if (!assignedKeys.has(`${topicId} ${partition}`)) return false;
  return true;
}

/**
 * Computes a new assignment if the group epoch has advanced. The assignment is postponed until the assignment
 * interval has elapsed, unless a partition is unassigned.
 */
function maybeReassign(
  group: ShareGroup,
  { nowMs, topics, assignmentIntervalMs }: ShareGroupContext,
): ShareGroup {
  if (group.assignmentEpoch === group.groupEpoch) return group;
  const isTooSoon = isWithinAssignmentInterval(group.assignedAtMs, assignmentIntervalMs, nowMs);
  if (isTooSoon && isAllAssigned(group, topics)) return group;
  const members = [...group.members.values()].map(({ memberId, subscribedTopics }) => ({
    memberId,
    topicIds: new Set(subscribedTopics.flatMap((name) => topics.topic(name)?.id ?? [])),
    current: group.targets.get(memberId) ?? NO_ASSIGNMENT,
  }));
  const targets = assignShares(members, assignablePartitions(group, topics));
  return { ...group, targets, assignmentEpoch: group.groupEpoch, assignedAtMs: nowMs };
}

/** Drops purged topics from the initializing and initialized sets. */
function withoutDeletedTopics(group: ShareGroup, topics: TopicCatalog): ShareGroup {
  const exists = ([id]: readonly [string, unknown]): boolean =>
    topics.topicName(id) !== undefined || topics.isDeleted?.(id) === true;
  const { initialized, initializing } = group;
  if ([...initialized].every(exists) && [...initializing].every(exists)) return group;
  return {
    ...group,
    initialized: new Map([...initialized].filter(exists)),
    initializing: new Map([...initializing].filter(exists)),
  };
}

function findUninitialized(group: ShareGroup, topics: TopicCatalog): ShareTopics {
  const uninitialized = new Map<string, { name: string; partitions: Set<number> }>();
  const initializedState = new Map([...group.initialized].map(([id, { partitions }]) => [id, partitions]));
  for (const name of subscribedNames(group)) {
    const topic = topics.topic(name);
    if (topic === undefined || group.deleting.has(topic.id)) continue;
    const partitions = new Set<number>();
    for (let partition = 0; partition < topic.partitions; partition++)
      if (!hasPartition(initializedState, topic.id, partition)) partitions.add(partition);
    if (partitions.size > 0) uninitialized.set(topic.id, { name, partitions });
  }
  return uninitialized;
}

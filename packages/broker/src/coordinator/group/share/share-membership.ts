// Pure functions that compute a share group's next state after a heartbeat, a leave or a session expiry.
import { groupHash } from '../consumer/topic-hash.ts';
import { refused, type Refusal } from '../consumer/consumer-answer.ts';
import { sameTopics } from '../consumer/consumer-member.ts';
import {
  eachPartition,
  hasPartition,
  samePartitions,
  type TargetPartitions,
} from '../consumer/member-partitions.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { withoutMembers } from '../member-group.ts';
import { fencedEpoch, unknownMember } from '../member-refusals.ts';
import { assignShares } from './share-assignor.ts';
import type { ShareGroup, SharedTopics, ShareMember } from './share-group.ts';

export interface ShareHeartbeat {
  readonly memberId: string;
  /** 0 when the member joins. */
  readonly memberEpoch: number;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  /** Undefined if unchanged. */
  readonly subscribedTopics: readonly string[] | undefined;
}

/** The inputs of a share group update other than the group itself. */
export interface ShareWorld {
  readonly nowMs: number;
  readonly topics: TopicCatalog;
  /** `group.share.max.size` */
  readonly maxSize: number;
  readonly assignmentIntervalMs: number;
}

export interface Joined {
  readonly group: ShareGroup;
  readonly member: ShareMember;
  /** Undefined if the assignment is unchanged. */
  readonly assigned: TargetPartitions | undefined;
  /** Subscribed partitions that must be initialized before they can be assigned. */
  readonly unbegun: SharedTopics;
}

/**
 * The topic metadata version at which each group was last found up to date. It lets an unchanged heartbeat
 * skip the scan of the other members, of which there may be a thousand.
 */
const SETTLED = new WeakMap<ShareGroup, object>();

export function heartbeat(group: ShareGroup, request: ShareHeartbeat, world: ShareWorld): Joined | Refusal {
  const { memberId, memberEpoch: claimed } = request;
  const known = group.members.get(memberId);
  const refusal = problemOf(group, known, request, world);
  if (refusal !== undefined) return refusal;
  const { version } = world.topics;
  const asBefore = known !== undefined && saysNothingNew(group, known, request);
  if (asBefore && SETTLED.get(group) === version)
    return { group, member: known, assigned: undefined, unbegun: new Map() };
  const before: ShareMember = known ?? { ...NOBODY, memberId };
  const subscribing: ShareMember = {
    ...before,
    rackId: request.rackId ?? before.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    subscribedTopics: request.subscribedTopics ?? before.subscribedTopics,
  };
  const existing = withoutDeleted(group, world.topics);
  const subscribed = {
    ...existing,
    members: new Map(group.members).set(memberId, subscribing),
  };
  const isChanged = known === undefined || !sameTopics(known.subscribedTopics, subscribing.subscribedTopics);
  const current = maybeReassign(withEpoch(subscribed, isChanged, world), world);
  const target = current.targets.get(memberId) ?? NONE;
  const { assignmentEpoch } = current;
  const isNew = subscribing.memberEpoch !== assignmentEpoch;
  const member: ShareMember = {
    ...subscribing,
    memberEpoch: assignmentEpoch,
    previousMemberEpoch: isNew ? subscribing.memberEpoch : subscribing.previousMemberEpoch,
    assigned: target,
  };
  const isTold = claimed === member.memberEpoch && samePartitions(before.assigned, target);
  const unbegun = unbegunOf(current, world.topics);
  const isSettled =
    asBefore && existing === group && current.groupEpoch === assignmentEpoch && unbegun.size === 0;
  if (isSettled && current.groupEpoch === group.groupEpoch) SETTLED.set(group, version);
  return {
    group: { ...current, members: new Map(current.members).set(memberId, member) },
    member,
    assigned: isTold ? undefined : target,
    unbegun,
  };
}

const saysNothingNew = (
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

const NONE: TargetPartitions = new Map();
const NOBODY: Omit<ShareMember, 'memberId'> = {
  rackId: null,
  clientId: '',
  clientHost: '',
  subscribedTopics: [],
  memberEpoch: 0,
  previousMemberEpoch: 0,
  assigned: NONE,
};

function problemOf(
  { groupId, members }: ShareGroup,
  known: ShareMember | undefined,
  { memberId, memberEpoch: claimed }: ShareHeartbeat,
  { maxSize }: ShareWorld,
): Refusal | undefined {
  if (known === undefined) {
    if (claimed !== 0) return unknownMember(groupId, memberId);
    return members.size < maxSize
      ? undefined
      : refused(
          'GROUP_MAX_SIZE_REACHED',
          `The share group has reached its maximum capacity of ${maxSize} members.`,
        );
  }
  const { memberEpoch, previousMemberEpoch } = known;
  if (claimed === 0 || claimed === memberEpoch || claimed === previousMemberEpoch) return undefined;
  return fencedEpoch('share', claimed, memberEpoch, previousMemberEpoch);
}

/** Removes members, so that their partitions are reassigned. */
export function without(group: ShareGroup, memberIds: readonly string[], { topics }: ShareWorld): ShareGroup {
  const left = withoutMembers(group, memberIds);
  return { ...left, metadataHash: hashOf(left, topics) };
}

function subscribedNames({ members }: ShareGroup): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { subscribedTopics } of members.values()) for (const name of subscribedTopics) names.add(name);
  return names;
}

function hashOf(group: ShareGroup, topics: TopicCatalog): bigint {
  const hashes = new Map<string, bigint>();
  for (const name of subscribedNames(group)) {
    const hash = topics.hash(name);
    if (hash !== undefined) hashes.set(name, hash);
  }
  return groupHash(hashes);
}

/** Bumps the group epoch if a subscription or topic changed, or if an initialized partition is unassigned. */
function withEpoch(group: ShareGroup, subscriptionChanged: boolean, { topics }: ShareWorld): ShareGroup {
  const metadataHash = hashOf(group, topics);
  const isCurrent = group.groupEpoch === group.assignmentEpoch;
  const hasNews =
    subscriptionChanged ||
    metadataHash !== group.metadataHash ||
    (isCurrent && !isAllAssigned(group, topics));
  return hasNews ? { ...group, metadataHash, groupEpoch: group.groupEpoch + 1 } : group;
}

/** Returns the initialized partitions of the subscribed topics. */
function assignableOf(group: ShareGroup, topics: TopicCatalog): Map<string, ReadonlySet<number>> {
  const assignable = new Map<string, ReadonlySet<number>>();
  for (const name of subscribedNames(group)) {
    const id = topics.topic(name)?.id;
    const begun = id === undefined ? undefined : group.initialized.get(id);
    if (id !== undefined && begun !== undefined) assignable.set(id, begun.partitions);
  }
  return assignable;
}

function isAllAssigned(group: ShareGroup, topics: TopicCatalog): boolean {
  const read = new Set<string>();
  for (const target of group.targets.values())
    for (const [topicId, partition] of eachPartition(target)) read.add(`${topicId} ${partition}`);
  for (const [topicId, partitions] of assignableOf(group, topics))
    for (const partition of partitions) if (!read.has(`${topicId} ${partition}`)) return false;
  return true;
}

/**
 * Computes a new assignment if the group epoch has advanced. Respects the assignment interval unless a
 * partition is unassigned.
 */
function maybeReassign(group: ShareGroup, { nowMs, topics, assignmentIntervalMs }: ShareWorld): ShareGroup {
  if (group.assignmentEpoch === group.groupEpoch) return group;
  const isTooSoon = group.assignedAtMs !== 0 && nowMs < group.assignedAtMs + assignmentIntervalMs;
  if (isTooSoon && isAllAssigned(group, topics)) return group;
  const members = [...group.members.values()].map(({ memberId, subscribedTopics }) => ({
    memberId,
    topicIds: new Set(subscribedTopics.flatMap((name) => topics.topic(name)?.id ?? [])),
    current: group.targets.get(memberId) ?? NONE,
  }));
  const targets = assignShares(members, assignableOf(group, topics));
  return { ...group, targets, assignmentEpoch: group.groupEpoch, assignedAtMs: nowMs };
}

/** Drops deleted topics from the initializing and initialized sets. */
function withoutDeleted(group: ShareGroup, topics: TopicCatalog): ShareGroup {
  const isThere = ([id]: readonly [string, unknown]): boolean => topics.topicName(id) !== undefined;
  const { initialized, initializing } = group;
  if ([...initialized].every(isThere) && [...initializing].every(isThere)) return group;
  return {
    ...group,
    initialized: new Map([...initialized].filter(isThere)),
    initializing: new Map([...initializing].filter(isThere)),
  };
}

function unbegunOf(group: ShareGroup, topics: TopicCatalog): SharedTopics {
  const unbegun = new Map<string, { name: string; partitions: Set<number> }>();
  const begun = new Map([...group.initialized].map(([id, { partitions }]) => [id, partitions]));
  for (const name of subscribedNames(group)) {
    const topic = topics.topic(name);
    if (topic === undefined || group.deleting.has(topic.id)) continue;
    const partitions = new Set<number>();
    for (let partition = 0; partition < topic.partitions; partition++)
      if (!hasPartition(begun, topic.id, partition)) partitions.add(partition);
    if (partitions.size > 0) unbegun.set(topic.id, { name, partitions });
  }
  return unbegun;
}

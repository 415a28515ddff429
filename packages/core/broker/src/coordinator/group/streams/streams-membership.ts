// Pure functions that compute a streams group's next state after a heartbeat, a leave or a timeout.
//
// Each heartbeat runs these steps:
// - Find or create the member and validate its epoch.
// - Bump the group epoch if the member, the topology, the topics or the config have changed.
// - Compute a new target assignment if the current one is older than the group epoch.
// - Reconcile the member's tasks one step towards its target.
//
// Reconciliation works as in a consumer group (consumer/consumer-member.ts). In addition, as in Kafka 4.4, a
// task changes its role in place, so that the member does not close and reopen the state store:
//
//   active -> standby    the member gets the standby task while it revokes the active one
//   standby -> active    the member keeps the standby task until it gets the active one
//
// With static membership (Kafka 4.4), an instance that restarts within its session timeout gets its tasks
// back without a rebalance. The error messages match Kafka's.
//
//   heartbeat with epoch -2            the member stays in the group and keeps its tasks
//   join with the same instance ID     the new member replaces the old one and inherits its tasks and target
//
// Invariants:
// - A task is active in at most one member. No two members of a process hold the same task.
// - An instance ID belongs to at most one member.
import { isDeepStrictEqual } from 'node:util';
import { resetAssignmentEpochs } from '../consumer/consumer-leave.ts';
import { isReconciledTo, LEAVE_GROUP_STATIC_MEMBER_EPOCH, reconcile } from '../consumer/consumer-member.ts';
import {
  fencedEpochError,
  groupError,
  type GroupError,
  isGroupError,
  unknownMemberError,
} from '../group-error.ts';
import {
  eachPartition,
  filterOwned,
  hasPartition,
  mergeOwned,
  NO_PARTITIONS,
  type OwnedPartitions,
  sameOwned,
  type TargetPartitions,
} from '../member-partitions.ts';
import { isWithinAssignmentInterval } from '../member-timers.ts';
import { withoutMembers } from '../modern-group.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { type ConfiguredTopology, configureTopology } from './configured-topology.ts';
import {
  type Endpoint,
  newStreamsMember,
  readTaskKey,
  status,
  type Status,
  type StreamsGroup,
  type StreamsMember,
  taskKey,
  type TaskOffset,
  type TaskRole,
  type Topology,
} from './streams-group.ts';
import { assignTasks } from './task-assignor.ts';

/**
 * A heartbeat from a member that is joining or staying in the group. A field that is undefined has not
 * changed since the previous heartbeat.
 */
export interface StreamsHeartbeat {
  readonly memberId: string;
  /** The epoch that the member sent, or 0 if it is joining. */
  readonly memberEpoch: number;
  readonly instanceId: string | undefined;
  /** The version of the endpoint mapping that the member last received (see `StreamsGroup.endpointEpoch`). */
  readonly endpointEpoch: number;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number | undefined;
  readonly topology: Topology | undefined;
  readonly processId: string | undefined;
  readonly userEndpoint: Endpoint | undefined;
  readonly clientTags: StreamsMember['clientTags'] | undefined;
  /** The tasks that the member reports as owned, or undefined if the request does not include them. */
  readonly reported: TargetPartitions | undefined;
  readonly taskOffsets: readonly TaskOffset[] | undefined;
  readonly taskEndOffsets: readonly TaskOffset[] | undefined;
  /** Version of StreamsGroupHeartbeat. */
  readonly apiVersion: number;
  /** True if the member requests a shutdown of the whole application. */
  readonly shutdownApplication: boolean;
}

/** The inputs of a streams group update other than the group itself. */
export interface StreamsGroupContext {
  readonly nowMs: number;
  readonly topics: TopicCatalog;
  /** The maximum number of members (`group.streams.max.size`). */
  readonly maxSize: number;
  readonly assignmentIntervalMs: number;
  readonly standbyReplicas: number;
  /** Client tags that every member should set. */
  readonly rackAwareTags: readonly string[];
  /** True during the initial rebalance delay. */
  readonly isDelayed: boolean;
}

export interface StreamsGroupUpdate {
  readonly group: StreamsGroup;
  readonly member: StreamsMember;
  /** Whether the response must include the member's tasks. */
  readonly sendsAssignment: boolean;
  readonly statuses: readonly Status[];
  readonly topology: ConfiguredTopology;
}

/** The first heartbeat version whose clients know the status MISSING_CLIENT_TAGS. */
const MISSING_TAGS_VERSION = 1;

export function streamsHeartbeat(
  stored: StreamsGroup,
  request: StreamsHeartbeat,
  groupContext: StreamsGroupContext,
): StreamsGroupUpdate | GroupError {
  const { memberId, memberEpoch, instanceId } = request;
  const admitted =
    memberEpoch === 0 && instanceId !== undefined
      ? withRejoinedInstance(stored, memberId, instanceId)
      : stored;
  if (isGroupError(admitted)) return admitted;
  const group = withReportedOffsets(admitted, request);
  const before = getOrCreateMember(group, request, groupContext);
  if (isGroupError(before)) return before;
  const topology = resolveTopology(group, request);
  if (isGroupError(topology)) return topology;
  const configured = configureTopology(topology, groupContext.topics);
  if (isGroupError(configured)) return configured;
  const invalid = validateReportedTasks(configured, request.reported);
  if (invalid !== undefined) return invalid;

  const updated = updatedMember(before, request);
  const statuses = staleTopologyStatus(updated, topology);
  const bumpedGroup = maybeBumpEpoch(
    group.topology === topology ? group : { ...group, topology },
    updated,
    instanceId === undefined ? updated !== group.members.get(memberId) : affectsAssignment(before, updated),
    configured,
    groupContext,
  );
  const reassignedGroup = maybeReassign(bumpedGroup, configured, groupContext, statuses);
  const member = reconcileTasks(group, reassignedGroup, updated, request.reported, groupContext.isDelayed);
  if (configured.notReadyStatus !== undefined) statuses.push(configured.notReadyStatus);
  const hasNewTasks = !sameOwned(before.assigned, member.assigned);
  const shutdownRequestedBy =
    group.shutdownRequestedBy ?? (request.shutdownApplication ? member.memberId : undefined);
  if (shutdownRequestedBy !== undefined)
    statuses.push(
      status(
        'SHUTDOWN_APPLICATION',
        `Streams group member ${shutdownRequestedBy} encountered a fatal error and requested a shutdown for the entire application.`,
      ),
    );
  if (request.apiVersion >= MISSING_TAGS_VERSION) statuses.push(...missingTagsStatus(member, groupContext));
  const endpointsChanged =
    (hasNewTasks && member.userEndpoint !== null) ||
    !isDeepStrictEqual(before.userEndpoint, member.userEndpoint);
  return {
    group:
      reassignedGroup === group &&
      member === before &&
      !endpointsChanged &&
      shutdownRequestedBy === group.shutdownRequestedBy
        ? group
        : {
            ...reassignedGroup,
            members: new Map(reassignedGroup.members).set(member.memberId, member),
            endpointEpoch: group.endpointEpoch + (endpointsChanged ? 1 : 0),
            shutdownRequestedBy,
          },
    member,
    sendsAssignment: memberEpoch === 0 || hasNewTasks,
    statuses,
    topology: configured,
  };
}

function findInstance({ members }: StreamsGroup, instanceId: string): StreamsMember | undefined {
  for (const member of members.values()) if (member.instanceId === instanceId) return member;
  return undefined;
}

/**
 * Returns the member that owns the instance ID. Returns an error if the ID is unknown or its owner is not
 * `memberId`.
 */
export function validateStaticMember(
  group: StreamsGroup,
  memberId: string,
  instanceId: string,
): StreamsMember | GroupError {
  const owner = findInstance(group, instanceId);
  if (owner === undefined) return groupError('UNKNOWN_MEMBER_ID', `Instance id ${instanceId} is unknown.`);
  return owner.memberId === memberId
    ? owner
    : groupError(
        'FENCED_INSTANCE_ID',
        `Static member ${memberId} with instance id ${instanceId} was fenced by member ${owner.memberId}.`,
      );
}

/**
 * Replaces the instance's previous member, if any, with the joining member, which inherits its tasks. Returns
 * an error if the previous member has not left.
 */
function withRejoinedInstance(
  group: StreamsGroup,
  memberId: string,
  instanceId: string,
): StreamsGroup | GroupError {
  const previous = findInstance(group, instanceId);
  if (previous === undefined) return group;
  if (previous.memberEpoch !== LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return groupError(
      'UNRELEASED_INSTANCE_ID',
      `Static member ${memberId} with instance id ${instanceId} cannot join the group because the instance id is owned by ${previous.memberId} member.`,
    );
  const members = new Map(group.members);
  const targets = new Map(group.targets);
  const reportedOffsets = new Map(group.reportedOffsets);
  for (const byMember of [members, targets, reportedOffsets]) byMember.delete(previous.memberId);
  members.set(memberId, { ...previous, memberId, memberEpoch: 0, previousMemberEpoch: 0 });
  targets.set(memberId, group.targets.get(previous.memberId) ?? NO_PARTITIONS);
  return { ...group, members, targets, reportedOffsets };
}

/** Marks a static member as temporarily absent. The tasks that it was revoking are released. */
export function withAbsentMember(group: StreamsGroup, member: StreamsMember): StreamsGroup {
  // Reset the tasks' assignment epochs. The member that rejoins with this instance ID starts at epoch 0 and
  // must be able to commit offsets for these tasks.
  const assigned = resetAssignmentEpochs(member.assigned);
  const absent = {
    ...member,
    memberEpoch: LEAVE_GROUP_STATIC_MEMBER_EPOCH,
    assigned,
    revoking: NO_PARTITIONS,
  };
  return { ...group, members: new Map(group.members).set(member.memberId, absent) };
}

const keyWithRole = (role: TaskRole, key: string): string => taskKey(role, readTaskKey(key).subtopologyId);

/**
 * Returns the member after one reconciliation step.
 * @param stored the group as it was before this heartbeat, used to find the tasks that members hold
 * @param reported the tasks that the member reports as owned, if the request includes them
 * @param isDelayed true during the initial rebalance delay, when no tasks are assigned
 */
function reconcileTasks(
  stored: StreamsGroup,
  { assignmentEpoch, targets }: StreamsGroup,
  member: StreamsMember,
  reported: TargetPartitions | undefined,
  isDelayed: boolean,
): StreamsMember {
  if (isReconciledTo(member, assignmentEpoch)) return member;
  const target = isDelayed ? NO_PARTITIONS : (targets.get(member.memberId) ?? NO_PARTITIONS);
  const isTaken = createIsTaken(stored, member);
  const changesRole = (from: TaskRole, to: TaskRole) => (key: string, partition: number) =>
    readTaskKey(key).role === from && hasPartition(target, keyWithRole(to, key), partition);
  const isPromoted = changesRole('standby', 'active');
  const isDemoted = changesRole('active', 'standby');

  const current = {
    ...member,
    assigned: filterOwned(member.assigned, (key, partitionId) => !isPromoted(key, partitionId)),
  };
  const next = reconcile(current, {
    assignmentEpoch,
    target,
    subscribes: () => true,
    subscriptionChanged: false,
    isTaken,
    reported,
    ...(member.state === 'UNREVOKED' ? { revokingEpoch: member.memberEpoch + 1 } : {}),
  });
  if (next === current) return member;

  const awaitingPromotion = filterOwned(
    member.assigned,
    (key, partitionId) =>
      isPromoted(key, partitionId) && !hasPartition(next.assigned, keyWithRole('active', key), partitionId),
  );
  const demoted: OwnedPartitions = new Map(
    [
      ...filterOwned(
        next.revoking,
        (key, partitionId) =>
          isDemoted(key, partitionId) && !isTaken(keyWithRole('standby', key), partitionId),
      ),
    ].map(([key, partitions]) => [keyWithRole('standby', key), partitions]),
  );
  return { ...next, assigned: mergeOwned(mergeOwned(next.assigned, awaitingPromotion), demoted) };
}

/**
 * Returns a predicate that checks whether a task is taken, which means that the member `self` must wait for
 * its release.
 * - An active task is taken while it is active on another member.
 * - A task in any role is taken while another member of the same process holds it, or while `self` is
 *   revoking it.
 *
 * Being assigned to `self` does not make a task taken, so `self` does not have to release a task to change
 * its role.
 */
function createIsTaken(
  { members }: StreamsGroup,
  self: StreamsMember,
): (key: string, partition: number) => boolean {
  const taken = new Map<string, Set<number>>();
  const markTaken = (key: string, partitions: Iterable<number>): void => {
    const all = taken.get(key) ?? new Set();
    for (const partition of partitions) all.add(partition);
    taken.set(key, all);
  };
  for (const { memberId, processId, assigned, revoking } of members.values())
    for (const owned of memberId === self.memberId ? [revoking] : [assigned, revoking])
      for (const [key, partitions] of owned) {
        if (processId === self.processId)
          for (const role of ['active', 'standby', 'warmup'] as const)
            markTaken(keyWithRole(role, key), partitions.keys());
        else if (readTaskKey(key).role === 'active') markTaken(key, partitions.keys());
      }
  return (key, partition) => hasPartition(taken, key, partition);
}

function withReportedOffsets(group: StreamsGroup, request: StreamsHeartbeat): StreamsGroup {
  const { memberId, taskOffsets, taskEndOffsets } = request;
  if (taskOffsets === undefined && taskEndOffsets === undefined) return group;
  const previous = group.reportedOffsets.get(memberId);
  const reportedOffsets = new Map(group.reportedOffsets).set(memberId, {
    taskOffsets: taskOffsets ?? previous?.taskOffsets ?? [],
    taskEndOffsets: taskEndOffsets ?? previous?.taskEndOffsets ?? [],
  });
  return { ...group, reportedOffsets };
}

/** Whether a change to a static member requires a rebalance. A new host, client ID or endpoint does not. */
const affectsAssignment = (before: StreamsMember, after: StreamsMember): boolean =>
  before.topologyEpoch !== after.topologyEpoch ||
  before.rackId !== after.rackId ||
  before.processId !== after.processId ||
  !isDeepStrictEqual(before.clientTags, after.clientTags);

function missingTagsStatus({ clientTags }: StreamsMember, { rackAwareTags }: StreamsGroupContext): Status[] {
  const missing = rackAwareTags.filter((tag) => !clientTags.some(({ key }) => key === tag));
  if (missing.length === 0) return [];
  return [
    status(
      'MISSING_CLIENT_TAGS',
      `Missing required client tags for rack-aware standby assignment: [${missing.join(', ')}]. Configure them via 'client.tag.<tagKey>' in your Streams config.`,
    ),
  ];
}

const staleTopologyStatus = ({ topologyEpoch }: StreamsMember, { epoch }: Topology): Status[] =>
  topologyEpoch >= epoch
    ? []
    : [
        status(
          'STALE_TOPOLOGY',
          `The member's topology epoch ${topologyEpoch} is behind the group's topology epoch ${epoch}.`,
        ),
      ];

function getOrCreateMember(
  group: StreamsGroup,
  { memberId, instanceId, memberEpoch: receivedEpoch, reported }: StreamsHeartbeat,
  { maxSize }: StreamsGroupContext,
): StreamsMember | GroupError {
  const { groupId, members } = group;
  if (receivedEpoch === 0)
    return members.size < maxSize || members.has(memberId)
      ? (members.get(memberId) ?? newStreamsMember(memberId))
      : groupError(
          'GROUP_MAX_SIZE_REACHED',
          `The streams group has reached its maximum capacity of ${maxSize} members.`,
        );
  const member =
    instanceId === undefined ? members.get(memberId) : validateStaticMember(group, memberId, instanceId);
  if (member === undefined) return unknownMemberError(groupId, memberId);
  if (isGroupError(member)) return member;
  const { memberEpoch, previousMemberEpoch, assigned } = member;
  // Accept the previous epoch, because the response with the new one may have been lost.
  const isPreviousEpoch = receivedEpoch === previousMemberEpoch && receivedEpoch < memberEpoch;
  const reportsOnlyAssigned =
    reported !== undefined &&
    [...eachPartition(reported)].every(([key, partition]) => hasPartition(assigned, key, partition));
  if (receivedEpoch === memberEpoch || (isPreviousEpoch && reportsOnlyAssigned)) return member;
  return fencedEpochError('streams', receivedEpoch, memberEpoch);
}

/**
 * Returns the group's topology, which the first member supplies. Returns an error if the request would change
 * that topology, or if neither the group nor the request has one. A topology with an older epoch is not an
 * error. Its member remains in the group and gets the STALE_TOPOLOGY status.
 */
function resolveTopology(
  { topology }: StreamsGroup,
  { topology: received }: StreamsHeartbeat,
): Topology | GroupError {
  if (received === undefined)
    return (
      topology ??
      groupError(
        'UNKNOWN_SERVER_ERROR',
        'The group has no topology and the request does not include one. Rejoin with a topology.',
      )
    );
  if (topology === undefined) return received;
  if (topology.epoch > received.epoch || isSameTopology(topology, received)) return topology;
  return groupError('INVALID_REQUEST', 'Topology updates are not supported yet.');
}

/** Compares two topologies, ignoring the order of their subtopologies. */
const isSameTopology = (left: Topology, right: Topology): boolean => {
  const byId = ({ subtopologies }: Topology) =>
    new Map(subtopologies.map((subtopology) => [subtopology.subtopologyId, subtopology]));
  return left.epoch === right.epoch && isDeepStrictEqual(byId(left), byId(right));
};

function validateReportedTasks(
  { subtopologies, notReadyStatus }: ConfiguredTopology,
  reported: TargetPartitions | undefined,
): GroupError | undefined {
  if (subtopologies === undefined || notReadyStatus !== undefined || reported === undefined) return undefined;
  for (const [key, partition] of eachPartition(reported)) {
    const { subtopologyId } = readTaskKey(key);
    const tasks = subtopologies.get(subtopologyId)?.tasks;
    if (tasks === undefined)
      return groupError('INVALID_REQUEST', `Subtopology ${subtopologyId} does not exist in the topology.`);
    if (partition < 0 || partition >= tasks)
      return groupError(
        'INVALID_REQUEST',
        `Task ${partition} for subtopology ${subtopologyId} is invalid. Number of tasks for this subtopology: ${tasks}`,
      );
  }
  return undefined;
}

/** Applies the request's fields to the member. Returns the same object if nothing changed. */
function updatedMember(before: StreamsMember, request: StreamsHeartbeat): StreamsMember {
  const updated: StreamsMember = {
    ...before,
    instanceId: request.instanceId ?? before.instanceId,
    rackId: request.rackId ?? before.rackId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs ?? before.rebalanceTimeoutMs,
    topologyEpoch: request.topology?.epoch ?? before.topologyEpoch,
    processId: request.processId ?? before.processId,
    userEndpoint: request.userEndpoint ?? (request.memberEpoch === 0 ? null : before.userEndpoint),
    clientTags: request.clientTags ?? before.clientTags,
  };
  return isDeepStrictEqual(before, updated) ? before : updated;
}

/**
 * If anything that affects the assignment has changed, stores the member and bumps the group epoch. Otherwise
 * returns the group unchanged.
 */
function maybeBumpEpoch(
  group: StreamsGroup,
  member: StreamsMember,
  isMemberChanged: boolean,
  { notReadyStatus, metadataHash }: ConfiguredTopology,
  { standbyReplicas, rackAwareTags: tags }: StreamsGroupContext,
): StreamsGroup {
  const rackAwareTags = tags.join(',');
  const { topology, groupEpoch } = group;
  const validatedTopologyEpoch = notReadyStatus === undefined ? (topology?.epoch ?? -1) : -1;
  const hasChanged =
    isMemberChanged ||
    rackAwareTags !== group.rackAwareTags ||
    metadataHash !== group.metadataHash ||
    validatedTopologyEpoch !== group.validatedTopologyEpoch ||
    standbyReplicas !== group.standbyReplicas;
  if (!hasChanged) return group;
  return {
    ...group,
    members: new Map(group.members).set(member.memberId, member),
    groupEpoch: groupEpoch + 1,
    metadataHash,
    validatedTopologyEpoch,
    standbyReplicas,
    rackAwareTags,
  };
}

/**
 * Computes a new target assignment if the group epoch is ahead of the assignment epoch. If the initial
 * rebalance delay or the assignment interval postpones the assignment, adds ASSIGNMENT_DELAYED to `statuses`
 * and returns the group unchanged.
 */
export function maybeReassign(
  group: StreamsGroup,
  { subtopologies, notReadyStatus }: ConfiguredTopology,
  { nowMs, assignmentIntervalMs, isDelayed }: StreamsGroupContext,
  statuses: Status[] = [],
): StreamsGroup {
  const { groupEpoch, assignmentEpoch, assignedAtMs } = group;
  const delayed = (reason: string): StreamsGroup => {
    statuses.push(status('ASSIGNMENT_DELAYED', `Assignment delayed due to the configured ${reason}.`));
    return group;
  };
  if (isDelayed) return delayed('initial rebalance delay');
  if (assignmentEpoch >= groupEpoch) return group;
  if (isWithinAssignmentInterval(assignedAtMs, assignmentIntervalMs, nowMs))
    return delayed('assignment interval');
  const members = [...group.members.values()].map(({ memberId, processId }) => ({
    memberId,
    processId,
    current: group.targets.get(memberId) ?? NO_PARTITIONS,
    taskOffsets: group.reportedOffsets.get(memberId)?.taskOffsets ?? [],
  }));
  const targets =
    subtopologies === undefined || notReadyStatus !== undefined
      ? new Map(members.map(({ memberId }) => [memberId, NO_PARTITIONS]))
      : assignTasks(members, subtopologies, group.standbyReplicas ?? 0);
  return { ...group, targets, assignmentEpoch: groupEpoch, assignedAtMs: nowMs };
}

/** Removes members from the group. Removing the last member also clears `shutdownRequestedBy`. */
export function removeStreamsMembers(group: StreamsGroup, memberIds: readonly string[]): StreamsGroup {
  const reportedOffsets = new Map(group.reportedOffsets);
  for (const memberId of memberIds) reportedOffsets.delete(memberId);
  const remaining = withoutMembers({ ...group, reportedOffsets }, memberIds);
  return remaining.members.size === 0 ? { ...remaining, shutdownRequestedBy: undefined } : remaining;
}

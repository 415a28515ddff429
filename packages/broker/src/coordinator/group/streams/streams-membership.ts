// Pure functions that compute a streams group's next state after a heartbeat, a leave or a timeout.
//
// Each heartbeat runs these steps:
// - Find or create the member and validate its epoch.
// - Bump the group epoch if the member, the topology, the topics or the config have changed.
// - Compute a new target assignment if the current one is older than the group epoch.
// - Reconcile the member's tasks one step towards its target.
import { isDeepStrictEqual } from 'node:util';
import { isGroupError, groupError, type GroupError } from '../consumer/consumer-answer.ts';
import {
  eachPartition,
  hasPartition,
  NO_PARTITIONS,
  sameOwned,
  type TargetPartitions,
} from '../consumer/member-partitions.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { withoutMembers } from '../member-group.ts';
import { fencedEpochError, unknownMemberError } from '../member-refusals.ts';
import { configureTopology, type ConfiguredTopology } from './configured-topology.ts';
import {
  newStreamsMember,
  type Endpoint,
  type StreamsGroup,
  type StreamsMember,
  type Topology,
} from './streams-group.ts';
import { validateStaticMember, withRejoinedInstance } from './static-members.ts';
import { status, type Status } from './streams-status.ts';
import { assignTasks } from './task-assignor.ts';
import { reconcileTasks } from './task-reconciliation.ts';
import { readTaskKey, type TaskOffset } from './tasks.ts';

/** A heartbeat that is not a leave. An undefined field is unchanged. */
export interface StreamsHeartbeat {
  readonly memberId: string;
  /** 0 when the member joins. */
  readonly memberEpoch: number;
  readonly instanceId: string | undefined;
  /** The epoch of the endpoint information that the member has. */
  readonly endpointEpoch: number;
  readonly rackId: string | undefined;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number | undefined;
  readonly topology: Topology | undefined;
  readonly processId: string | undefined;
  readonly userEndpoint: Endpoint | undefined;
  readonly clientTags: StreamsMember['clientTags'] | undefined;
  /** The tasks that the member reports as owned. */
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
  /** `group.streams.max.size` */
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

/** Older clients do not know the status MISSING_CLIENT_TAGS. */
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
  const current = maybeBumpEpoch(
    group.topology === topology ? group : { ...group, topology },
    updated,
    instanceId === undefined ? updated !== group.members.get(memberId) : affectsAssignment(before, updated),
    configured,
    groupContext,
  );
  const assigned = maybeReassign(current, configured, groupContext, statuses);
  const member = reconcileTasks(group, assigned, updated, request.reported, groupContext.isDelayed);
  if (configured.notReadyStatus !== undefined) statuses.push(configured.notReadyStatus);
  const hasNewTasks = !sameOwned(before.assigned, member.assigned);
  const shutdownRequestedBy = group.shutdownRequestedBy ?? (request.shutdownApplication ? member.memberId : undefined);
  if (shutdownRequestedBy !== undefined)
    statuses.push(
      status(
        'SHUTDOWN_APPLICATION',
        `Streams group member ${shutdownRequestedBy} encountered a fatal error and requested a shutdown for the entire application.`,
      ),
    );
  if (request.apiVersion >= MISSING_TAGS_VERSION) statuses.push(...missingTags(member, groupContext));
  const endpointsChanged =
    (hasNewTasks && member.userEndpoint !== null) ||
    !isDeepStrictEqual(before.userEndpoint, member.userEndpoint);
  return {
    group:
      assigned === group && member === before && !endpointsChanged && shutdownRequestedBy === group.shutdownRequestedBy
        ? group
        : {
            ...assigned,
            members: new Map(assigned.members).set(member.memberId, member),
            endpointEpoch: group.endpointEpoch + (endpointsChanged ? 1 : 0),
            shutdownRequestedBy,
          },
    member,
    sendsAssignment: memberEpoch === 0 || hasNewTasks,
    statuses,
    topology: configured,
  };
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

/** A static member that returns with another host, client id or endpoint must not cause a rebalance. */
const affectsAssignment = (before: StreamsMember, after: StreamsMember): boolean =>
  before.topologyEpoch !== after.topologyEpoch ||
  before.rackId !== after.rackId ||
  before.processId !== after.processId ||
  !isDeepStrictEqual(before.clientTags, after.clientTags);

function missingTags({ clientTags }: StreamsMember, { rackAwareTags }: StreamsGroupContext): Status[] {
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
  const member = instanceId === undefined ? members.get(memberId) : validateStaticMember(group, memberId, instanceId);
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
 * Returns the group's topology, which the first member supplies. A member with an older topology remains in
 * the group and gets the STALE_TOPOLOGY status.
 */
function resolveTopology({ topology }: StreamsGroup, { topology: received }: StreamsHeartbeat): Topology | GroupError {
  if (received === undefined)
    return (
      topology ?? groupError('UNKNOWN_SERVER_ERROR', 'The group has no topology and the request does not include one. Rejoin with a topology.')
    );
  if (topology === undefined) return received;
  if (topology.epoch > received.epoch || isSameTopology(topology, received)) return topology;
  return groupError('INVALID_REQUEST', 'Topology updates are not supported yet.');
}

/** Ignores the order of subtopologies. */
const isSameTopology = (left: Topology, right: Topology): boolean => {
  const byId = ({ subtopologies }: Topology) => new Map(subtopologies.map((subtopology) => [subtopology.subtopologyId, subtopology]));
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

/** Stores the member and bumps the group epoch if anything that affects the assignment has changed. */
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
 * Computes a new target assignment if the group epoch has advanced, subject to the initial delay and the
 * assignment interval.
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
  const isTooSoon = nowMs < assignedAtMs + assignmentIntervalMs;
  if (assignedAtMs !== 0 && assignmentIntervalMs !== 0 && isTooSoon) return delayed('assignment interval');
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

/** Removes members. The shutdown request is cleared when the last member is removed. */
export function removeStreamsMembers(group: StreamsGroup, memberIds: readonly string[]): StreamsGroup {
  const reportedOffsets = new Map(group.reportedOffsets);
  for (const memberId of memberIds) reportedOffsets.delete(memberId);
  const remaining = withoutMembers({ ...group, reportedOffsets }, memberIds);
  return remaining.members.size === 0 ? { ...remaining, shutdownRequestedBy: undefined } : remaining;
}

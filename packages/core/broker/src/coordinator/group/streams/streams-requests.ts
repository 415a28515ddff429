// Handles StreamsGroupHeartbeat, StreamsGroupDescribe and StreamsGroupTopologyDescriptionUpdate. Converts
// between wire and internal types.
import { ErrorCode } from '@moldau/protocol';
import {
  type DescribedGroup,
  type Member,
  newDescribedGroup,
  newMember,
  newStreamsGroupDescribeResponse,
  type StreamsGroupDescribeRequest,
  type StreamsGroupDescribeResponse,
  type TopicInfo,
  type Topology as DescribedTopology,
} from '@moldau/protocol/messages/streams-group-describe';
import {
  newStreamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import {
  newStreamsGroupTopologyDescriptionUpdateResponse,
  type StreamsGroupTopologyDescriptionUpdateRequest,
  type StreamsGroupTopologyDescriptionUpdateResponse,
} from '@moldau/protocol/messages/streams-group-topology-description-update';
import { INTERNAL_TOPICS } from '../../../config/internal-topics.ts';
import { STICKY_ASSIGNOR } from '../../../config/definitions/group-configs.ts';
import { validateTopicName } from '../../../metadata-image/topic-name.ts';
import { toKafkaError } from '../../runtime/coordinator-error.ts';
import type { ClientContext } from '../classic/classic-requests.ts';
import { LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH } from '../consumer/consumer-member.ts';
import { groupError, type GroupError, isGroupError } from '../group-error.ts';
import type { GroupMetadataManager } from '../group-metadata-manager.ts';
import { describeGroupsByShard, type GroupShards } from '../group-shards.ts';
import type { TopicCatalog } from '../topic-catalog.ts';
import { configureTopology, type InternalTopic } from './configured-topology.ts';
import {
  decideStreamsHeartbeat,
  decideStreamsLeave,
  type StreamsHeartbeatResult,
} from './streams-decisions.ts';
import {
  getStreamsGroupState,
  listTasks,
  readTasks,
  type StreamsGroup,
  type StreamsMember,
  type TaskOffset,
  type Topology,
} from './streams-group.ts';
import type { StreamsHeartbeat } from './streams-membership.ts';
import { decideDescriptionUpdate, describedTopologyFields } from './topology-description.ts';

/**
 * Maximum combined number of subtopologies and topics in a topology. Kafka limits only the size of the
 * topology record, which allows about 50,000 of them. Validating that many would block the event loop.
 */
const MAX_TOPOLOGY_ELEMENTS = 10_000;

const isBlank = (text: string | null): boolean => text?.trim() === '';
const isSet = (value: unknown): boolean => value !== null;
const invalid = (text: string): GroupError => groupError('INVALID_REQUEST', text);

export interface StreamsHeartbeatOutcome {
  readonly response: StreamsGroupHeartbeatResponse;
  /**
   * The internal topics that do not exist yet. The caller creates them if the client is authorized to do so.
   */
  readonly missing: readonly InternalTopic[];
}

export async function handleStreamsGroupHeartbeat(
  shards: GroupShards,
  message: StreamsGroupHeartbeatRequest,
  client: ClientContext,
): Promise<StreamsHeartbeatOutcome> {
  const { groupId, memberId, memberEpoch } = message;
  const validationError = validateStreamsHeartbeat(message);
  if (validationError !== undefined) return errorOutcome(validationError);
  const request = toStreamsHeartbeat(message, client);
  try {
    if (memberEpoch === LEAVE_GROUP_MEMBER_EPOCH || memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH) {
      const leaveError = await shards.decide<GroupError | undefined>(groupId, (state, context) =>
        decideStreamsLeave(state, context, groupId, request),
      );
      if (leaveError !== undefined) return errorOutcome(leaveError);
      return {
        response: newStreamsGroupHeartbeatResponse({ memberId, memberEpoch, status: [] }),
        missing: [],
      };
    }
    const result = await shards.decide<StreamsHeartbeatResult | GroupError>(groupId, (state, context) =>
      decideStreamsHeartbeat(state, context, groupId, request),
    );
    return isGroupError(result)
      ? errorOutcome(result)
      : { response: toHeartbeatResponse(result), missing: result.missing };
  } catch (error) {
    return errorOutcome(groupError(toKafkaError(error), ''));
  }
}

/**
 * Validates the fields of a StreamsGroupHeartbeat that do not depend on the group's state. Messages match
 * Kafka's.
 */
export function validateStreamsHeartbeat(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  const { topology, memberEpoch, activeTasks, standbyTasks, warmupTasks } = message;
  const error = (topology === null ? undefined : validateTopicNames(topology)) ?? rejectUnsupported(message);
  if (error !== undefined) return error;
  if (isBlank(message.memberId)) return invalid("MemberId can't be empty.");
  if (isBlank(message.groupId)) return invalid("GroupId can't be empty.");
  if (isBlank(message.instanceId)) return invalid("InstanceId can't be empty.");
  if (isBlank(message.rackId)) return invalid("RackId can't be empty.");
  const duplicate = findDuplicateTask(message.taskOffsets) ?? findDuplicateTask(message.taskEndOffsets);
  if (duplicate !== undefined) return duplicate;
  if (memberEpoch === 0) return validateJoin(message);
  if (memberEpoch === LEAVE_GROUP_STATIC_MEMBER_EPOCH && message.instanceId === null)
    return invalid("InstanceId can't be null.");
  if (memberEpoch < LEAVE_GROUP_STATIC_MEMBER_EPOCH)
    return invalid(`MemberEpoch is ${memberEpoch}, but must be greater than or equal to -2.`);
  const nonNullCount = [activeTasks, standbyTasks, warmupTasks].filter(isSet).length;
  if (nonNullCount === 1 || nonNullCount === 2)
    return invalid('If one task-type is non-null, all must be non-null.');
  return topology === null ? undefined : invalid('Topology can only be provided when (re-)joining.');
}

/**
 * Rejects regular expressions for source topics. Kafka 4.4 also rejects them, although its request format has
 * the field.
 */
function rejectUnsupported(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  return message.topology?.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0) === true
    ? invalid('Regular expressions for source topics are not supported yet.')
    : undefined;
}

function findDuplicateTask(offsets: readonly TaskOffset[] | null): GroupError | undefined {
  const seen = new Set<string>();
  for (const { subtopologyId, partition } of offsets ?? []) {
    const task = `${partition} ${subtopologyId}`;
    if (seen.has(task))
      return invalid(
        `Task offsets contain a duplicate entry for subtopology ${subtopologyId} and partition ${partition}.`,
      );
    seen.add(task);
  }
  return undefined;
}

function validateJoin(message: StreamsGroupHeartbeatRequest): GroupError | undefined {
  const { topology, activeTasks, standbyTasks, warmupTasks } = message;
  if (message.rebalanceTimeoutMs === -1)
    return invalid('RebalanceTimeoutMs must be provided in first request.');
  for (const [name, tasks] of Object.entries({
    ActiveTasks: activeTasks,
    StandbyTasks: standbyTasks,
    WarmupTasks: warmupTasks,
  }))
    if (tasks?.length !== 0) return invalid(`${name} must be empty when (re-)joining.`);
  if (topology === null) return invalid('Topology must be non-null when (re-)joining.');
  const fixed = topology.subtopologies
    .flatMap(({ stateChangelogTopics }) => stateChangelogTopics)
    .find(({ partitions }) => partitions !== 0);
  return fixed === undefined
    ? undefined
    : groupError(
        'STREAMS_INVALID_TOPOLOGY',
        `Changelog topic ${fixed.name} must have an undefined partition count, but it is set to ${fixed.partitions}.`,
      );
}

/** Returns the error if the topology is too large to be read in one step. */
export function checkTopologySize(topology: Topology): GroupError | undefined {
  const count = topology.subtopologies.reduce((sum, subtopology) => sum + 1 + countTopics(subtopology), 0);
  if (count <= MAX_TOPOLOGY_ELEMENTS) return undefined;
  return groupError(
    'STREAMS_INVALID_TOPOLOGY',
    `The topology has ${count} subtopologies and topics, which exceeds the limit of ${MAX_TOPOLOGY_ELEMENTS}.`,
  );
}

function validateTopicNames(topology: Topology): GroupError | undefined {
  const sizeError = checkTopologySize(topology);
  if (sizeError !== undefined) return sizeError;
  const names = [...topologyTopicNames(topology)];
  const internal = names.filter((name) => INTERNAL_TOPICS.has(name));
  const illegal = names.filter((name) => validateTopicName(name) !== undefined);
  if (internal.length === 0 && illegal.length === 0) return undefined;
  return groupError(
    'STREAMS_INVALID_TOPOLOGY',
    internal.length > 0
      ? `Use of Kafka internal topics ${internal.join(',')} in a Kafka Streams topology is prohibited.`
      : `Topic names ${illegal.join(',')} are not valid topic names.`,
  );
}

interface NamedTopics {
  readonly sourceTopics: readonly string[];
  readonly repartitionSinkTopics: readonly string[];
  readonly repartitionSourceTopics: readonly { readonly name: string }[];
  readonly stateChangelogTopics: readonly { readonly name: string }[];
}

const countTopics = (subtopology: NamedTopics): number =>
  subtopology.sourceTopics.length +
  subtopology.repartitionSinkTopics.length +
  subtopology.repartitionSourceTopics.length +
  subtopology.stateChangelogTopics.length;

/** Returns the distinct names of all topics in the topology. */
export const topologyTopicNames = ({
  subtopologies,
}: {
  readonly subtopologies: readonly NamedTopics[];
}): ReadonlySet<string> =>
  new Set(
    subtopologies.flatMap((subtopology) => [
      ...subtopology.sourceTopics,
      ...subtopology.repartitionSinkTopics,
      ...subtopology.repartitionSourceTopics.map(({ name }) => name),
      ...subtopology.stateChangelogTopics.map(({ name }) => name),
    ]),
  );

function toStreamsHeartbeat(message: StreamsGroupHeartbeatRequest, client: ClientContext): StreamsHeartbeat {
  const { activeTasks, standbyTasks, warmupTasks, userEndpoint, clientTags, rebalanceTimeoutMs } = message;
  const reportsTasks = activeTasks !== null && standbyTasks !== null && warmupTasks !== null;
  return {
    memberId: message.memberId,
    memberEpoch: message.memberEpoch,
    instanceId: message.instanceId ?? undefined,
    endpointEpoch: message.endpointInformationEpoch,
    rackId: message.rackId ?? undefined,
    clientId: client.clientId,
    clientHost: client.clientHost,
    rebalanceTimeoutMs: rebalanceTimeoutMs === -1 ? undefined : rebalanceTimeoutMs,
    topology: message.topology ?? undefined,
    processId: message.processId ?? undefined,
    userEndpoint: userEndpoint === null ? undefined : { host: userEndpoint.host, port: userEndpoint.port },
    clientTags: clientTags
      ?.map(({ key, value }) => ({ key, value }))
      .toSorted((left, right) => (left.key < right.key ? -1 : 1)),
    reported: reportsTasks ? readTasks({ activeTasks, standbyTasks, warmupTasks }) : undefined,
    taskOffsets: message.taskOffsets ?? undefined,
    taskEndOffsets: message.taskEndOffsets ?? undefined,
    apiVersion: client.apiVersion,
    shutdownApplication: message.shutdownApplication,
  };
}

const errorOutcome = ({ error, message }: GroupError): StreamsHeartbeatOutcome => ({
  response: newStreamsGroupHeartbeatResponse({
    errorCode: ErrorCode[error],
    errorMessage: message === '' ? null : message,
  }),
  missing: [],
});

const toHeartbeatResponse = (result: StreamsHeartbeatResult): StreamsGroupHeartbeatResponse =>
  newStreamsGroupHeartbeatResponse({
    memberId: result.memberId,
    memberEpoch: result.memberEpoch,
    heartbeatIntervalMs: result.heartbeatIntervalMs,
    taskOffsetIntervalMs: result.taskOffsetIntervalMs,
    acceptableRecoveryLag: result.acceptableRecoveryLag,
    topologyDescriptionRequired: result.requestsDescription,
    status: result.statuses.map((entry) => ({ ...entry })),
    ...(result.assigned === undefined ? {} : listTasks(result.assigned)),
    endpointInformationEpoch: result.endpointEpoch,
    partitionsByUserEndpoint:
      result.endpoints?.map((entry) => ({ ...entry, userEndpoint: { ...entry.userEndpoint } })) ?? null,
  });

/** Returns the topology, members and task assignments of streams groups. */
export async function handleStreamsGroupDescribe(
  shards: GroupShards,
  message: StreamsGroupDescribeRequest,
): Promise<StreamsGroupDescribeResponse> {
  const groups = await describeGroupsByShard(
    shards,
    message.groupIds,
    (state, groupId) => describe(state, groupId, message.includeTopologyDescription),
    newDescribedGroup,
  );
  return newStreamsGroupDescribeResponse({ groups });
}

function describe(state: GroupMetadataManager, groupId: string, withDescription: boolean): DescribedGroup {
  const group = state.streamsGroups.get(groupId);
  if (group === undefined) {
    const isOtherType = state.classicGroup(groupId) !== undefined || state.isModernGroup(groupId);
    return newDescribedGroup({
      groupId,
      errorCode: ErrorCode.GROUP_ID_NOT_FOUND,
      errorMessage: `Group ${groupId} ${isOtherType ? 'is not a streams group' : 'not found'}.`,
    });
  }
  const { groupEpoch, assignmentEpoch, topology, members } = group;
  return newDescribedGroup({
    groupId,
    groupState: getStreamsGroupState(group),
    groupEpoch,
    assignmentEpoch,
    topology: topology === undefined ? null : describeTopology(topology, group, state.topics),
    members: [...members.values()].map((member) => describeMember(member, group)),
    assignorName: STICKY_ASSIGNOR,
    ...(withDescription ? describedTopologyFields(group) : {}),
  });
}

/**
 * Builds the topology for the response. Once the topology is validated, the result includes the partition
 * counts that the broker computed for internal topics.
 */
function describeTopology(
  topology: Topology,
  { validatedTopologyEpoch }: StreamsGroup,
  topics: TopicCatalog,
): DescribedTopology {
  const configured = configureTopology(topology, topics);
  const isReady = validatedTopologyEpoch === topology.epoch && !isGroupError(configured);
  const describeTopics = (all: readonly TopicInfo[]): TopicInfo[] =>
    all
      .map(({ name, partitions, replicationFactor, topicConfigs }) => ({
        name,
        partitions: isReady ? (configured.partitions.get(name) ?? partitions) : partitions,
        replicationFactor,
        topicConfigs: topicConfigs.map(({ key, value }) => ({ key, value })),
      }))
      .toSorted((left, right) => (left.name < right.name ? -1 : 1));
  return {
    epoch: topology.epoch,
    subtopologies: topology.subtopologies
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1))
      .map((subtopology) => ({
        subtopologyId: subtopology.subtopologyId,
        sourceTopics: subtopology.sourceTopics.toSorted(),
        repartitionSinkTopics: subtopology.repartitionSinkTopics.toSorted(),
        repartitionSourceTopics: describeTopics(subtopology.repartitionSourceTopics),
        stateChangelogTopics: describeTopics(subtopology.stateChangelogTopics),
      })),
  };
}

const sortedOffsets = (offsets: readonly TaskOffset[] = []): TaskOffset[] =>
  offsets.toSorted((left, right) =>
    left.subtopologyId === right.subtopologyId
      ? left.partition - right.partition
      : left.subtopologyId < right.subtopologyId
        ? -1
        : 1,
  );

const describeMember = (member: StreamsMember, { targets, reportedOffsets }: StreamsGroup): Member =>
  newMember({
    memberId: member.memberId,
    memberEpoch: member.memberEpoch,
    instanceId: member.instanceId,
    rackId: member.rackId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    topologyEpoch: member.topologyEpoch,
    processId: member.processId,
    userEndpoint: member.userEndpoint === null ? null : { ...member.userEndpoint },
    clientTags: member.clientTags.map((tag) => ({ ...tag })),
    taskOffsets: sortedOffsets(reportedOffsets.get(member.memberId)?.taskOffsets),
    taskEndOffsets: sortedOffsets(reportedOffsets.get(member.memberId)?.taskEndOffsets),
    assignment: listTasks(member.assigned),
    targetAssignment: listTasks(targets.get(member.memberId) ?? new Map()),
  });

export async function handleTopologyDescriptionUpdate(
  shards: GroupShards,
  request: StreamsGroupTopologyDescriptionUpdateRequest,
): Promise<StreamsGroupTopologyDescriptionUpdateResponse> {
  let error: GroupError | undefined;
  if (request.memberId.trim() === '') error = groupError('INVALID_REQUEST', "MemberId can't be empty.");
  else if (request.groupId.trim() === '') error = groupError('INVALID_REQUEST', "GroupId can't be empty.");
  else
    try {
      error = await shards.decide<GroupError | undefined>(request.groupId, (state, context) =>
        decideDescriptionUpdate(state, context, request),
      );
    } catch (cause) {
      error = groupError(toKafkaError(cause), '');
    }
  return newStreamsGroupTopologyDescriptionUpdateResponse(
    error === undefined ? {} : { errorCode: ErrorCode[error.error], errorMessage: error.message || null },
  );
}

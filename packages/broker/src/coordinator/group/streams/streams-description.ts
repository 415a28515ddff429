// StreamsGroupDescribe returns the topology, members and task assignments of streams groups.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newMember,
  newStreamsGroupDescribeResponse,
  type DescribedGroup,
  type Member,
  type StreamsGroupDescribeRequest,
  type StreamsGroupDescribeResponse,
  type TopicInfo,
  type Topology as DescribedTopology,
} from '@moldau/protocol/generated/streams-group-describe.ts';
import { STICKY_ASSIGNOR } from '../../../settings/streams-group-config.ts';
import { isGroupError } from '../consumer/consumer-answer.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { describeGroupsByShard } from '../describe-each.ts';
import type { GroupShards } from '../group-shards.ts';
import type { GroupMetadataManager } from '../group-state.ts';
import { configureTopology } from './configured-topology.ts';
import { getStreamsGroupState, type StreamsGroup, type StreamsMember, type Topology } from './streams-group.ts';
import { listTasks, type TaskOffset } from './tasks.ts';
import { describedTopologyFields } from './topology-description.ts';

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
 * Once the topology is validated, includes the partition counts that the broker computed for internal topics.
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

// The streams group records of `__consumer_offsets`. They use Kafka's formats, version 0.
//
//   type   key fields      value                                        contents
//   17     group           StreamsGroupMetadataValue                    group epoch and assignment configs
//   19     group, member   StreamsGroupMemberMetadataValue              member metadata
//   20     group           StreamsGroupTargetAssignmentMetadataValue    assignment epoch
//   21     group, member   StreamsGroupTargetAssignmentMemberValue      target tasks
//   22     group, member   StreamsGroupCurrentMemberAssignmentValue     current tasks
//   23     group           StreamsGroupTopologyValue                    topology
import {
  newStreamsGroupCurrentMemberAssignmentValue,
  streamsGroupCurrentMemberAssignmentKey,
  streamsGroupCurrentMemberAssignmentType,
  streamsGroupCurrentMemberAssignmentValue,
  type TaskIds,
} from '@moldau/protocol/generated/records/streams-group-current-member-assignment.ts';
import {
  newStreamsGroupMemberMetadataValue,
  streamsGroupMemberMetadataKey,
  streamsGroupMemberMetadataType,
  streamsGroupMemberMetadataValue,
} from '@moldau/protocol/generated/records/streams-group-member-metadata.ts';
import {
  newStreamsGroupMetadataValue,
  streamsGroupMetadataKey,
  streamsGroupMetadataType,
  streamsGroupMetadataValue,
} from '@moldau/protocol/generated/records/streams-group-metadata.ts';
import {
  newStreamsGroupTargetAssignmentMemberValue,
  streamsGroupTargetAssignmentMemberKey,
  streamsGroupTargetAssignmentMemberType,
  streamsGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/generated/records/streams-group-target-assignment-member.ts';
import {
  streamsGroupTargetAssignmentMetadataKey,
  streamsGroupTargetAssignmentMetadataType,
  streamsGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/generated/records/streams-group-target-assignment-metadata.ts';
import {
  newStreamsGroupTopologyValue,
  streamsGroupTopologyKey,
  streamsGroupTopologyType,
  streamsGroupTopologyValue,
} from '@moldau/protocol/generated/records/streams-group-topology.ts';
import type { MemberState } from '../consumer/consumer-member.ts';
import type { OwnedPartitions } from '../consumer/member-partitions.ts';
import { ModernGroupSerde, defineRecordType, defineTargetEpochRecord, type Target } from '../group-format.ts';
import { newStreamsGroup, newStreamsMember, type StreamsGroup, type StreamsMember } from './streams-group.ts';
import { listTasks, readTasks, taskKey } from './tasks.ts';

const STATE_CODES: Readonly<Record<MemberState, number>> = { STABLE: 1, UNREVOKED: 2, UNRELEASED: 3 };
const decodeMemberState = (value: number): MemberState =>
  (['UNREVOKED', 'UNRELEASED'] as const).find((name) => STATE_CODES[name] === value) ?? 'STABLE';

const STANDBY_REPLICAS = 'num.standby.replicas';
const RACK_AWARE_TAGS = 'rack.aware.assignment.tags';

const MEMBER_METADATA_RECORD = defineRecordType(
  streamsGroupMemberMetadataType,
  streamsGroupMemberMetadataKey,
  streamsGroupMemberMetadataValue,
  {
    write: ({ userEndpoint, clientTags, ...member }: StreamsMember) =>
      newStreamsGroupMemberMetadataValue({
        instanceId: member.instanceId,
        rackId: member.rackId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        rebalanceTimeoutMs: member.rebalanceTimeoutMs,
        topologyEpoch: member.topologyEpoch,
        processId: member.processId,
        userEndpoint: userEndpoint === null ? null : { ...userEndpoint },
        clientTags: clientTags.map(({ key, value }) => ({ key, value })),
      }),
    read: (value) => ({
      instanceId: value.instanceId,
      rackId: value.rackId,
      clientId: value.clientId,
      clientHost: value.clientHost,
      rebalanceTimeoutMs: value.rebalanceTimeoutMs,
      topologyEpoch: value.topologyEpoch,
      processId: value.processId,
      userEndpoint: value.userEndpoint,
      clientTags: value.clientTags,
    }),
  },
);

const target = defineRecordType(
  streamsGroupTargetAssignmentMemberType,
  streamsGroupTargetAssignmentMemberKey,
  streamsGroupTargetAssignmentMemberValue,
  {
    write: ({ target: tasks }: Target) => newStreamsGroupTargetAssignmentMemberValue(listTasks(tasks)),
    read: (value) => ({ target: readTasks(value) }),
  },
);

const assignment = defineRecordType(
  streamsGroupCurrentMemberAssignmentType,
  streamsGroupCurrentMemberAssignmentKey,
  streamsGroupCurrentMemberAssignmentValue,
  {
    write({ memberEpoch, previousMemberEpoch, state, assigned, revoking }: StreamsMember) {
      const [assignedTasks, revokingTasks] = [assigned, revoking].map(listTasksWithEpochs) as [OwnedLists, OwnedLists];
      return newStreamsGroupCurrentMemberAssignmentValue({
        memberEpoch,
        previousMemberEpoch,
        state: STATE_CODES[state],
        ...assignedTasks,
        activeTasksPendingRevocation: revokingTasks.activeTasks,
        standbyTasksPendingRevocation: revokingTasks.standbyTasks,
        warmupTasksPendingRevocation: revokingTasks.warmupTasks,
      });
    },
    read: ({ memberEpoch, previousMemberEpoch, state, ...value }) => ({
      memberEpoch,
      previousMemberEpoch,
      state: decodeMemberState(state),
      assigned: readOwned(value, memberEpoch),
      revoking: readOwned(
        {
          activeTasks: value.activeTasksPendingRevocation,
          standbyTasks: value.standbyTasksPendingRevocation,
          warmupTasks: value.warmupTasksPendingRevocation,
        },
        memberEpoch,
      ),
    }),
  },
);

interface OwnedLists {
  readonly activeTasks: TaskIds[];
  readonly standbyTasks: TaskIds[];
  readonly warmupTasks: TaskIds[];
}

/** Only active tasks have assignment epochs, because only they commit offsets. */
function listTasksWithEpochs(tasks: OwnedPartitions): OwnedLists {
  const { activeTasks, standbyTasks, warmupTasks } = listTasks(tasks);
  const withoutEpochs = (ids: typeof standbyTasks): TaskIds[] =>
    ids.map((taskIds) => ({ ...taskIds, assignmentEpochs: null }));
  return {
    activeTasks: activeTasks.map(({ subtopologyId, partitions }) => {
      const epochs = tasks.get(taskKey('active', subtopologyId));
      return {
        subtopologyId,
        partitions,
        assignmentEpochs: partitions.map((partition) => epochs?.get(partition) ?? 0),
      };
    }),
    standbyTasks: withoutEpochs(standbyTasks),
    warmupTasks: withoutEpochs(warmupTasks),
  };
}

/** Older records have no per-task assignment epochs. They default to the member epoch. */
function readOwned(lists: OwnedLists, memberEpoch: number): OwnedPartitions {
  const epochs = new Map(
    lists.activeTasks.map(({ subtopologyId, partitions, assignmentEpochs }) => [
      taskKey('active', subtopologyId),
      new Map(partitions.map((partition, at) => [partition, assignmentEpochs?.[at]])),
    ]),
  );
  return new Map(
    [...readTasks(lists)].map(([key, partitions]) => [
      key,
      new Map(
        [...partitions].map((partition) => [partition, epochs.get(key)?.get(partition) ?? memberEpoch]),
      ),
    ]),
  );
}

const epoch = defineRecordType(streamsGroupMetadataType, streamsGroupMetadataKey, streamsGroupMetadataValue, {
  write: ({
    groupEpoch,
    metadataHash,
    validatedTopologyEpoch,
    standbyReplicas,
    rackAwareTags,
  }: StreamsGroup) =>
    newStreamsGroupMetadataValue({
      epoch: groupEpoch,
      metadataHash,
      validatedTopologyEpoch,
      lastAssignmentConfigs: [
        ...(standbyReplicas === undefined ? [] : [{ key: STANDBY_REPLICAS, value: String(standbyReplicas) }]),
        ...(rackAwareTags === '' ? [] : [{ key: RACK_AWARE_TAGS, value: rackAwareTags }]),
      ],
    }),
  read({ epoch: groupEpoch, metadataHash, validatedTopologyEpoch, lastAssignmentConfigs }) {
    const replicas = lastAssignmentConfigs?.find(({ key }) => key === STANDBY_REPLICAS)?.value;
    const standbyReplicas = replicas === undefined ? undefined : Number(replicas);
    const rackAwareTags = lastAssignmentConfigs?.find(({ key }) => key === RACK_AWARE_TAGS)?.value ?? '';
    return { groupEpoch, metadataHash, validatedTopologyEpoch, standbyReplicas, rackAwareTags };
  },
});

export const TOPOLOGY_RECORD = defineRecordType(
  streamsGroupTopologyType,
  streamsGroupTopologyKey,
  streamsGroupTopologyValue,
  {
    write: ({ topology }: StreamsGroup) => newStreamsGroupTopologyValue(topology),
    read: (value): Partial<StreamsGroup> => ({ topology: value }),
  },
);

export const STREAMS_GROUP_SERDE = new ModernGroupSerde<StreamsMember, StreamsGroup>({
  newGroup: newStreamsGroup,
  newMember: newStreamsMember,
  metadata: MEMBER_METADATA_RECORD,
  target,
  assignment,
  epoch,
  others: [
    defineTargetEpochRecord(
      streamsGroupTargetAssignmentMetadataType,
      streamsGroupTargetAssignmentMetadataKey,
      streamsGroupTargetAssignmentMetadataValue,
    ),
    TOPOLOGY_RECORD,
  ],
});

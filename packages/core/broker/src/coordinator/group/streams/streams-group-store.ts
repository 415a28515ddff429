// The in-memory store for the streams groups of one `__consumer_offsets` partition, with their record
// formats, config and memory estimates.
//
// The records use Kafka's formats, version 0:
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
} from '@moldau/protocol/messages/records/streams-group-current-member-assignment';
import {
  newStreamsGroupMemberMetadataValue,
  streamsGroupMemberMetadataKey,
  streamsGroupMemberMetadataType,
  streamsGroupMemberMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-member-metadata';
import {
  newStreamsGroupMetadataValue,
  streamsGroupMetadataKey,
  streamsGroupMetadataType,
  streamsGroupMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-metadata';
import {
  newStreamsGroupTargetAssignmentMemberValue,
  streamsGroupTargetAssignmentMemberKey,
  streamsGroupTargetAssignmentMemberType,
  streamsGroupTargetAssignmentMemberValue,
} from '@moldau/protocol/messages/records/streams-group-target-assignment-member';
import {
  streamsGroupTargetAssignmentMetadataKey,
  streamsGroupTargetAssignmentMetadataType,
  streamsGroupTargetAssignmentMetadataValue,
} from '@moldau/protocol/messages/records/streams-group-target-assignment-metadata';
import {
  newStreamsGroupTopologyValue,
  streamsGroupTopologyKey,
  streamsGroupTopologyType,
  streamsGroupTopologyValue,
} from '@moldau/protocol/messages/records/streams-group-topology';
import type { StreamsGroupConfig } from '../../../config/definitions/group-configs.ts';
import type { UndoLog } from '../../runtime/undo-log.ts';
import { type MemberState, partitionBytes } from '../consumer/consumer-member.ts';
import { textBytes } from '../member-memory.ts';
import type { OwnedPartitions } from '../member-partitions.ts';
import type { TimerStart } from '../member-timers.ts';
import {
  defineRecordType,
  defineTargetEpochRecord,
  ModernGroupSerde,
  ModernGroupStore,
  type Target,
} from '../modern-group.ts';
import {
  listTasks,
  newStreamsGroup,
  newStreamsMember,
  readTasks,
  type ReportedOffsets,
  type StreamsGroup,
  type StreamsMember,
  taskKey,
  type Topology,
} from './streams-group.ts';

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
      const [assignedTasks, revokingTasks] = [assigned, revoking].map(listTasksWithEpochs) as [
        OwnedLists,
        OwnedLists,
      ];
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

/**
 * Converts a member's tasks to the lists that its assignment record stores. Only active tasks get assignment
 * epochs, because only they commit offsets.
 */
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

/**
 * Decodes a member's tasks with their assignment epochs. Older records have no such epochs, so the member
 * epoch is used instead.
 */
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

const TOPOLOGY_RECORD = defineRecordType(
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

/** The coordinator's `group.streams.*` config. */
export interface StreamsCoordinatorConfig {
  readonly maxSize: number;
  /** Whether `group.streams.topology.description.plugin.class` is set. */
  readonly storesDescriptions: boolean;
  /** Returns a group's current config, including the overrides from its `GROUP` config resource. */
  forGroup(groupId: string): StreamsGroupConfig;
}

const DEFAULT_STREAMS_GROUP_CONFIG: StreamsGroupConfig = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
  assignmentIntervalMs: 1_000,
  initialRebalanceDelayMs: 3_000,
  standbyReplicas: 0,
  rackAwareTags: [],
  taskOffsetIntervalMs: 60_000,
  acceptableRecoveryLag: 10_000,
};

export const DEFAULT_STREAMS_COORDINATOR_CONFIG: StreamsCoordinatorConfig = {
  maxSize: 2_147_483_647,
  storesDescriptions: false,
  forGroup: () => DEFAULT_STREAMS_GROUP_CONFIG,
};

const MEMBER_BYTES = 2000;

export type StreamsGroupStore = ModernGroupStore<StreamsMember, StreamsGroup>;

export const newStreamsGroupStore = (undo: UndoLog): StreamsGroupStore =>
  new ModernGroupStore(undo, STREAMS_GROUP_SERDE, (group) => {
    let bytes = group.members.size * MEMBER_BYTES + topologyBytes(group) + (group.description?.bytes ?? 0);
    for (const reported of group.reportedOffsets.values()) bytes += reportedBytes(reported);
    for (const member of group.members.values()) {
      bytes += textBytes(member) + (member.userEndpoint?.host.length ?? 0);
      for (const tasks of [member.assigned, member.revoking, group.targets.get(member.memberId)])
        bytes += partitionBytes(tasks);
    }
    return bytes;
  });

/**
 * Estimated ratio of a topology's heap size to its serialized size. On the heap, a string can take twice as
 * many bytes and also has object overhead.
 */
const HEAP_EXPANSION_FACTOR = 4;
/**
 * Estimated heap overhead of one object and its arrays. HEAP_EXPANSION_FACTOR does not cover this overhead,
 * because a serialized object can be as small as three bytes.
 */
const OBJECT_BYTES = 200;
const SIZE_CACHE = new WeakMap<Topology | ReportedOffsets, number>();

function reportedBytes(reported: ReportedOffsets): number {
  let bytes = SIZE_CACHE.get(reported);
  if (bytes === undefined) {
    bytes = 0;
    for (const { subtopologyId } of [...reported.taskOffsets, ...reported.taskEndOffsets])
      bytes += OBJECT_BYTES + 2 * subtopologyId.length;
    SIZE_CACHE.set(reported, bytes);
  }
  return bytes;
}

function topologyBytes(group: StreamsGroup): number {
  const { topology } = group;
  if (topology === undefined) return 0;
  let bytes = SIZE_CACHE.get(topology);
  if (bytes === undefined) {
    bytes =
      TOPOLOGY_RECORD.write(group).byteLength * HEAP_EXPANSION_FACTOR + countObjects(topology) * OBJECT_BYTES;
    SIZE_CACHE.set(topology, bytes);
  }
  return bytes;
}

function countObjects({ subtopologies }: Topology): number {
  let objects = subtopologies.length;
  for (const { copartitionGroups, repartitionSourceTopics, stateChangelogTopics } of subtopologies) {
    objects += copartitionGroups.length;
    for (const { topicConfigs } of [...repartitionSourceTopics, ...stateChangelogTopics])
      objects += 1 + topicConfigs.length;
  }
  return objects;
}

/**
 * Returns a function that creates a member's timers after the state was loaded from the log or rolled back.
 */
export const streamsMemberTimers =
  (config: StreamsCoordinatorConfig) =>
  (groupId: string, { memberId, state, rebalanceTimeoutMs }: StreamsMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: config.forGroup(groupId).sessionTimeoutMs },
    ...(state === 'UNREVOKED'
      ? [{ memberId, kind: 'revocation' as const, timeoutMs: rebalanceTimeoutMs }]
      : []),
  ];

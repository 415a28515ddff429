// Sends streams group (KIP-1071) requests and records them, with their responses, as a transcript:
//
//   a joins                                  a request
//     a: epoch 2, active 0_0 0_1             its response: tasks as subtopology_partition, then statuses
//   a beats                                  a heartbeat that reports the last assignment as owned
//     a: epoch 2
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  newStreamsGroupDescribeRequest,
  type Assignment,
  type DescribedGroup,
} from '@moldau/protocol/messages/streams-group-describe';
import {
  newCopartitionGroup,
  newStreamsGroupHeartbeatRequest,
  newSubtopology,
  newTopicInfo,
  newTopology,
  type StreamsGroupHeartbeatRequest,
  type StreamsGroupHeartbeatResponse,
  type Topology,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import type {
  StreamsGroupTopologyDescriptionUpdateRequest,
  StreamsGroupTopologyDescriptionUpdateResponse,
} from '@moldau/protocol/messages/streams-group-topology-description-update';
import type { GroupCoordinator } from '../../../src/coordinator/group/group-coordinator.ts';
import { ModernGroupTranscript, type OffsetCoordinator } from './modern-group-transcript.ts';

export interface StreamsGroupApi extends OffsetCoordinator {
  /** Missing internal topics are created after the response. */
  streamsGroupHeartbeat(
    request: StreamsGroupHeartbeatRequest,
    client: Parameters<GroupCoordinator['streamsGroupHeartbeat']>[1],
  ): Promise<StreamsGroupHeartbeatResponse>;
  streamsGroupTopologyDescriptionUpdate(
    request: StreamsGroupTopologyDescriptionUpdateRequest,
    client: { readonly apiVersion: number },
  ): Promise<StreamsGroupTopologyDescriptionUpdateResponse>;
  readonly streamsGroupDescribe: (
    request: Parameters<GroupCoordinator['streamsGroupDescribe']>[0],
    client: { readonly apiVersion: number },
  ) => ReturnType<GroupCoordinator['streamsGroupDescribe']>;
}

/** Test topologies. The names of internal topics start with the group ID. */
export const TOPOLOGIES = {
  /** Consumes `orders` and has no state. */
  stateless: () => newTopology({ subtopologies: [sourceSubtopology('0', ['orders'])] }),
  /** Consumes `orders` and has a state store. */
  counting: (group) =>
    newTopology({
      subtopologies: [
        {
          ...sourceSubtopology('0', ['orders']),
          stateChangelogTopics: [newTopicInfo({ name: `${group}counts` })],
        },
      ],
    }),
  /** Repartitions `orders` by another key. */
  regrouping: (group) =>
    newTopology({
      subtopologies: [
        { ...sourceSubtopology('0', ['orders']), repartitionSinkTopics: [`${group}by-customer`] },
        {
          ...sourceSubtopology('1', []),
          repartitionSourceTopics: [newTopicInfo({ name: `${group}by-customer` })],
        },
      ],
    }),
  /** Joins `orders` with a repartition topic that has a different partition count. */
  misfit: (group) =>
    newTopology({
      subtopologies: [
        {
          ...sourceSubtopology('0', ['orders']),
          repartitionSinkTopics: [`${group}odd`],
          repartitionSourceTopics: [newTopicInfo({ name: `${group}odd`, partitions: 5 })],
          copartitionGroups: [newCopartitionGroup({ sourceTopics: [0], repartitionSourceTopics: [0] })],
        },
      ],
    }),
  sourceless: () => newTopology({ subtopologies: [sourceSubtopology('0', ['no-such-topic', 'orders'])] }),
  endless: (group) =>
    newTopology({
      subtopologies: [
        {
          ...sourceSubtopology('0', []),
          repartitionSinkTopics: [`${group}loop`],
          repartitionSourceTopics: [newTopicInfo({ name: `${group}loop` })],
        },
      ],
    }),
} satisfies Record<string, (group: string) => Topology>;

const sourceSubtopology = (subtopologyId: string, sourceTopics: string[]) =>
  newSubtopology({ subtopologyId, sourceTopics });

type TaskLists = Pick<StreamsGroupHeartbeatRequest, 'activeTasks' | 'standbyTasks' | 'warmupTasks'>;

const NO_TASKS: TaskLists = { activeTasks: [], standbyTasks: [], warmupTasks: [] };

interface ReceivedState {
  readonly epoch: number;
  readonly owned: TaskLists;
}

export class StreamsTranscript extends ModernGroupTranscript<StreamsGroupApi> {
  /** The version of the heartbeats. */
  apiVersion = 0;
  readonly #received = new Map<string, ReceivedState>();

  override getEpoch(name: string): number | undefined {
    return this.#received.get(name)?.epoch;
  }

  async join(
    name: string,
    topology: keyof typeof TOPOLOGIES = 'stateless',
    overrides: Partial<StreamsGroupHeartbeatRequest> = {},
  ): Promise<void> {
    await this.#heartbeat(`${name} joins, ${topology}`, name, {
      memberEpoch: 0,
      rebalanceTimeoutMs: 2_000 * this.env.timeScale,
      topology: TOPOLOGIES[topology](this.groupId),
      processId: `process of ${name}`,
      clientTags: [],
      ...NO_TASKS,
      ...overrides,
    });
  }

  /** Sends a heartbeat that reports the last received tasks as owned, unless `overrides` replaces them. */
  async heartbeat(
    name: string,
    overrides: Partial<StreamsGroupHeartbeatRequest> = {},
    suffix = '',
  ): Promise<void> {
    const received = this.#received.get(name);
    await this.#heartbeat(`${name} beats${suffix}`, name, {
      memberEpoch: received?.epoch ?? 1,
      ...(received?.owned ?? NO_TASKS),
      ...overrides,
    });
  }

  heartbeatWithoutOwned(name: string, overrides: Partial<StreamsGroupHeartbeatRequest> = {}): Promise<void> {
    const omitted = { activeTasks: null, standbyTasks: null, warmupTasks: null };
    return this.heartbeat(name, { ...omitted, ...overrides }, ' without a word about what it has');
  }

  async leave(name: string, overrides: Partial<StreamsGroupHeartbeatRequest> = {}): Promise<void> {
    await this.#heartbeat(`${name} leaves`, name, { memberEpoch: -1, ...overrides });
  }

  async describe(): Promise<void> {
    const request = newStreamsGroupDescribeRequest({ groupIds: [this.groupId] });
    await this.logRequest(
      'describe',
      this.env.coordinator.streamsGroupDescribe(request, this.client(0)),
      ({ groups: [group] }) =>
        group === undefined || group.errorCode !== ErrorCode.NONE
          ? errorName(group?.errorCode ?? 0)
          : formatGroup(group),
    );
  }

  async upload(
    memberId: string,
    fields: Partial<StreamsGroupTopologyDescriptionUpdateRequest>,
  ): Promise<void> {
    const topologyDescription = { subtopologies: [], globalStores: [] };
    const request = { groupId: this.groupId, memberId, topologyEpoch: 0, topologyDescription, ...fields };
    await this.logRequest(
      `${memberId || '""'} uploads a description`,
      this.env.coordinator.streamsGroupTopologyDescriptionUpdate(request, this.client(0)),
      ({ errorCode, errorMessage }) => `${errorName(errorCode)} ${errorMessage ?? ''}`.trimEnd(),
    );
  }

  /** Records the fields that Kafka 4.4 added to StreamsGroupDescribe or began to fill. */
  async describeDetails(): Promise<void> {
    const request = newStreamsGroupDescribeRequest({
      groupIds: [this.groupId],
      includeTopologyDescription: true,
    });
    await this.logRequest(
      'describe details',
      this.env.coordinator.streamsGroupDescribe(request, this.client(1)),
      ({ groups: [group] }) =>
        JSON.stringify({
          assignor: group?.assignorName,
          status: group?.topologyDescriptionStatus,
          description: group?.topologyDescription,
          members: group?.members
            .map(({ memberId, instanceId, taskOffsets, taskEndOffsets }) => ({
              memberId,
              instanceId,
              taskOffsets,
              taskEndOffsets,
            }))
            .toSorted((left, right) => (left.memberId < right.memberId ? -1 : 1)),
        }),
    );
  }

  async #heartbeat(
    line: string,
    name: string,
    overrides: Partial<StreamsGroupHeartbeatRequest>,
  ): Promise<void> {
    const request = newStreamsGroupHeartbeatRequest({ groupId: this.groupId, memberId: name, ...overrides });
    await this.logRequest(
      line,
      this.env.coordinator.streamsGroupHeartbeat(request, this.client(this.apiVersion)),
      (response) => this.#onHeartbeatResponse(name, response),
    );
  }

  #onHeartbeatResponse(name: string, response: StreamsGroupHeartbeatResponse): string {
    const { errorCode, errorMessage, memberEpoch, activeTasks, standbyTasks, warmupTasks } = response;
    if (errorCode !== ErrorCode.NONE)
      return `${name}: ${errorName(errorCode)} ${errorMessage ?? ''}`.trimEnd();
    const hasAssignment = activeTasks !== null;
    const owned = hasAssignment
      ? { activeTasks, standbyTasks, warmupTasks }
      : (this.#received.get(name)?.owned ?? NO_TASKS);
    this.#received.set(name, { epoch: memberEpoch, owned });
    const tasks = hasAssignment ? `, ${formatTasks(owned)}` : '';
    const statuses = (response.status ?? []).map(
      ({ statusCode, statusDetail }) => `; ${statusCode}: ${statusDetail}`,
    );
    const upload = response.topologyDescriptionRequired ? '; description required' : '';
    return `${name}: epoch ${memberEpoch}${tasks}${statuses.join('')}${upload}`;
  }
}

function formatGroup({ groupState, groupEpoch, assignmentEpoch, topology, members }: DescribedGroup): string {
  const topics = (topology?.subtopologies ?? []).flatMap((subtopology) => [
    ...subtopology.sourceTopics,
    ...[...subtopology.repartitionSourceTopics, ...subtopology.stateChangelogTopics].map(
      ({ name, partitions }) => `${name}(${partitions})`,
    ),
  ]);
  const described = members
    .map(
      ({ memberId, memberEpoch, assignment, targetAssignment }) =>
        `${memberId}(${memberEpoch}: ${formatTasks(assignment)}; to be: ${formatTasks(targetAssignment)})`,
    )
    .toSorted();
  return [
    `${groupState}, epoch ${groupEpoch}, assigned ${assignmentEpoch}, of ${topics.join(' ')}`,
    ...described,
  ].join(' ');
}

function formatTasks({ activeTasks, standbyTasks, warmupTasks }: TaskLists | Assignment): string {
  const roles = { active: activeTasks, standby: standbyTasks, warmup: warmupTasks };
  const parts = Object.entries(roles).flatMap(([role, tasks]) => {
    const names = (tasks ?? []).flatMap(({ subtopologyId, partitions }) =>
      partitions.map((partition) => `${subtopologyId}_${partition}`),
    );
    return names.length === 0 ? [] : [[role, ...names.toSorted()].join(' ')];
  });
  return parts.join(' ') || 'nothing';
}

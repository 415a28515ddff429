// The immutable state of a streams group (KIP-1071): the instances of one Kafka Streams application, their
// tasks and the application's topology.
//
// Epochs:
//
//   membership, member metadata or topic metadata changes   -> group epoch + 1
//   the coordinator computes a new target assignment        -> assignment epoch = group epoch
//   a member has revoked the tasks outside its target       -> member epoch = assignment epoch
//
// Group states:
//
//   Empty         no members
//   NotReady      topics of the topology are missing or have the wrong partition count
//   Assigning     the target assignment is older than the group epoch
//   Reconciling   some member has not reached its target
//   Stable        all members have reached their targets
//
// A task is one partition of a subtopology, and a member holds it in one of three roles:
//
//   active    processes records
//   standby   replicates the state of an active task, for failover
//   warmup    catches up before a planned move; defined in Kafka 4.4's protocol but never assigned
//
// A member's tasks use the same map type as a consumer's partitions, with the key `role subtopology` in place
// of the topic ID. This lets streams groups reuse the ownership and reconciliation code of consumer groups.
//
// Invariants:
// - A task is active in at most one process.
// - No process has the same task in two roles.
import type { StreamsGroupTopologyValue } from '@moldau/protocol/messages/records/streams-group-topology';
import type { TopologyDescription } from '@moldau/protocol/messages/streams-group-describe';
import { type CurrentAssignment, isReconciledTo } from '../consumer/consumer-member.ts';
import { NO_PARTITIONS, type OwnedPartitions, type TargetPartitions } from '../member-partitions.ts';
import { type ModernGroup, NEW_MODERN_GROUP } from '../modern-group.ts';

export type TaskRole = 'active' | 'standby' | 'warmup';

export const taskKey = (role: TaskRole, subtopologyId: string): string => `${role} ${subtopologyId}`;

/** The inverse of `taskKey`. */
export function readTaskKey(key: string): { readonly role: TaskRole; readonly subtopologyId: string } {
  const end = key.indexOf(' ');
  return { role: key.slice(0, end) as TaskRole, subtopologyId: key.slice(end + 1) };
}

interface TaskIds {
  subtopologyId: string;
  partitions: number[];
}

/** Tasks in the form that requests, responses and records use. */
export interface TaskLists {
  activeTasks: TaskIds[];
  standbyTasks: TaskIds[];
  warmupTasks: TaskIds[];
}

/** Converts tasks to lists sorted by subtopology ID and partition. */
export function listTasks(tasks: TargetPartitions | OwnedPartitions): TaskLists {
  const forRole = (taskRole: TaskRole): TaskIds[] =>
    [...tasks]
      .flatMap(([key, partitions]) => {
        const { role, subtopologyId } = readTaskKey(key);
        return role === taskRole
          ? [{ subtopologyId, partitions: [...partitions.keys()].toSorted((a, b) => a - b) }]
          : [];
      })
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1));
  return { activeTasks: forRole('active'), standbyTasks: forRole('standby'), warmupTasks: forRole('warmup') };
}

export function readTasks({ activeTasks, standbyTasks, warmupTasks }: TaskLists): TargetPartitions {
  const tasks = new Map<string, ReadonlySet<number>>();
  const roles = { active: activeTasks, standby: standbyTasks, warmup: warmupTasks };
  for (const role of ['active', 'standby', 'warmup'] as const)
    for (const { subtopologyId, partitions } of roles[role])
      if (partitions.length > 0) tasks.set(taskKey(role, subtopologyId), new Set(partitions));
  return tasks;
}

/** The sum of a task's changelog offsets, as a member reports it. */
export interface TaskOffset {
  readonly subtopologyId: string;
  readonly partition: number;
  readonly offset: number;
}

/** The application's subtopologies with their source, changelog and repartition topics. Never mutated. */
export type Topology = Pick<StreamsGroupTopologyValue, 'epoch' | 'subtopologies'>;

/** The address at which a member serves interactive queries. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

export interface StreamsMember extends CurrentAssignment {
  readonly memberId: string;
  /** `group.instance.id` of a static member. */
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly topologyEpoch: number;
  /** The ID of the member's process. Members of the same process share their local state stores. */
  readonly processId: string;
  readonly userEndpoint: Endpoint | null;
  /** The member's `client.tag.*` values, sorted by key. */
  readonly clientTags: readonly { readonly key: string; readonly value: string }[];
}

/** The changelog offsets that a member last reported for its local state stores. */
export interface ReportedOffsets {
  readonly taskOffsets: readonly TaskOffset[];
  readonly taskEndOffsets: readonly TaskOffset[];
}

/** A topology description that a member uploaded (KIP-1331). */
export interface StoredDescription {
  readonly value: TopologyDescription;
  /** Estimated size in memory. */
  readonly bytes: number;
}

export interface StreamsGroup extends ModernGroup<StreamsMember> {
  readonly topology: Topology | undefined;
  /**
   * The epoch of the group's topology, if all of its topics existed with the right partition counts at the
   * last check. -1 if that check failed.
   */
  readonly validatedTopologyEpoch: number;
  /** The number of standby replicas used for the target assignment. A change triggers a new assignment. */
  readonly standbyReplicas: number | undefined;
  /**
   * The value of `streams.rack.aware.assignment.tags` at the last group epoch bump, as a comma-separated
   * list.
   */
  readonly rackAwareTags: string;
  /** The task offsets that each member last reported, by member ID. Not persisted. */
  readonly reportedOffsets: ReadonlyMap<string, ReportedOffsets>;
  /**
   * The uploaded topology description. Not persisted, so the coordinator requests it again after a failover.
   */
  readonly description: StoredDescription | undefined;
  /** When the coordinator last requested the description, in monotonic milliseconds. Not persisted. */
  readonly descriptionRequestedAtMs: number;
  /**
   * The version of the mapping from endpoints to tasks. It increases when a member's endpoint changes, and
   * when the tasks of a member with an endpoint change. Not persisted.
   */
  readonly endpointEpoch: number;
  /** The ID of the member that requested a shutdown of the whole application. Not persisted. */
  readonly shutdownRequestedBy: string | undefined;
}

export const newStreamsGroup = (groupId: string): StreamsGroup => ({
  ...NEW_MODERN_GROUP,
  groupId,
  topology: undefined,
  validatedTopologyEpoch: 0,
  standbyReplicas: undefined,
  rackAwareTags: '',
  reportedOffsets: new Map(),
  description: undefined,
  descriptionRequestedAtMs: -Infinity,
  endpointEpoch: 0,
  shutdownRequestedBy: undefined,
});

export const newStreamsMember = (memberId: string): StreamsMember => ({
  memberId,
  instanceId: null,
  rackId: null,
  clientId: '',
  clientHost: '',
  rebalanceTimeoutMs: -1,
  topologyEpoch: -1,
  processId: '',
  userEndpoint: null,
  clientTags: [],
  memberEpoch: 0,
  previousMemberEpoch: 0,
  state: 'STABLE',
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
});

export type StreamsGroupState = 'Empty' | 'NotReady' | 'Assigning' | 'Reconciling' | 'Stable';

export function getStreamsGroupState(group: StreamsGroup): StreamsGroupState {
  const { members, topology, validatedTopologyEpoch, groupEpoch, assignmentEpoch } = group;
  if (members.size === 0) return 'Empty';
  if (topology?.epoch !== validatedTopologyEpoch) return 'NotReady';
  if (groupEpoch > assignmentEpoch) return 'Assigning';
  for (const member of members.values()) if (!isReconciledTo(member, assignmentEpoch)) return 'Reconciling';
  return 'Stable';
}

const SUBTOPOLOGY_BY_TOPIC_CACHE = new WeakMap<Topology, ReadonlyMap<string, string>>();

/** Returns the ID of the subtopology that consumes the topic, if any. */
export function findSubtopologyForTopic({ topology }: StreamsGroup, topic: string): string | undefined {
  if (topology === undefined) return undefined;
  let byTopic = SUBTOPOLOGY_BY_TOPIC_CACHE.get(topology);
  if (byTopic === undefined) {
    byTopic = new Map(
      topology.subtopologies.flatMap(({ subtopologyId, sourceTopics, repartitionSourceTopics }) =>
        [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)].map(
          (name) => [name, subtopologyId] as const,
        ),
      ),
    );
    SUBTOPOLOGY_BY_TOPIC_CACHE.set(topology, byTopic);
  }
  return byTopic.get(topic);
}

// Statuses in a heartbeat response explain why a member has no tasks, or ask it to act. They are not errors,
// and the member remains in the group.
const STATUS_CODES = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
  MISSING_CLIENT_TAGS: 6,
} as const;

export interface Status {
  readonly statusCode: number;
  readonly statusDetail: string;
}

export const status = (name: keyof typeof STATUS_CODES, statusDetail: string): Status => ({
  statusCode: STATUS_CODES[name],
  statusDetail,
});

export const isMissingInternalTopics = ({ statusCode }: Status): boolean =>
  statusCode === STATUS_CODES.MISSING_INTERNAL_TOPICS;

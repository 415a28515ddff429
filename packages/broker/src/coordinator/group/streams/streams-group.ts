// The immutable state of a streams group (KIP-1071): the instances of one Kafka Streams application, their
// tasks and the application's topology.
//
//   membership, member metadata or topic metadata changes   -> group epoch + 1
//   the coordinator computes a new target assignment        -> assignment epoch = group epoch
//   a member has revoked what its target excludes           -> member epoch = assignment epoch
//
//   Empty         no members
//   NotReady      topics of the topology are missing or have the wrong partition count
//   Assigning     the target assignment is older than the group epoch
//   Reconciling   some member has not reached its target
//   Stable        all members have reached their targets
//
// Invariants:
// - A task is active in at most one process.
// - No process has the same task in two roles.
import type { StreamsGroupTopologyValue } from '@moldau/protocol/generated/records/streams-group-topology.ts';
import type { TopologyDescription } from '@moldau/protocol/generated/streams-group-describe.ts';
import { isReconciledTo, type CurrentAssignment } from '../consumer/consumer-member.ts';
import { NO_PARTITIONS } from '../consumer/member-partitions.ts';
import { NEW_MODERN_GROUP, type ModernGroup } from '../member-group.ts';
import type { TaskOffset } from './tasks.ts';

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
  /** Members of the same process share their local state stores. */
  readonly processId: string;
  readonly userEndpoint: Endpoint | null;
  /** Sorted by key. */
  readonly clientTags: readonly { readonly key: string; readonly value: string }[];
}

/** The local state that a member last reported. */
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
  /** The epoch of the topology whose topics were last found valid, or -1 if they are invalid. */
  readonly validatedTopologyEpoch: number;
  /** The standby count used for the target assignment. A change triggers a new assignment. */
  readonly standbyReplicas: number | undefined;
  /** `streams.rack.aware.assignment.tags` as of the group epoch, joined by commas. */
  readonly rackAwareTags: string;
  /** Not persisted. By member id. */
  readonly reportedOffsets: ReadonlyMap<string, ReportedOffsets>;
  /** Not persisted. After a failover, the coordinator requests it again. */
  readonly description: StoredDescription | undefined;
  /** Not persisted. When the coordinator last requested the description, in monotonic ms. */
  readonly descriptionRequestedAtMs: number;
  /**
   * Not persisted. Incremented whenever a member's endpoint changes, or the tasks of a member that has one.
   */
  readonly endpointEpoch: number;
  /** Not persisted. The member that requested a shutdown of the whole application. */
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

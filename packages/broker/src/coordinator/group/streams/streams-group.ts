// A streams group (KIP-1071), as an immutable value: the instances of one program of Kafka Streams, which tasks each of them has, and the topology that the
// program consists of.
//
//   a member joins, leaves, says something new of itself; topics of the topology change    -> group epoch + 1
//   all tasks are assigned anew (the target)                                               -> assignment epoch = group epoch
//   each member moves towards its part of the target (consumer/reconcile.ts)               -> member epoch = assignment epoch
//
//      EMPTY             no members
//      NOT_READY         topics of the topology are missing, or have the wrong number of partitions
//      ASSIGNING         the target is older than the group epoch
//      RECONCILING       some member is not where the target wants it
//      STABLE            all are
//
// Must stay true: a task is active in one process at most, and no process has it in two roles.
import type { StreamsGroupTopologyValue } from '@moldau/protocol/generated/records/streams-group-topology.ts';
import type { TopologyDescription } from '@moldau/protocol/generated/streams-group-describe.ts';
import { isReconciledTo, type MemberProgress } from '../consumer/consumer-member.ts';
import { NO_PARTITIONS } from '../consumer/member-partitions.ts';
import { NEW_MEMBER_GROUP, type MemberGroup } from '../member-group.ts';
import type { TaskOffset } from './tasks.ts';

/** What the program reads, keeps and passes on between its parts; never changed in place. */
export type Topology = Pick<StreamsGroupTopologyValue, 'epoch' | 'subtopologies'>;

/** Where a member answers questions about its state. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

export interface StreamsMember extends MemberProgress {
  readonly memberId: string;
  /** `group.instance.id` of a static member. */
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly topologyEpoch: number;
  /** Members of one process share its state. */
  readonly processId: string;
  readonly userEndpoint: Endpoint | null;
  /** In the order of their keys. */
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

export interface StreamsGroup extends MemberGroup<StreamsMember> {
  readonly topology: Topology | undefined;
  /** Of the topology whose topics were as it wants them; -1 if they are not. */
  readonly validatedTopologyEpoch: number;
  /** What the target was decided with: another number is a reason for another target. */
  readonly standbyReplicas: number | undefined;
  /** `streams.rack.aware.assignment.tags` as of the group epoch, joined by commas. */
  readonly rackAwareTags: string;
  /** Not persisted. By member id. */
  readonly reportedOffsets: ReadonlyMap<string, ReportedOffsets>;
  /** Not persisted. After a failover, the coordinator requests it again. */
  readonly description: StoredDescription | undefined;
  /** Not persisted. When the coordinator last requested the description, in monotonic ms. */
  readonly descriptionRequestedAtMs: number;
  /** In no record: grows whenever a member that has an endpoint is given other tasks. */
  readonly endpointEpoch: number;
  /** In no record: the member that wants the whole program to end. */
  readonly shutdownBy: string | undefined;
}

export const newStreamsGroup = (groupId: string): StreamsGroup => ({
  ...NEW_MEMBER_GROUP,
  groupId,
  topology: undefined,
  validatedTopologyEpoch: 0,
  standbyReplicas: undefined,
  rackAwareTags: '',
  reportedOffsets: new Map(),
  description: undefined,
  descriptionRequestedAtMs: -Infinity,
  endpointEpoch: 0,
  shutdownBy: undefined,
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

export function streamsStateOf(group: StreamsGroup): StreamsGroupState {
  const { members, topology, validatedTopologyEpoch, groupEpoch, assignmentEpoch } = group;
  if (members.size === 0) return 'Empty';
  if (topology?.epoch !== validatedTopologyEpoch) return 'NotReady';
  if (groupEpoch > assignmentEpoch) return 'Assigning';
  for (const member of members.values()) if (!isReconciledTo(member, assignmentEpoch)) return 'Reconciling';
  return 'Stable';
}

const READERS = new WeakMap<Topology, ReadonlyMap<string, string>>();

/** Which subtopology reads the topic. */
export function subtopologyOf({ topology }: StreamsGroup, topic: string): string | undefined {
  if (topology === undefined) return undefined;
  let readers = READERS.get(topology);
  if (readers === undefined) {
    readers = new Map(
      topology.subtopologies.flatMap(({ subtopologyId, sourceTopics, repartitionSourceTopics }) =>
        [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)].map(
          (name) => [name, subtopologyId] as const,
        ),
      ),
    );
    READERS.set(topology, readers);
  }
  return readers.get(topic);
}

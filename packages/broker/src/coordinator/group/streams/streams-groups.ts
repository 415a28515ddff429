// The store for the streams groups of one `__consumer_offsets` partition, with their config and memory
// estimates.
import type { StreamsGroupConfig } from '../../../settings/streams-group-config.ts';
import type { UndoLog } from '../../undo-log.ts';
import { partitionBytes } from '../consumer/consumer-memory.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { ModernGroupStore } from '../member-groups.ts';
import { textBytes } from '../member-memory.ts';
import type { ReportedOffsets, StreamsGroup, StreamsMember, Topology } from './streams-group.ts';
import { STREAMS_GROUP_SERDE, TOPOLOGY_RECORD } from './streams-group-records.ts';

/** The coordinator's `group.streams.*` config. */
export interface StreamsCoordinatorConfig {
  readonly maxSize: number;
  /** Whether `group.streams.topology.description.plugin.class` is set. */
  readonly storesDescriptions: boolean;
  /** Returns a group's current config, including its `GROUP` config overrides. */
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

/** Ratio of heap size to serialized size. A string can double in size and also has object overhead. */
const EXPANSION = 4;
/** Estimated size of an object and its arrays, which may be only three bytes when serialized. */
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
    bytes = TOPOLOGY_RECORD.write(group).byteLength * EXPANSION + countObjects(topology) * OBJECT_BYTES;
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

/** Returns a function that creates the timers of a loaded or restored member. */
export const streamsMemberTimers =
  (config: StreamsCoordinatorConfig) =>
  (groupId: string, { memberId, state, rebalanceTimeoutMs }: StreamsMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: config.forGroup(groupId).sessionTimeoutMs },
    ...(state === 'UNREVOKED'
      ? [{ memberId, kind: 'revocation' as const, timeoutMs: rebalanceTimeoutMs }]
      : []),
  ];

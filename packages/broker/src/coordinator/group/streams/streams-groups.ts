// The store for the streams groups of one `__consumer_offsets` partition, with their config and memory
// estimates.
import type { StreamsGroupConfig } from '../../../settings/streams-group-config.ts';
import type { UndoLog } from '../../undo-log.ts';
import { partitionBytes } from '../consumer/consumer-memory.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { MemberGroups } from '../member-groups.ts';
import { textBytes } from '../member-memory.ts';
import type { ReportedOffsets, StreamsGroup, StreamsMember, Topology } from './streams-group.ts';
import { STREAMS_GROUP_FORMAT, topologyPart } from './streams-group-records.ts';

/** The coordinator's `group.streams.*` config. */
export interface StreamsGroupSettings {
  readonly maxSize: number;
  /** Whether `group.streams.topology.description.plugin.class` is set. */
  readonly storesDescriptions: boolean;
  /** Returns a group's current config, including its `GROUP` config overrides. */
  of(groupId: string): StreamsGroupConfig;
}

const DEFAULTS_OF_GROUP: StreamsGroupConfig = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
  assignmentIntervalMs: 1_000,
  initialRebalanceDelayMs: 3_000,
  standbyReplicas: 0,
  rackAwareTags: [],
  taskOffsetIntervalMs: 60_000,
  acceptableRecoveryLag: 10_000,
};

export const DEFAULT_STREAMS_SETTINGS: StreamsGroupSettings = {
  maxSize: 2_147_483_647,
  storesDescriptions: false,
  of: () => DEFAULTS_OF_GROUP,
};

const MEMBER_BYTES = 2000;

export type StreamsGroups = MemberGroups<StreamsMember, StreamsGroup>;

export const newStreamsGroups = (undo: UndoLog): StreamsGroups =>
  new MemberGroups(undo, STREAMS_GROUP_FORMAT, (group) => {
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
const SIZES = new WeakMap<Topology | ReportedOffsets, number>();

function reportedBytes(reported: ReportedOffsets): number {
  let bytes = SIZES.get(reported);
  if (bytes === undefined) {
    bytes = 0;
    for (const { subtopologyId } of [...reported.taskOffsets, ...reported.taskEndOffsets])
      bytes += OBJECT_BYTES + 2 * subtopologyId.length;
    SIZES.set(reported, bytes);
  }
  return bytes;
}

function topologyBytes(group: StreamsGroup): number {
  const { topology } = group;
  if (topology === undefined) return 0;
  let bytes = SIZES.get(topology);
  if (bytes === undefined) {
    bytes = topologyPart.write(group).byteLength * EXPANSION + objectsOf(topology) * OBJECT_BYTES;
    SIZES.set(topology, bytes);
  }
  return bytes;
}

function objectsOf({ subtopologies }: Topology): number {
  let objects = subtopologies.length;
  for (const { copartitionGroups, repartitionSourceTopics, stateChangelogTopics } of subtopologies) {
    objects += copartitionGroups.length;
    for (const { topicConfigs } of [...repartitionSourceTopics, ...stateChangelogTopics])
      objects += 1 + topicConfigs.length;
  }
  return objects;
}

/** Returns a function that creates the timers of a loaded or restored member. */
export const streamsTimersOf =
  (settings: StreamsGroupSettings) =>
  (groupId: string, { memberId, state, rebalanceTimeoutMs }: StreamsMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: settings.of(groupId).sessionTimeoutMs },
    ...(state === 'UNREVOKED'
      ? [{ memberId, kind: 'revocation' as const, timeoutMs: rebalanceTimeoutMs }]
      : []),
  ];

// The group coordinator's config and limits.

import type { BrokerConfig } from '../../config/broker-config.ts';
import type { ConsumerBrokerConfig } from '../../config/definitions/coordinator-configs.ts';
import type {
  CONSUMER_GROUP_CONFIGS,
  ConsumerGroupConfig,
  STREAMS_GROUP_CONFIGS,
} from '../../config/definitions/group-configs.ts';
import type { GroupConfigs } from '../../config/group-config.ts';
import { coordinatorStateLimits, type MemoryBudget } from '../../resources/memory-budget.ts';
import { type AssignorName, ASSIGNORS } from './consumer/assignors.ts';
import {
  DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG,
  type ShareGroupCoordinatorConfig,
} from './share/share-group.ts';
import {
  DEFAULT_STREAMS_COORDINATOR_CONFIG,
  type StreamsCoordinatorConfig,
} from './streams/streams-group-store.ts';

/** The coordinator's config for consumer groups. */
export interface ConsumerCoordinatorConfig extends ConsumerBrokerConfig {
  readonly assignors: readonly AssignorName[];
  /** Returns a group's current config, including the overrides that are set for that group. */
  forGroup(groupId: string): ConsumerGroupConfig;
}

const DEFAULT_CONSUMER_GROUP_CONFIG: ConsumerGroupConfig = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
  assignmentIntervalMs: 1_000,
};

export const DEFAULT_CONSUMER_COORDINATOR_CONFIG: ConsumerCoordinatorConfig = {
  maxSize: 2_147_483_647,
  assignors: ['uniform', 'range'],
  migrationPolicy: 'bidirectional',
  patternRefreshIntervalMs: 600_000,
  forGroup: () => DEFAULT_CONSUMER_GROUP_CONFIG,
};

export interface GroupCoordinatorConfig {
  readonly share: ShareGroupCoordinatorConfig;
  readonly streams: StreamsCoordinatorConfig;
  readonly consumer: ConsumerCoordinatorConfig;
  /** `group.min.session.timeout.ms` */
  readonly minSessionTimeoutMs: number;
  /** `group.max.session.timeout.ms` */
  readonly maxSessionTimeoutMs: number;
  /**
   * `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after the first one
   * joins.
   */
  readonly initialRebalanceDelayMs: number;
  /** `group.max.size`: maximum number of members of a classic group. */
  readonly maxGroupSize: number;
  /** `offset.metadata.max.bytes`: maximum length of offset metadata, in UTF-16 code units as in Kafka. */
  readonly offsetMetadataMaxBytes: number;
  /** `offsets.retention.minutes`, in milliseconds. */
  readonly offsetsRetentionMs: number;
  /** True if `offsets.retention.minutes` is not set. Offsets then expire only to free memory. */
  readonly keepsIdleOffsets?: boolean;
  /** `offsets.retention.check.interval.ms` */
  readonly offsetsRetentionCheckIntervalMs: number;
  /** How long a new member may wait for the join phase to complete before it is removed. */
  readonly newMemberJoinTimeoutMs: number;
  /** Maximum number of groups per partition of `__consumer_offsets`. */
  readonly maxGroupsPerPartition: number;
  /** Maximum total size of one member's protocol names and metadata, in bytes. */
  readonly maxMemberMetadataBytes: number;
  /** Maximum number of issued but unused member IDs per group. */
  readonly maxPendingMembers: number;
  /**
   * Memory limit for the members of all groups, in bytes. Above the limit, a new member is accepted only if
   * its memory use is at most a fair share, which is the limit divided by the number of members. See
   * member-memory.ts.
   */
  readonly maxMembersBytes: number;
  /**
   * Memory limit for the groups and committed offsets of all `__consumer_offsets` partitions that this broker
   * leads, in bytes. Above the limit, new groups and offsets are rejected.
   */
  readonly maxStoredBytes: number;
  /** Maximum number of pending requests per partition of `__consumer_offsets`. */
  readonly maxPendingRequests: number;
  /**
   * If the records that result from an expired timer cannot be written, the coordinator waits this long
   * before it handles the timer again.
   */
  readonly retryDelayMs: number;
  /**
   * How long requests wait for a partition of `__consumer_offsets` to load before they fail with
   * COORDINATOR_LOAD_IN_PROGRESS.
   */
  readonly loadWaitMs: number;
}

export const DEFAULT_GROUP_COORDINATOR_CONFIG: GroupCoordinatorConfig = {
  consumer: DEFAULT_CONSUMER_COORDINATOR_CONFIG,
  share: DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG,
  streams: DEFAULT_STREAMS_COORDINATOR_CONFIG,
  minSessionTimeoutMs: 6_000,
  maxSessionTimeoutMs: 1_800_000,
  initialRebalanceDelayMs: 3_000,
  maxGroupSize: 2_147_483_647,
  offsetMetadataMaxBytes: 4_096,
  offsetsRetentionMs: 10_080 * 60_000,
  offsetsRetentionCheckIntervalMs: 600_000,
  newMemberJoinTimeoutMs: 300_000,
  maxGroupsPerPartition: 100_000,
  maxMemberMetadataBytes: 1_048_576,
  maxPendingMembers: 10_000,
  maxMembersBytes: 64 * 1024 * 1024,
  maxStoredBytes: 512 * 1024 * 1024,
  maxPendingRequests: 100_000,
  retryDelayMs: 1_000,
  loadWaitMs: 1_000,
};

/**
 * Derives the group coordinator's config from the broker config.
 *
 * @param memory this broker's memory budget
 * @param consumers per-group config of consumer groups
 * @param streams per-group config of streams groups
 */
export function createGroupCoordinatorConfig(
  config: BrokerConfig,
  memory: MemoryBudget,
  consumers: GroupConfigs<typeof CONSUMER_GROUP_CONFIGS>,
  streams: GroupConfigs<typeof STREAMS_GROUP_CONFIGS>,
): GroupCoordinatorConfig {
  const assignors = config.consumer.assignors.filter((name): name is AssignorName => name in ASSIGNORS);
  return {
    ...DEFAULT_GROUP_COORDINATOR_CONFIG,
    consumer: {
      ...config.consumer,
      // Unknown assignor names are ignored. They are assumed to be Java classes, which Moldau cannot load. If
      // no known name remains, the default assignors apply.
      assignors: assignors.length === 0 ? DEFAULT_GROUP_COORDINATOR_CONFIG.consumer.assignors : assignors,
      forGroup: (groupId) => consumers.get(groupId),
    },
    streams: { ...config.streams, forGroup: (groupId) => streams.get(groupId) },
    minSessionTimeoutMs: config.groupMinSessionTimeoutMs,
    maxSessionTimeoutMs: config.groupMaxSessionTimeoutMs,
    initialRebalanceDelayMs: config.groupInitialRebalanceDelayMs,
    maxGroupSize: config.groupMaxSize,
    offsetMetadataMaxBytes: config.offsetMetadataMaxBytes,
    offsetsRetentionMs: config.offsetsRetentionMs,
    keepsIdleOffsets: !config.originals.has('offsets.retention.minutes'),
    offsetsRetentionCheckIntervalMs: config.offsetsRetentionCheckIntervalMs,
    maxMembersBytes: memory.groups,
    maxStoredBytes: coordinatorStateLimits().offsets,
  };
}

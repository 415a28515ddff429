// The group coordinator's config and limits.

import { DEFAULT_CONSUMER_COORDINATOR_CONFIG, type ConsumerCoordinatorConfig } from './consumer/consumer-settings.ts';
import { DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG, type ShareGroupCoordinatorConfig } from './share/share-groups.ts';
import { DEFAULT_STREAMS_COORDINATOR_CONFIG, type StreamsCoordinatorConfig } from './streams/streams-groups.ts';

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
  /** `group.max.size`: maximum number of members per group. */
  readonly maxGroupSize: number;
  /** `offset.metadata.max.bytes`: maximum length of offset metadata, in UTF-16 code units as in Kafka. */
  readonly offsetMetadataMaxBytes: number;
  /** `offsets.retention.minutes`, in milliseconds. */
  readonly offsetsRetentionMs: number;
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
   * Memory limit for the members of all groups. Above it, only members within their fair share are accepted.
   */
  readonly maxMembersBytes: number;
  /** Memory limit for the groups and committed offsets of all partitions. Above it, new ones are rejected. */
  readonly maxStoredBytes: number;
  /** Maximum number of pending requests per partition. */
  readonly maxPendingRequests: number;
  /** Delay before retrying a deadline whose records could not be written. */
  readonly retryDelayMs: number;
  /** How long requests wait for a partition to load before they fail with COORDINATOR_LOAD_IN_PROGRESS. */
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

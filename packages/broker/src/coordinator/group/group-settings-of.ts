import { coordinatorStateLimits, type MemoryBudget } from '../../fairness/memory-plan.ts';
import type { BrokerConfig } from '../../settings/broker-settings.ts';
import type { ConsumerGroupConfig } from '../../settings/consumer-group-config.ts';
import type { GroupConfigs } from '../../settings/group-configs.ts';
import type { StreamsGroupConfig } from '../../settings/streams-group-config.ts';
import { ASSIGNORS, type AssignorName } from './consumer/assignor.ts';
import { DEFAULT_GROUP_COORDINATOR_CONFIG, type GroupCoordinatorConfig } from './group-settings.ts';

/**
 * Derives the group coordinator's config from the broker config.
 * @param memory this broker's memory budget
 * @param consumers per-group config of consumer groups
 * @param streams per-group config of streams groups
 */
export function createGroupCoordinatorConfig(
  config: BrokerConfig,
  memory: MemoryBudget,
  consumers: GroupConfigs<ConsumerGroupConfig>,
  streams: GroupConfigs<StreamsGroupConfig>,
): GroupCoordinatorConfig {
  const assignors = config.consumer.assignors.filter((name): name is AssignorName => name in ASSIGNORS);
  return {
    ...DEFAULT_GROUP_COORDINATOR_CONFIG,
    consumer: {
      ...config.consumer,
      // Unknown assignor names refer to Java classes and are ignored.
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
    offsetsRetentionCheckIntervalMs: config.offsetsRetentionCheckIntervalMs,
    maxGroupsPerPartition: config.groupMaxGroupsPerPartition,
    maxMemberMetadataBytes: config.groupMaxMemberMetadataBytes,
    maxMembersBytes: memory.groups,
    maxStoredBytes: coordinatorStateLimits().offsets,
    maxPendingMembers: config.groupMaxPendingMembers,
    maxPendingRequests: config.groupMaxPendingRequests,
  };
}

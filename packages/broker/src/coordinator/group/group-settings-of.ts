import { storedStateBytes, type MemoryPlan } from '../../fairness/memory-plan.ts';
import type { BrokerSettings } from '../../settings/broker-settings.ts';
import type { ConsumerGroupConfig } from '../../settings/consumer-group-config.ts';
import type { GroupConfigs } from '../../settings/group-configs.ts';
import type { StreamsGroupConfig } from '../../settings/streams-group-config.ts';
import { ASSIGNORS, type AssignorName } from './consumer/assignor.ts';
import { DEFAULT_GROUP_SETTINGS, type GroupSettings } from './group-settings.ts';

/**
 * Derives the group coordinator's config from the broker config.
 * @param memory this broker's memory budget
 * @param consumers per-group config of consumer groups
 * @param streams per-group config of streams groups
 */
export function groupSettingsOf(
  settings: BrokerSettings,
  memory: MemoryPlan,
  consumers: GroupConfigs<ConsumerGroupConfig>,
  streams: GroupConfigs<StreamsGroupConfig>,
): GroupSettings {
  const assignors = settings.consumer.assignors.filter((name): name is AssignorName => name in ASSIGNORS);
  return {
    ...DEFAULT_GROUP_SETTINGS,
    consumer: {
      ...settings.consumer,
      // Unknown assignor names refer to Java classes and are ignored.
      assignors: assignors.length === 0 ? DEFAULT_GROUP_SETTINGS.consumer.assignors : assignors,
      of: (groupId) => consumers.of(groupId),
    },
    streams: { ...settings.streams, of: (groupId) => streams.of(groupId) },
    minSessionTimeoutMs: settings.groupMinSessionTimeoutMs,
    maxSessionTimeoutMs: settings.groupMaxSessionTimeoutMs,
    initialRebalanceDelayMs: settings.groupInitialRebalanceDelayMs,
    maxGroupSize: settings.groupMaxSize,
    offsetMetadataMaxBytes: settings.offsetMetadataMaxBytes,
    offsetsRetentionMs: settings.offsetsRetentionMs,
    offsetsRetentionCheckIntervalMs: settings.offsetsRetentionCheckIntervalMs,
    maxGroupsPerPartition: settings.groupMaxGroupsPerPartition,
    maxMemberMetadataBytes: settings.groupMaxMemberMetadataBytes,
    maxMembersBytes: memory.groups,
    maxStoredBytes: storedStateBytes().offsets,
    maxPendingMembers: settings.groupMaxPendingMembers,
    maxPendingRequests: settings.groupMaxPendingRequests,
  };
}

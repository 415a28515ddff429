import type { ConsumerGroupConfig, ConsumerBrokerConfig } from '../../../settings/consumer-group-config.ts';
import type { AssignorName } from './assignor.ts';

/** The coordinator's config for consumer groups. */
export interface ConsumerCoordinatorConfig extends ConsumerBrokerConfig {
  readonly assignors: readonly AssignorName[];
  /** Returns a group's current config, including its `GROUP` config overrides. */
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

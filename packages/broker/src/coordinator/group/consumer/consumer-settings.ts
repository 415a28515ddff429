import type { ConsumerGroupConfig, ConsumerGroupsSettings } from '../../../settings/consumer-group-config.ts';
import type { AssignorName } from './assignor.ts';

/** The coordinator's config for consumer groups. */
export interface ConsumerGroupSettings extends ConsumerGroupsSettings {
  readonly assignors: readonly AssignorName[];
  /** Returns a group's current config, including its `GROUP` config overrides. */
  of(groupId: string): ConsumerGroupConfig;
}

const DEFAULTS_OF_GROUP: ConsumerGroupConfig = {
  sessionTimeoutMs: 45_000,
  heartbeatIntervalMs: 5_000,
  assignmentIntervalMs: 1_000,
};

export const DEFAULT_CONSUMER_SETTINGS: ConsumerGroupSettings = {
  maxSize: 2_147_483_647,
  assignors: ['uniform', 'range'],
  migrationPolicy: 'bidirectional',
  patternRefreshIntervalMs: 600_000,
  of: () => DEFAULTS_OF_GROUP,
};

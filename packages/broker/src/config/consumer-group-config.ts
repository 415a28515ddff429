// The configs of consumer groups that use the consumer protocol (KIP-848): per-group values and broker-wide
// values.
import type { GroupConfigLookup } from './group-config.ts';
import type { ConfigValues } from './config-lookup.ts';

export interface ConsumerGroupConfig {
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly assignmentIntervalMs: number;
}

export const consumerGroupConfig = (value: GroupConfigLookup): ConsumerGroupConfig => ({
  sessionTimeoutMs: value('consumer.session.timeout.ms') as number,
  heartbeatIntervalMs: value('consumer.heartbeat.interval.ms') as number,
  assignmentIntervalMs: value('consumer.assignment.interval.ms') as number,
});

export interface ConsumerBrokerConfig {
  /** `group.consumer.max.size`: the maximum number of members per group. */
  readonly maxSize: number;
  /** `group.consumer.assignors`. The first is the default. */
  readonly assignors: readonly string[];
  /** `group.consumer.migration.policy`, in lower case. */
  readonly migrationPolicy: string;
  /** `group.consumer.regex.refresh.interval.ms` */
  readonly patternRefreshIntervalMs: number;
}

export const consumerBrokerConfig = (values: ConfigValues): ConsumerBrokerConfig => ({
  maxSize: values.number('group.consumer.max.size'),
  assignors: values.list('group.consumer.assignors'),
  migrationPolicy: (values.text('group.consumer.migration.policy') ?? '').toLowerCase(),
  patternRefreshIntervalMs: values.number('group.consumer.regex.refresh.interval.ms'),
});

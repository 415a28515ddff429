// The typed configs of streams groups (KIP-1071): broker-wide values, and per-group values that fall back to
// the broker's `group.streams.*` configs.
import type { GroupConfigLookup } from './group-config.ts';
import type { ConfigValues } from './config-lookup.ts';

/** The only task assignor. Kafka's custom assignors are Java classes. */
export const STICKY_ASSIGNOR = 'sticky';
const STICKY_ASSIGNOR_CLASS = 'org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor';
/** The only topology description plugin that Kafka ships (KIP-1331). */
export const IN_MEMORY_DESCRIPTION_PLUGIN =
  'org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin';

export interface StreamsBrokerConfig {
  /** Maximum number of members of one group. */
  readonly maxSize: number;
  /** Whether coordinators request and store topology descriptions. */
  readonly storesDescriptions: boolean;
}

export function streamsBrokerConfig(values: ConfigValues): StreamsBrokerConfig {
  const assignors = values.list('group.streams.assignors');
  values.require(
    assignors.length > 0 &&
      assignors.every((name) => name === STICKY_ASSIGNOR || name === STICKY_ASSIGNOR_CLASS),
    `group.streams.assignors is "${assignors.join(',')}", but Moldau cannot load Java classes. Set it to ${STICKY_ASSIGNOR}.`,
  );
  const plugin = values.text('group.streams.topology.description.plugin.class') ?? '';
  values.require(
    plugin === '' || plugin === IN_MEMORY_DESCRIPTION_PLUGIN,
    `group.streams.topology.description.plugin.class is "${plugin}", but Moldau cannot load Java classes. Remove it, or set it to ${IN_MEMORY_DESCRIPTION_PLUGIN}.`,
  );
  values.require(
    values.number('group.streams.task.offset.interval.ms') >=
      values.number('group.streams.min.task.offset.interval.ms'),
    'group.streams.task.offset.interval.ms must be greater than or equal to group.streams.min.task.offset.interval.ms',
  );
  return { maxSize: values.number('group.streams.max.size'), storesDescriptions: plugin !== '' };
}

export interface StreamsGroupConfig {
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly assignmentIntervalMs: number;
  readonly initialRebalanceDelayMs: number;
  /** Number of standby replicas of each stateful task. */
  readonly standbyReplicas: number;
  /** Client tags that every member should set. */
  readonly rackAwareTags: readonly string[];
  /** How often members report their task offsets. */
  readonly taskOffsetIntervalMs: number;
  /** Changelog lag, in records, up to which a member considers a task caught up. */
  readonly acceptableRecoveryLag: number;
}

export const streamsGroupConfig = (value: GroupConfigLookup): StreamsGroupConfig => ({
  sessionTimeoutMs: value('streams.session.timeout.ms') as number,
  heartbeatIntervalMs: value('streams.heartbeat.interval.ms') as number,
  assignmentIntervalMs: value('streams.assignment.interval.ms') as number,
  initialRebalanceDelayMs: value('streams.initial.rebalance.delay.ms') as number,
  standbyReplicas: value('streams.num.standby.replicas') as number,
  rackAwareTags: value('streams.rack.aware.assignment.tags') as readonly string[],
  taskOffsetIntervalMs: value('streams.task.offset.interval.ms') as number,
  acceptableRecoveryLag: value('streams.acceptable.recovery.lag') as number,
});

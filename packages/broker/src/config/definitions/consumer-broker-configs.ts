// Kafka's broker configs for groups that use the consumer protocol (KIP-848). Some are the defaults or bounds
// of group configs.
import type { ConfigDefinition } from '../config-definition.ts';

export const CONSUMER_BROKER_CONFIGS: readonly ConfigDefinition[] = [
  {
    name: 'group.consumer.assignment.interval.ms',
    type: 'INT',
    default: '1000',
    valid: '[0,...]',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The minimum time between two assignment computations for a consumer group, in ms (KIP-848).',
  },
  {
    name: 'group.coordinator.rebalance.protocols',
    type: 'LIST',
    default: 'classic,consumer,streams',
    valid: '[consumer, classic, share, streams]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The enabled group protocols. classic is required. share has no effect, because the share.version feature controls share groups.',
  },
  {
    name: 'group.consumer.assignors',
    type: 'LIST',
    default: 'uniform,range',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The server-side assignors of consumer groups (KIP-848): uniform, range. The first is the default.',
  },
  {
    name: 'group.consumer.heartbeat.interval.ms',
    type: 'INT',
    default: '5000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The heartbeat interval of consumer group members, in ms (KIP-848).',
  },
  {
    name: 'group.consumer.max.assignment.interval.ms',
    type: 'INT',
    default: '15000',
    valid: '[0,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum value of the group config consumer.assignment.interval.ms.',
  },
  {
    name: 'group.consumer.max.heartbeat.interval.ms',
    type: 'INT',
    default: '15000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum value of the group config consumer.heartbeat.interval.ms.',
  },
  {
    name: 'group.consumer.max.session.timeout.ms',
    type: 'INT',
    default: '60000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum value of the group config consumer.session.timeout.ms.',
  },
  {
    name: 'group.consumer.max.size',
    type: 'INT',
    default: '2147483647',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum number of members of a consumer group (KIP-848).',
  },
  {
    name: 'group.consumer.migration.policy',
    type: 'STRING',
    default: 'bidirectional',
    valid: '(case insensitive) [DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Whether a non-empty group may convert from the classic to the consumer protocol (upgrade), in ' +
      'the other direction (downgrade), in both (bidirectional), or not at all (disabled).',
  },
  {
    name: 'group.consumer.min.assignment.interval.ms',
    type: 'INT',
    default: '0',
    valid: '[0,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The minimum value of the group config consumer.assignment.interval.ms.',
  },
  {
    name: 'group.consumer.min.heartbeat.interval.ms',
    type: 'INT',
    default: '5000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The minimum value of the group config consumer.heartbeat.interval.ms.',
  },
  {
    name: 'group.consumer.min.session.timeout.ms',
    type: 'INT',
    default: '45000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The minimum value of the group config consumer.session.timeout.ms.',
  },
  {
    name: 'group.consumer.regex.refresh.interval.ms',
    type: 'INT',
    default: '600000',
    valid: '[10000,...]',
    supported: true,
    dynamic: 'read-only',
    internal: true,
    documentation:
      'How often the regular expression subscriptions of consumer groups are resolved again to apply ' +
      'ACL changes, in ms.',
  },
  {
    name: 'group.consumer.session.timeout.ms',
    type: 'INT',
    default: '45000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The time after which a member that sends no heartbeat is removed from a consumer group, in ms (KIP-848).',
  },
];

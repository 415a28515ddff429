// Kafka's broker configs for streams groups (KIP-1071). Most are the defaults or bounds of group configs.
import type { ConfigDefinition } from '../config-definition.ts';
import { IN_MEMORY_DESCRIPTION_PLUGIN, STICKY_ASSIGNOR } from '../streams-group-config.ts';

const row = (
  name: string,
  defaultValue: number,
  valid: string,
  documentation: string,
  dynamic: ConfigDefinition['dynamic'] = 'read-only',
): ConfigDefinition => ({
  name: `group.streams.${name}`,
  type: 'INT',
  default: String(defaultValue),
  valid,
  supported: true,
  dynamic,
  documentation,
});

const upperBoundDoc = (name: string): string => `The maximum value of the group config streams.${name}.`;
const lowerBoundDoc = (name: string): string => `The minimum value of the group config streams.${name}.`;

export const STREAMS_BROKER_CONFIGS: readonly ConfigDefinition[] = [
  {
    ...row(
      'acceptable.recovery.lag',
      10_000,
      '[0,...]',
      'Changelog lag, in records, up to which a member considers a task caught up. Sent to members.',
    ),
    type: 'LONG',
    internal: true,
  },
  {
    name: 'group.streams.assignors',
    type: 'LIST',
    default: STICKY_ASSIGNOR,
    supported: true,
    dynamic: 'read-only',
    documentation: 'Task assignors of streams groups. Only sticky is supported.',
  },
  {
    name: 'group.streams.rack.aware.assignment.tags',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Client tags that every member should set. A member that lacks one gets the status MISSING_CLIENT_TAGS. As in Kafka 4.4, the sticky assignor does not use the tags.',
  },
  {
    name: 'group.streams.topology.description.plugin.class',
    type: 'CLASS',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation: `Set it to ${IN_MEMORY_DESCRIPTION_PLUGIN} to collect topology descriptions (KIP-1331). Other classes are rejected.`,
  },
  { ...row('max.warmup.replicas', 20, '[0,...]', upperBoundDoc('num.warmup.replicas')), internal: true },
  {
    ...row('min.task.offset.interval.ms', 15_000, '[1,...]', lowerBoundDoc('task.offset.interval.ms')),
    internal: true,
  },
  {
    ...row(
      'task.offset.interval.ms',
      60_000,
      '[1,...]',
      'How often streams group members report their task offsets, in ms.',
    ),
    internal: true,
  },
  row(
    'assignment.interval.ms',
    1000,
    '[0,...]',
    'The minimum time between two assignment computations for a streams group, in ms.',
    'cluster-wide',
  ),
  row(
    'heartbeat.interval.ms',
    5000,
    '[1,...]',
    'The heartbeat interval of streams group members, in ms (KIP-1071).',
  ),
  row(
    'initial.rebalance.delay.ms',
    3000,
    '[0,...]',
    'How long the coordinator waits for more members to join an empty streams group before it ' +
      'assigns tasks, in ms.',
  ),
  row('max.assignment.interval.ms', 15_000, '[0,...]', upperBoundDoc('assignment.interval.ms')),
  row('max.heartbeat.interval.ms', 15_000, '[1,...]', upperBoundDoc('heartbeat.interval.ms')),
  row('max.session.timeout.ms', 60_000, '[1,...]', upperBoundDoc('session.timeout.ms')),
  row('max.size', 2_147_483_647, '[1,...]', 'The maximum number of members of a streams group.'),
  row('max.standby.replicas', 2, '[0,...]', upperBoundDoc('num.standby.replicas')),
  row('min.assignment.interval.ms', 0, '[0,...]', lowerBoundDoc('assignment.interval.ms')),
  row('min.heartbeat.interval.ms', 5000, '[1,...]', lowerBoundDoc('heartbeat.interval.ms')),
  row('min.session.timeout.ms', 45_000, '[1,...]', lowerBoundDoc('session.timeout.ms')),
  row(
    'num.standby.replicas',
    0,
    '[0,...]',
    'The number of standby replicas of each stateful task of a streams group.',
  ),
  row(
    'session.timeout.ms',
    45_000,
    '[1,...]',
    'The time after which a member that sends no heartbeat is removed from a streams group, in ms.',
  ),
];

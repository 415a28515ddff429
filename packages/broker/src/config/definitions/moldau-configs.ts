// Broker configs that Kafka does not have. Each limit has a name and a default here, so that an operator who
// reaches it can raise it. To add one, add a row here and a field in broker-config.ts.
import type { ConfigDefinition } from '../config-definition.ts';

export const MOLDAU_CONFIGS: readonly ConfigDefinition[] = [
  moldauConfig(
    'moldau.max.array.length',
    'INT',
    '500000',
    '[1,...]',
    'The maximum total number of array elements in one request. The broker closes a connection ' +
      'that exceeds it.',
  ),
  moldauConfig(
    'moldau.max.described.config.bytes',
    'INT',
    '33554432',
    '[1,...]',
    'The maximum size of the configs in one DescribeConfigs response, in bytes. Resources that do ' +
      'not fit get POLICY_VIOLATION.',
  ),
  moldauConfig(
    'moldau.memory.max.bytes',
    'LONG',
    '-1',
    '[-1,...]',
    'The maximum memory that the process uses on behalf of clients, in bytes. -1 means a quarter ' +
      "of the machine's or container's memory or half of the heap, whichever is less, within 64 to " +
      '512 MB.',
  ),
  moldauConfig(
    'moldau.max.connections.per.user',
    'INT',
    '2147483647',
    '[1,...]',
    'The maximum number of connections to one broker per principal that has authenticated with ' +
      'SASL or a client certificate. Further connections are closed.',
  ),
  {
    ...moldauConfig(
      'moldau.cluster.deletion.grace.ms',
      'LONG',
      '86400000',
      '[0,...,315360000000]',
      'Cluster mode: how long an unreferenced object stays in the bucket. A PostgreSQL backup that is younger than this is a complete backup. The lowest value of any broker takes effect.',
    ),
    dynamic: 'cluster-wide',
  },
  moldauConfig(
    'moldau.cluster.gc.interval.ms',
    'INT',
    '60000',
    '[100,...,86400000]',
    'Cluster mode: the average time between two garbage collection runs of one broker.',
  ),
  moldauConfig(
    'moldau.max.waiting.fetches',
    'INT',
    '100000',
    '[1,...]',
    'The maximum number of Fetch requests that wait for records on one broker. Further requests ' +
      'get an immediate response.',
  ),
  moldauConfig(
    'moldau.max.partitions',
    'INT',
    '200000',
    '[1,...]',
    'The maximum total number of partitions. CreateTopics and CreatePartitions requests that ' +
      'exceed it get POLICY_VIOLATION.',
  ),
  moldauConfig(
    'moldau.max.partitions.per.request',
    'INT',
    '10000',
    '[1,...]',
    'The maximum number of partitions that one CreateTopics or CreatePartitions request may add.',
  ),
  moldauConfig(
    'moldau.transaction.max.ids.per.partition',
    'INT',
    '1000000',
    '[1,...]',
    'The maximum number of transactional ids per partition of __transaction_state. Further ids are rejected.',
  ),
  moldauConfig(
    'moldau.transaction.max.pending.requests',
    'INT',
    '100000',
    '[1,...]',
    'The maximum number of pending transaction requests per partition of __transaction_state.',
  ),
  moldauConfig(
    'moldau.group.max.groups.per.partition',
    'INT',
    '100000',
    '[1,...]',
    'The maximum number of groups per partition of __consumer_offsets. Further groups are rejected.',
  ),
  moldauConfig(
    'moldau.group.max.member.metadata.bytes',
    'INT',
    '1048576',
    '[1024,...]',
    'The maximum total size of the protocol names and metadata with which one member joins a group, in bytes.',
  ),
  moldauConfig(
    'moldau.group.max.pending.members',
    'INT',
    '10000',
    '[1,...]',
    'The maximum number of member ids per group that have been issued to clients that have not ' +
      'joined with them yet.',
  ),
  moldauConfig(
    'moldau.group.max.pending.requests',
    'INT',
    '100000',
    '[1,...]',
    'The maximum number of pending group requests per partition of __consumer_offsets.',
  ),
  moldauConfig(
    'moldau.metadata.snapshot.after.bytes',
    'INT',
    '1048576',
    '[65536,...]',
    'The size of the metadata changes after which a new metadata snapshot is written, in bytes. ' +
      'The changes must also be at least as large as the snapshot.',
  ),
  moldauConfig(
    'moldau.clock.jump.threshold.ms',
    'LONG',
    '3600000',
    '[1000,...]',
    'A forward step of the clock that is larger than this delays time-based deletion. On a single node, downtime counts as a step.',
  ),
  moldauConfig(
    'moldau.clock.jump.delay.ms',
    'LONG',
    '86400000',
    '[0,...]',
    'Running time for which retention, compaction and expiry ignore a forward jump of the clock. 0 trusts the clock immediately.',
  ),
  moldauConfig(
    'moldau.replica.replace.delay.ms',
    'LONG',
    '300000',
    '[0,...]',
    'How long a broker may be absent before running brokers replace it in replica lists. No data is moved.',
  ),
];

function moldauConfig(
  name: string,
  type: 'INT' | 'LONG' | 'BOOLEAN' | 'STRING',
  defaultText: string,
  valid: string,
  documentation: string,
): ConfigDefinition {
  return { name, type, default: defaultText, valid, supported: true, dynamic: 'read-only', documentation };
}

// Broker configs that Kafka does not have. Each limit has a name and a default here, so that an operator who
// reaches it can raise it. To add one, add a row here and a field in broker-settings.ts.
import type { SettingDefinition } from '../setting.ts';

export const MOLDAU_SETTINGS: readonly SettingDefinition[] = [
  own(
    'moldau.max.array.length',
    'INT',
    '500000',
    '[1,...]',
    'Elements of all arrays of one request together; a request with more ends its connection.',
  ),
  own(
    'moldau.max.described.config.bytes',
    'INT',
    '33554432',
    '[1,...]',
    'Bytes of settings in one answer of DescribeConfigs; what no longer fits gets POLICY_VIOLATION.',
  ),
  own(
    'moldau.memory.max.bytes',
    'LONG',
    '-1',
    '[-1,...]',
    'Memory that clients may take in the process, for all that it keeps for them. -1: a quarter of the memory of the machine or container, or half of the heap, whichever is less; 64 to 512 MB.',
  ),
  own(
    'moldau.max.connections.per.user',
    'INT',
    '2147483647',
    '[1,...]',
    'Connections to one broker of a user who has logged in, or shown a certificate; more are closed.',
  ),
  {
    ...own(
      'moldau.cluster.deletion.grace.ms',
      'LONG',
      '86400000',
      '[0,...,315360000000]',
      'Cluster mode: how long an unreferenced object stays in the bucket. A PostgreSQL backup that is younger than this is a complete backup. The lowest value of any broker takes effect.',
    ),
    dynamic: 'cluster-wide',
  },
  own(
    'moldau.cluster.gc.interval.ms',
    'INT',
    '60000',
    '[100,...,86400000]',
    'Cluster mode: the average time between two garbage collection runs of one broker.',
  ),
  own(
    'moldau.max.waiting.fetches',
    'INT',
    '100000',
    '[1,...]',
    'Fetch requests of one broker that wait for records; more are answered at once.',
  ),
  own(
    'moldau.max.partitions',
    'INT',
    '200000',
    '[1,...]',
    'Partitions of all topics together; CreateTopics and CreatePartitions beyond it get POLICY_VIOLATION.',
  ),
  own(
    'moldau.max.partitions.per.request',
    'INT',
    '10000',
    '[1,...]',
    'Partitions that one CreateTopics or CreatePartitions request may add.',
  ),
  own(
    'moldau.transaction.max.ids.per.partition',
    'INT',
    '1000000',
    '[1,...]',
    'Transactional ids of one partition of __transaction_state; beyond it, new ones are refused.',
  ),
  own(
    'moldau.transaction.max.pending.requests',
    'INT',
    '100000',
    '[1,...]',
    'Requests about transactions that may wait for an answer at once in one partition of __transaction_state.',
  ),
  own(
    'moldau.group.max.groups.per.partition',
    'INT',
    '100000',
    '[1,...]',
    'Groups of one partition of __consumer_offsets; beyond it, new ones are refused.',
  ),
  own(
    'moldau.group.max.member.metadata.bytes',
    'INT',
    '1048576',
    '[1024,...]',
    'Bytes of all protocols, names and metadata, that one member joins with.',
  ),
  own(
    'moldau.group.max.pending.members',
    'INT',
    '10000',
    '[1,...]',
    'Member ids of one group given out to clients that have not joined with them yet.',
  ),
  own(
    'moldau.group.max.pending.requests',
    'INT',
    '100000',
    '[1,...]',
    'Group requests that wait for an answer in one partition of __consumer_offsets.',
  ),
  own(
    'moldau.metadata.snapshot.after.bytes',
    'INT',
    '1048576',
    '[65536,...]',
    'Bytes of metadata changes after which a new snapshot of the metadata is written, if it is not larger than that.',
  ),
  own(
    'moldau.clock.jump.threshold.ms',
    'LONG',
    '3600000',
    '[1000,...]',
    'A forward step of the clock that is larger than this delays time-based deletion. On a single node, downtime counts as a step.',
  ),
  own(
    'moldau.clock.jump.delay.ms',
    'LONG',
    '86400000',
    '[0,...]',
    'Running time for which retention, compaction and expiry ignore a forward jump of the clock. 0 trusts the clock immediately.',
  ),
  own(
    'moldau.replica.replace.delay.ms',
    'LONG',
    '300000',
    '[0,...]',
    'How long a broker may be absent before running brokers replace it in replica lists. No data is moved.',
  ),
];

function own(
  name: string,
  type: 'INT' | 'LONG' | 'BOOLEAN' | 'STRING',
  defaultText: string,
  valid: string,
  documentation: string,
): SettingDefinition {
  return { name, type, default: defaultText, valid, honoured: true, dynamic: 'read-only', documentation };
}

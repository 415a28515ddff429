// Steps for moving partitions between brokers and log dirs. Both servers have one broker and one log dir, so
// only no-op moves and rejections can be compared.
import type { Step } from '../step.ts';
import { list, topic } from './requests.ts';

type Replicas = readonly number[] | null;

/** Broker ID 0 is a placeholder for the server's only broker. */
const reassign = (
  name: string,
  partitions: readonly (readonly [index: number, replicas: Replicas])[],
  options: {
    readonly topic?: string;
    readonly fields?: Record<string, unknown>;
    readonly version?: number;
  } = {},
): Step => ({
  name: `reassign: ${name}`,
  api: 'AlterPartitionReassignments',
  propagates: true,
  version: options.version,
  fields: (m) => ({
    timeoutMs: 5000,
    ...options.fields,
    topics: [
      {
        name: options.topic ?? topic(m),
        partitions: partitions.map(([partitionIndex, replicas]) => ({
          partitionIndex,
          replicas: replicas?.map((id) => (id === 0 ? m.brokerId : id)) ?? null,
        })),
      },
    ],
  }),
});

const moveLogs = (
  name: string,
  dirs: (currentDir: string) => readonly string[],
  partitions: readonly number[],
  version?: number,
): Step => ({
  name: `log dirs: ${name}`,
  api: 'AlterReplicaLogDirs',
  version,
  fields: (m) => ({
    dirs: dirs(m.logDir).map((path) => ({
      path,
      topics: [
        { name: topic(m), partitions },
        { name: 'no-such', partitions: [0] },
      ],
    })),
  }),
});

export const reassignments: Step[] = [
  reassign('to the current broker', [[0, [0]]]),
  reassign('to the current broker, first version', [[0, [0]]], { version: 0 }),
  reassign('cancel without a reassignment', [[0, null]]),
  reassign('to no replicas', [[0, []]]),
  reassign('to an unknown broker', [[0, [99]]]),
  reassign('to a negative broker', [[0, [-1]]]),
  reassign('to one broker twice', [[0, [0, 0]]]),
  reassign('unknown partition', [[44, [0]]]),
  reassign('negative partition', [[-1, [0]]]),
  reassign('unknown topic', [[0, [0]]], { topic: 'no-such' }),
  reassign('cancel of an unknown topic', [[0, null]], { topic: 'no-such' }),
  reassign('more replicas, not allowed', [[0, [0, 99]]], { fields: { allowReplicationFactorChange: false } }),
  reassign('same replication factor, changes not allowed', [[0, [0]]], {
    fields: { allowReplicationFactorChange: false },
  }),
  reassign('several', [
    [0, [0]],
    [1, null],
    [2, [99]],
    [45, [0]],
  ]),
  {
    name: 'reassignments: unknown topic and partition',
    api: 'ListPartitionReassignments',
    fields: (m) => ({
      timeoutMs: 1000,
      topics: [
        { name: 'no-such', partitionIndexes: [0] },
        { name: topic(m), partitionIndexes: [0, 44] },
      ],
    }),
  },
  {
    name: 'log dirs: of the topic',
    api: 'DescribeLogDirs',
    fields: (m) => ({ topics: [{ topic: topic(m), partitions: [0, 1, 44] }] }),
    save: (response, m) => (m.logDir = list(response['results'])[0]!['logDir'] as string),
  },
  {
    name: 'log dirs: of the topic, first version',
    api: 'DescribeLogDirs',
    version: 1,
    fields: (m) => ({ topics: [{ topic: topic(m), partitions: [0] }] }),
  },
  { name: 'log dirs: of no topic', api: 'DescribeLogDirs', fields: () => ({ topics: [] }) },
  moveLogs('to the current directory', (currentDir) => [currentDir], [0, 1, 44, -1]),
  moveLogs('to the current directory, first version', (currentDir) => [currentDir], [0, 0], 1),
  moveLogs('with a trailing slash', (currentDir) => [`${currentDir}/`], [0]),
  moveLogs('elsewhere', () => ['/no/such/directory'], [0, 44]),
  moveLogs('to a relative path', () => ['data'], [0]),
  moveLogs('nowhere', () => [], []),
];

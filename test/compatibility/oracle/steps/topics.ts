// Steps that create and describe topics and add partitions.
import type { RunState, Step } from '../step.ts';
import { compacted, create, list, step, topic, UNKNOWN_TOPIC_ID } from './requests.ts';

/** Broker ID 0 is a placeholder for the server's only broker. */
const brokerIds = (m: RunState, ids: readonly number[]): number[] =>
  ids.map((id) => (id === 0 ? m.brokerId : id));

/** @param replicas the replicas of each of the `partitions` (default: the only broker) */
const assign = (name: string, partitions: number[], replicas = partitions.map(() => [0])): Step =>
  create(name, (m) => ({
    name: `${topic(m)}-${name.replaceAll(' ', '-')}`,
    numPartitions: -1,
    replicationFactor: -1,
    assignments: partitions.map((partitionIndex, i) => ({
      partitionIndex,
      brokerIds: brokerIds(m, replicas[i]!),
    })),
  }));

const metadata = (name: string, getTopic: Step['fields'], fields = {}): Step =>
  step(`metadata: ${name}`, 'Metadata', (m) => ({
    topics: [getTopic(m)],
    allowAutoTopicCreation: false,
    ...fields,
  }));

export const topics: Step[] = [
  {
    name: 'cluster: brokers',
    api: 'DescribeCluster',
    fields: () => ({}),
    save: (response, m) => (m.brokerId = list(response['brokers'])[0]!['brokerId'] as number),
  },
  {
    ...create('three partitions', (m) => ({ name: topic(m), numPartitions: 3 })),
    save: (response, m) => (m.topicId = list(response['topics'])[0]!['topicId'] as Uint8Array),
  },
  create('compacted', (m) => ({
    name: compacted(m),
    configs: [{ name: 'cleanup.policy', value: 'compact' }],
  })),
  create('again', (m) => ({ name: topic(m) })),
  create('name with a slash', () => ({ name: 'a/b' })),
  create('empty name', () => ({ name: '' })),
  create('long name', () => ({ name: 'x'.repeat(250) })),
  create('name of dots', () => ({ name: '..' })),
  create('colliding name', (m) => ({ name: topic(m).concat('.a') })),
  create('colliding name, other', (m) => ({ name: topic(m).concat('_a') })),
  create('no partitions', (m) => ({ name: `${topic(m)}-x`, numPartitions: 0 })),
  create('too many replicas', (m) => ({ name: `${topic(m)}-x`, replicationFactor: 3 })),
  create('no replicas', (m) => ({ name: `${topic(m)}-x`, replicationFactor: 0 })),
  create('unknown config', (m) => ({ name: `${topic(m)}-x`, configs: [{ name: 'no.such', value: '1' }] })),
  create('bad value', (m) => ({ name: `${topic(m)}-x`, configs: [{ name: 'retention.ms', value: 'x' }] })),
  create('null value', (m) => ({ name: `${topic(m)}-x`, configs: [{ name: 'retention.ms', value: null }] })),
  create('assignment and count', (m) => ({
    name: `${topic(m)}-x`,
    numPartitions: 2,
    assignments: [{ partitionIndex: 0, brokerIds: [1] }],
  })),
  create('assignment to an unknown broker', (m) => ({
    name: `${topic(m)}-x`,
    numPartitions: -1,
    replicationFactor: -1,
    assignments: [{ partitionIndex: 0, brokerIds: [99] }],
  })),
  assign('assigned', [0, 1]),
  assign('assigned out of order', [1, 0]),
  assign('assignment with a gap', [0, 2]),
  assign('assignment twice', [0, 0]),
  assign('assignment of no replicas', [0], [[]]),
  assign('assignment to one broker twice', [0], [[0, 0]]),
  assign('assignment below zero', [-1]),
  assign('assignments of different sizes', [0, 1], [[0], [0, 99]]),
  create('assignment and replication factor', (m) => ({
    name: `${topic(m)}-x`,
    numPartitions: -1,
    replicationFactor: 1,
    assignments: [{ partitionIndex: 0, brokerIds: [m.brokerId] }],
  })),
  create('validate only', (m) => ({ name: `${topic(m)}-x` }), true),
  create('validate only, bad', (m) => ({ name: topic(m) }), true),
  {
    name: 'create: twice in one request',
    api: 'CreateTopics',
    fields: (m) => ({
      timeoutMs: 5000,
      topics: [1, 2].map(() => ({
        name: `${topic(m)}-twice`,
        numPartitions: 1,
        replicationFactor: 1,
        assignments: [],
        configs: [],
      })),
    }),
  },
  addPartitions('fewer', 2),
  addPartitions('same', 3),
  addPartitions('negative', -1),
  addPartitions('more', 4),
  {
    name: 'partitions: unknown topic',
    api: 'CreatePartitions',
    fields: () => ({ timeoutMs: 5000, topics: [{ name: 'no-such', count: 4, assignments: null }] }),
  },
  addPartitions('assigned, too few', 6, [[0]]),
  addPartitions('assigned, too many', 5, [[0], [0]]),
  addPartitions('assigned to an unknown broker', 5, [[99]]),
  addPartitions('assigned to one broker twice', 5, [[0, 0]]),
  addPartitions('assigned to none', 5, [[]]),
  addPartitions('assigned', 5, [[0]]),
  {
    name: 'partitions: validate only',
    api: 'CreatePartitions',
    fields: (m) => ({
      timeoutMs: 5000,
      validateOnly: true,
      topics: [{ name: topic(m), count: 9, assignments: null }],
    }),
  },
  {
    name: 'partitions: twice in one request',
    api: 'CreatePartitions',
    fields: (m) => ({
      timeoutMs: 5000,
      topics: [7, 8].map((count) => ({ name: topic(m), count, assignments: null })),
    }),
  },
  metadata('the topic', (m) => ({ name: topic(m) }), { includeTopicAuthorizedOperations: true }),
  metadata('unknown', () => ({ name: 'no-such' })),
  metadata('bad name', () => ({ name: 'a/b' }), { allowAutoTopicCreation: true }),
  metadata('by id', (m) => ({ name: null, topicId: m.topicId })),
  metadata('unknown id', () => ({ name: null, topicId: UNKNOWN_TOPIC_ID })),
  {
    name: 'topic partitions',
    api: 'DescribeTopicPartitions',
    fields: (m) => ({
      topics: [{ name: topic(m) }, { name: 'no-such' }],
      responsePartitionLimit: 2,
      cursor: null,
    }),
  },
];

function addPartitions(name: string, count: number, replicas?: number[][]): Step {
  const fields = (m: RunState) => {
    const assignments = replicas?.map((ids) => ({ brokerIds: brokerIds(m, ids) })) ?? null;
    return { timeoutMs: 5000, topics: [{ name: topic(m), count, assignments }] };
  };
  return step(`partitions: ${name}`, 'CreatePartitions', fields, { propagates: true });
}

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError, Results } from '@moldau/client';
import { uuidToString } from '@moldau/protocol';
import { MemoryCluster, TARGET } from '../../test-support/memory-cluster.ts';
import { describeQueues } from './queues.ts';

const DENIED = new KafkaError('TOPIC_AUTHORIZATION_FAILED', {});
const BACKLOG = [
  { waiting: 3, running: 2, oldestWaitingMs: 30, isExact: true },
  { waiting: 4, running: 1, oldestWaitingMs: 10, isExact: false },
];

/** The group `a` has no offsets that the caller may see, `b` is busy, and `c` has no lag. */
async function describe({ isMoldau = true, hasReport = true } = {}) {
  const cluster = new MemoryCluster();
  const { kafka } = cluster;
  const toResults = <Item>(items: Item[], read: (item: Item) => unknown) =>
    new Results(
      items.map((item) =>
        read(item) instanceof KafkaError
          ? { item, error: read(item) as KafkaError }
          : { item, value: read(item) },
      ),
    );
  const member = { subscribedTopics: [TARGET, '_retries.b'], assignment: [{ topic: '_retries.b' }] };
  const offsets: Record<string, unknown> = {
    a: DENIED,
    b: [
      { topic: 'z', lag: 4 },
      { topic: 'z', lag: 6 },
    ],
    c: [{ topic: 'z', lag: 0 }],
  };
  const deadLetters: Record<string, unknown> = {
    'dlq.a': DENIED,
    'dlq.b': { partitions: [{ partition: 0 }, { partition: 1 }] },
    'dlq.c': new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {}),
  };
  const report = { topicId: uuidToString(cluster.topicId!), dueMs: 0, offset: 0, pending: 8, failed: 0 };
  if (hasReport) cluster.checkpoint = { offset: 0, metadata: JSON.stringify(report) };
  Object.assign(kafka.admin.groups, {
    list: async () => [
      ...['b', 'c', 'a'].map((group) => ({ group, type: 'share' })),
      { group: 'd', type: 'classic' },
    ],
    describe: async (groups: string[]) =>
      toResults(groups, (group) => ({ group, members: group === 'b' ? [member] : [] })),
  });
  const findTopics = kafka.cluster.topics.bind(kafka.cluster);
  // The caller may not read the dead letters, so their offsets count.
  kafka.cluster.topics = (names, options) =>
    [...names].includes('dlq.b') ? Promise.reject(DENIED) : findTopics(names, options);
  Object.assign(kafka.admin.topics, {
    describe: async (topics: string[]) => toResults(topics, (topic) => deadLetters[topic]),
  });
  Object.assign(kafka.admin, {
    configs: {
      describe: async (groups: { name: string }[]) =>
        toResults(groups, ({ name }) =>
          name === 'b' ? new Map([['moldau.share.paused', { value: 'true' }]]) : DENIED,
        ),
    },
    shareGroups: {
      offsets: async (groups: string[]) => toResults(groups, (group) => offsets[group]),
      async backlog(group: string) {
        if (!isMoldau) throw new KafkaError('UNSUPPORTED_BY_BROKER', {});
        return group === 'b' ? BACKLOG : [];
      },
    },
    offsets: {
      list: async (queries: { at: string }[]) =>
        toResults(queries, ({ at }) => ({ offset: at === 'latest' ? 5 : 3 })),
    },
  });
  return await cluster.run(describeQueues(kafka, { signal: cluster.signal, timeout: 1000 }));
}

test('counts the jobs of each share group, and reports null for what the caller may not see', async () => {
  const idle = {
    kind: 'share-group',
    isPaused: null,
    isExact: true,
    hasRetryTopic: false,
    workers: 0,
    running: 0,
    scheduled: 0,
    oldestMs: null,
  };
  const busy = {
    kind: 'share-group',
    isPaused: true,
    isExact: false,
    hasRetryTopic: true,
    workers: 1,
    running: 3,
    scheduled: 8,
    oldestMs: 30,
  };
  assert.deepEqual(await describe(), [
    { group: 'a', topics: [], ...idle, waiting: null, dead: null, deadLetterTopic: 'dlq.a' },
    { group: 'b', topics: [TARGET, 'z'], ...busy, waiting: 7, dead: 4, deadLetterTopic: 'dlq.b' },
    { group: 'c', topics: ['z'], ...idle, waiting: 0, dead: 0, deadLetterTopic: 'dlq.c' },
  ]);
});

test('reports null for what neither the brokers nor a scheduler have reported', async () => {
  const [, busy] = await describe({ isMoldau: false, hasReport: false });
  assert.partialDeepStrictEqual(busy, { waiting: 10, running: null, scheduled: null, oldestMs: null });
});

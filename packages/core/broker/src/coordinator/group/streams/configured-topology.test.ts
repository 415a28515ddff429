// Tests resolving a topology against the existing topics. Messages match Kafka's where Kafka has one.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  newCopartitionGroup,
  newSubtopology,
  newTopicInfo,
  type Subtopology,
} from '@moldau/protocol/messages/records/streams-group-topology';
import type { TopicCatalog } from '../topic-catalog.ts';
import { configureTopology } from './configured-topology.ts';

const subtopology = (subtopologyId: string, fields: Partial<Subtopology>): Subtopology =>
  newSubtopology({ subtopologyId, ...fields });
const topic = (name: string, partitions = 0) => newTopicInfo({ name, partitions });
const copartitioned = (sourceTopics: number[], repartitionSourceTopics: number[]) => [
  newCopartitionGroup({ sourceTopics, repartitionSourceTopics }),
];

/** Describes the tasks per subtopology and the topics to create, or the error. */
function describeResult(subtopologies: Subtopology[], topics: Readonly<Record<string, number>>): string {
  const catalog = {
    version: {},
    topic: (name: string) =>
      topics[name] === undefined ? undefined : { id: name, partitions: topics[name] },
    hash: (name: string) => (topics[name] === undefined ? undefined : BigInt(topics[name])),
  } as unknown as TopicCatalog;
  const configured = configureTopology({ epoch: 0, subtopologies }, catalog);
  if ('error' in configured) return `${configured.error}: ${configured.message}`;
  const { missing, notReadyStatus } = configured;
  if (notReadyStatus !== undefined && missing.length === 0) return notReadyStatus.statusDetail;
  const tasks = [...(configured.subtopologies ?? [])].map(
    ([id, configuredSubtopology]) => `${id}: ${configuredSubtopology.tasks}`,
  );
  return [...tasks, ...missing.map(({ name, partitions }) => `${name}(${partitions})`)].join(' ');
}

test('the task count and changelog partitions follow the largest source topic', () => {
  const counting = subtopology('0', {
    sourceTopics: ['small', 'large'],
    stateChangelogTopics: [topic('counts')],
  });
  assert.equal(describeResult([counting], { small: 2, large: 5 }), '0: 5 counts(5)');
  assert.equal(describeResult([counting], { small: 2, large: 5, counts: 5 }), '0: 5');
  assert.equal(
    describeResult([counting], { small: 2, large: 5, counts: 4 }),
    'Existing topic counts has different number of partitions: expected 5, found 4',
  );
  assert.equal(describeResult([counting], { small: 2 }), 'Source topics large are missing.');
});

test('repartition topics get the partition count of the upstream subtopology, in any declaration order', () => {
  const chain = [
    subtopology('2', { repartitionSourceTopics: [topic('second')] }),
    subtopology('1', { repartitionSourceTopics: [topic('first')], repartitionSinkTopics: ['second'] }),
    subtopology('0', { sourceTopics: ['orders'], repartitionSinkTopics: ['first'] }),
  ];
  assert.equal(describeResult(chain, { orders: 3 }), '0: 3 1: 3 2: 3 second(3) first(3)');
  assert.match(
    describeResult(chain.slice(0, 2), { orders: 3 }),
    /^STREAMS_INVALID_TOPOLOGY: .*loops in the topology/,
  );
  assert.match(
    describeResult(chain.slice(0, 1), {}),
    /^STREAMS_INVALID_TOPOLOGY: .*never used as a sink topic/,
  );
});

test('co-partitioned topics must have equal partition counts, and repartition topics adapt', () => {
  const joining = (fixed: number): Subtopology[] => [
    subtopology('0', { sourceTopics: ['wide'], repartitionSinkTopics: ['regrouped'] }),
    subtopology('1', {
      sourceTopics: ['narrow'],
      repartitionSourceTopics: [topic('regrouped', fixed)],
      copartitionGroups: copartitioned([0], [0]),
    }),
  ];
  assert.equal(describeResult(joining(0), { wide: 9, narrow: 2 }), '0: 9 1: 2 regrouped(2)');
  assert.equal(
    describeResult(joining(3), { wide: 9, narrow: 2 }),
    "Number of partitions [3] of repartition topic [regrouped] doesn't match number of partitions [2] of the source topic.",
  );
  assert.equal(
    describeResult(
      [subtopology('0', { sourceTopics: ['wide', 'narrow'], copartitionGroups: copartitioned([0, 1], []) })],
      {
        wide: 9,
        narrow: 2,
      },
    ),
    'Following topics do not have the same number of partitions: [{narrow=2, wide=9}]',
  );
});

test('resolves a long chain in reverse order in linear time', () => {
  const length = 2000;
  let accesses = 0;
  const chain = Array.from({ length }, (_, at) => ({
    ...subtopology(String(at), { repartitionSourceTopics: [topic(`t${at + 1}`)] }),
    get repartitionSinkTopics() {
      accesses++;
      return [`t${at}`];
    },
  }));
  const first = subtopology('first', { sourceTopics: ['orders'], repartitionSinkTopics: [`t${length}`] });
  assert.match(describeResult([...chain, first], { orders: 3 }), /^0: 3 1: 3 .* t1\(3\)/);
  assert.ok(accesses < 10 * length, `${accesses} subtopology accesses`);
});

test('rejects a topology that exceeds the task limit', () => {
  const oversized = Array.from({ length: 21 }, (_, at) =>
    subtopology(String(at), { sourceTopics: ['wide'] }),
  );
  assert.match(describeResult(oversized, { wide: 1000 }), /has 21000 tasks .* limit of 20000/);
});

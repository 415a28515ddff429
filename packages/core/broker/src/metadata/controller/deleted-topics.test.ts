import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName } from '@moldau/protocol';
import { topicCreated } from '../../../test-support/metadata-store-contract.ts';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { listExpired, purgeTopic, toDeletedTopic, undeleteTopic } from './deleted-topics.ts';

const LARGE = {
  partitions: { leaderEpochs: Array.from({ length: 25_000 }, () => 1) },
  metadata: { configs: { large: 'x'.repeat(3 << 20) } },
};

for (const [limit, large] of Object.entries(LARGE))
  test(`a principal that exceeds the limit of ${limit} loses only its own oldest topics`, () => {
    const topics = ['alice', 'mallory', 'mallory', 'mallory'].map((deletedBy, index) => ({
      name: `t${index}`,
      deletedBy,
      deletedAtMs: index + 1,
      leaderEpochs: [1],
      ...(deletedBy === 'mallory' && large),
    }));
    const deletedTopics = new Map(topics.map((topic) => [topic.name, [topic]]));
    const image = { deletedTopics, undeletions: new Map() } as unknown as MetadataImage;
    assert.deepEqual(
      listExpired(image, 0).map(({ name }) => name),
      ['t2', 't1'],
    );
  });

const CONFIG = parseBrokerConfig('', []).config;

/** Returns an image in which each topic was created, and deleted at the given time. Its index is its id. */
function withDeleted(...topics: (readonly [name: string, deletedAtMs: number])[]): MetadataImage {
  const partitions = [{ leader: 0, leaderEpoch: 0, replicas: [0], isr: [0] }];
  return applyChanges(emptyImage(), [
    { kind: 'brokers-set', brokers: [{ id: 0, host: 'h', port: 1, rack: null }] },
    ...topics.map(([name, atMs], index) => ({
      kind: 'deleted-topic-added' as const,
      topic: toDeletedTopic(emptyImage(), { name, id: `${index}`, internal: false, partitions }, atMs),
    })),
  ]);
}

test('while a name is being undeleted, its topics neither expire nor are purged or undeleted', () => {
  const before = withDeleted(['t', 1], ['t', 2], ['other', 3]);
  const [older, newer] = before.deletedTopics.get('t')!;
  const image = applyChanges(before, undeleteTopic(before, newer!, CONFIG, 5).changes);
  assert.deepEqual(
    listExpired(image, 5).map(({ name }) => name),
    ['other'],
  );
  const decisions = [
    purgeTopic(image, older!),
    undeleteTopic(image, older!, CONFIG, 5),
    undeleteTopic(image, newer!, CONFIG, 5),
  ];
  assert.deepEqual(
    decisions.flatMap(({ changes }) => changes),
    [],
  );
  assert.deepEqual(
    decisions.map(({ response }) => errorName(response.errorCode)),
    ['POLICY_VIOLATION', 'POLICY_VIOLATION', 'NONE'],
    'a retry of the running undeletion succeeds',
  );
});

test('purges only the schedule topic that was deleted together with the topic', () => {
  const before = withDeleted(['_schedules.t', 1], ['_schedules.t', 2], ['t', 2]);
  const image = applyChanges(before, purgeTopic(before, { name: 't', id: '2' }).changes);
  assert.deepEqual(
    [...image.deletedTopics.values()].flat().map(({ id }) => id),
    ['0'],
  );
});

test('does not undelete a topic whose name collides with a live one', () => {
  const image = applyChanges(withDeleted(['a.b', 1]), [topicCreated('a_b')]);
  const { response } = undeleteTopic(image, { name: 'a.b', id: '0' }, CONFIG, 5);
  assert.equal(errorName(response.errorCode), 'INVALID_TOPIC_EXCEPTION');
});

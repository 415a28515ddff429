import assert from 'node:assert/strict';
import test from 'node:test';
import {
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
  newForgottenTopic,
} from '@moldau/protocol/messages/fetch';
import { FetchTargets, TARGET_BYTES } from './fetch-targets.ts';

const noYield = (): undefined => undefined;
const topic = 'x'.repeat(10_000);
const partitions = [newFetchPartition()];

test('a topic name counts towards the weight only while the topic has partitions', async () => {
  const targets = new FetchTargets();
  await targets.update(newFetchRequest({ topics: [newFetchTopic({ topic })] }), 12, noYield);
  assert.equal(targets.weight, 0);
  await targets.update(newFetchRequest({ topics: [newFetchTopic({ topic, partitions })] }), 12, noYield);
  assert.ok(targets.weight * TARGET_BYTES > topic.length);
  const forgottenTopicsData = [newForgottenTopic({ topic, partitions: [0] })];
  await targets.removeForgotten(newFetchRequest({ forgottenTopicsData }), 12, noYield);
  assert.equal(targets.weight, 0);
});

test('a topic ID does not retain the request buffer', async () => {
  const targets = new FetchTargets();
  const topicId = Buffer.alloc(100_000, 1).subarray(0, 16);
  await targets.update(newFetchRequest({ topics: [newFetchTopic({ topicId, partitions })] }), 13, noYield);
  assert.equal([...targets][0]?.topic.id.buffer.byteLength, 16);
});

test('a long read order follows rotations and removals', async () => {
  const targets = new FetchTargets();
  const indexes = Array.from({ length: 20_000 }, (_, index) => index);
  const requested = indexes.map((partition) => newFetchPartition({ partition }));
  await targets.update(
    newFetchRequest({ topics: [newFetchTopic({ topic, partitions: requested })] }),
    12,
    noYield,
  );
  const all = [...targets];
  for (const target of all.slice(0, 9000)) targets.changes.rotate(target);
  const forgottenTopicsData = [newForgottenTopic({ topic, partitions: indexes.slice(9000, 17_000) })];
  await targets.removeForgotten(newFetchRequest({ forgottenTopicsData }), 12, noYield);
  targets.changes.rotate(all[9000]!);
  const expected = [...indexes.slice(17_000), ...indexes.slice(0, 9000)];
  assert.equal(targets.size, expected.length);
  assert.deepEqual(
    targets.changes.active().map(({ index }) => index),
    expected,
  );
});

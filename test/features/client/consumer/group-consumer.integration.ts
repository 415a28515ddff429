// Tests that group members share partitions, rebalance without losing or repeating records, and discover new
// topics.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createConsumer } from '@moldau/client/test-support/internals';
import { waitUntil } from '@moldau/runtime/test-support';

import { clusterForFile } from '../cluster-under-test.ts';
import { RawProducer } from './raw-producer.ts';

const testCluster = await clusterForFile();
const raw = testCluster.use(new RawProducer(testCluster.brokers));

const OPTIONS = {
  from: 'earliest',
  fetch: { maxWait: 100 },
  topicRefresh: 200,
  heartbeatInterval: 200,
} as const;

for (const protocol of ['classic', 'auto'] as const) {
  test(`reads every record exactly once when one of two members leaves (${protocol})`, async () => {
    const name = testCluster.uniqueName('shared');
    const group = testCluster.uniqueName('group');
    await raw.createTopic(name, 4);
    for (let partition = 0; partition < 4; partition++) await raw.sendNumbers(name, partition, 0, 50);
    const seen = new Map<string, number>();
    const options = { ...OPTIONS, group, topics: [name], protocol };
    const one = createConsumer(raw.cluster, options);
    const two = createConsumer(raw.cluster, options);
    const read = async (consumer: typeof one): Promise<void> => {
      for await (const { partition, offset } of consumer) {
        const key = `${partition}:${offset}`;
        seen.set(key, (seen.get(key) ?? 0) + 1);
      }
    };
    const first = read(one);
    const second = read(two);
    await waitUntil(() => seen.size === 200 && one.assignment.length === 2 && two.assignment.length === 2, {
      timeoutMs: 120_000,
    });
    await one.close();
    await first;
    await waitUntil(() => two.assignment.length === 4, { timeoutMs: 120_000 });
    for (let partition = 0; partition < 4; partition++) await raw.sendNumbers(name, partition, 50, 50);
    await waitUntil(() => seen.size === 400, { timeoutMs: 120_000, progress: () => seen.size });
    assert.deepEqual(
      [...seen].filter(([, times]) => times !== 1),
      [],
    );
    await two.close();
    await second;
  });
}

test('a pattern subscription includes topics that are created later', async () => {
  const prefix = testCluster.uniqueName('pattern');
  await raw.createTopic(`${prefix}-a`, 1);
  await raw.sendNumbers(`${prefix}-a`, 0, 0, 1);
  await using consumer = createConsumer(raw.cluster, {
    ...OPTIONS,
    group: testCluster.uniqueName('group'),
    topics: [new RegExp(`^${prefix}-`, 'g')],
  });
  const topics: string[] = [];
  for await (const record of consumer.records({ signal: AbortSignal.timeout(120_000) })) {
    topics.push(record.topic);
    if (topics.length === 2) break;
    await raw.createTopic(`${prefix}-b`, 1);
    await raw.sendNumbers(`${prefix}-b`, 0, 0, 1);
  }
  assert.deepEqual(topics, [`${prefix}-a`, `${prefix}-b`]);
});

test('run() commits the handled records when it stops', async () => {
  const name = testCluster.uniqueName('run');
  const group = testCluster.uniqueName('group');
  await raw.createTopic(name, 2);
  await raw.sendNumbers(name, 0, 0, 20);
  await raw.sendNumbers(name, 1, 0, 20);
  const consumer = createConsumer(raw.cluster, { ...OPTIONS, group, topics: [name] });
  let handled = 0;
  const stop = new AbortController();
  await consumer.run({
    concurrency: 4,
    signal: stop.signal,
    handler: () => {
      if (++handled === 40) stop.abort();
    },
  });
  assert.equal(handled, 40);
  const committed = await consumer.committed();
  assert.deepEqual(
    committed.map(({ offset }) => offset),
    [20, 20],
  );
  await consumer.close();
});

// Tests that a group treats a deleted and recreated topic as a new topic and reads it from the start.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { eventually, poll } from '@moldau/runtime/test-support';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { clusterForFile } from '../cluster-under-test.ts';

/** How long the topic does not exist. */
const ABSENT_MS = 300;

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'recreated-topic-test' }));

test('reads all records of a recreated topic, even below the old position', async (t) => {
  // Without topic IDs, a recreated topic looks like a truncated one, so its first records may be skipped.
  if (await skipUnlessSupported(t, testCluster.brokers, { Metadata: 10 })) return;
  const topic = testCluster.uniqueName('recreated');
  await kafka.admin.topics.create({ topic, partitions: 1 });
  const producer = kafka.producer();
  await producer.sendMany(
    topic,
    Array.from({ length: 10 }, (_, i) => ({ value: `old ${i}` })),
  );
  await using consumer = kafka.consumer({
    topics: [topic],
    group: testCluster.uniqueName('recreated-group'),
    from: 'earliest',
    topicRefresh: 300,
  });
  const seen: string[] = [];
  const until = (value: string) => poll(() => seen.includes(value), { timeoutMs: 120_000, intervalMs: 50 });
  const running = consumer.run({
    handler: ({ value }) => void seen.push(new TextDecoder().decode(value ?? undefined)),
  });
  await until('old 9');
  await kafka.admin.topics.delete([topic]);
  await stimulusDelay(ABSENT_MS);
  // With ZooKeeper, Kafka responds before the topic is actually deleted.
  await eventually(async () => void (await kafka.admin.topics.create({ topic, partitions: 1 })));
  for (let i = 0; i < 5; i++) await producer.send(topic, { value: `new ${i}` });
  await until('new 4');
  await consumer.close();
  await running;
  assert.deepEqual(
    seen.filter((value) => value.startsWith('new')),
    ['new 0', 'new 1', 'new 2', 'new 3', 'new 4'],
  );
});

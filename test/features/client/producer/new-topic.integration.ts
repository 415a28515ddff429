// Tests producing to a topic immediately after creating it. Its leaders may reject the first requests and
// accept later ones, and a broker treats the first batch that it stores as the start of the sequence.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';

import { clusterForFile } from '../cluster-under-test.ts';

const TOPICS = 5;
const PARTITIONS = 40;
const RECORDS = 4_000;

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'new-topic-test' }));

test('stores a burst to a newly created topic once and in order', async () => {
  for (let round = 0; round < TOPICS; round++) {
    const topic = testCluster.uniqueName('new-topic');
    await using producer = kafka.producer({ batchSize: 2_000 });
    await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
    const sent = Array.from({ length: RECORDS }, (_, index) =>
      producer.send(topic, { value: String(index).padEnd(300), partition: index % PARTITIONS }),
    );
    const stored = await Promise.all(sent);
    // The offsets have no gaps or duplicates, and follow the send order.
    assert.deepEqual(
      stored.map(({ offset }) => offset),
      stored.map((_, index) => Math.floor(index / PARTITIONS)),
    );
  }
});

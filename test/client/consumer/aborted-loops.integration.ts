// Tests that an aborted loop stops before the next buffered record, and that the next loop resumes there.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { connect, type Kafka } from '@moldau/client';

import { clusterUnderTest, type ClusterUnderTest } from '../cluster-under-test.ts';

let testCluster: ClusterUnderTest;
let kafka: Kafka;
let topic: string;

before(async () => {
  testCluster = await clusterUnderTest();
  kafka = connect({ brokers: testCluster.brokers, clientId: 'aborted-loops-test' });
  topic = testCluster.uniqueName('aborted-loops');
  await kafka.admin.topics.create({ topic, partitions: 1 });
  await kafka.producer().sendMany(
    topic,
    Array.from({ length: 1_000 }, (_, i) => ({ value: String(i) })),
  );
});

after(async () => {
  await kafka.close();
  await testCluster.close();
});

test('aborting records() stops before the next record', async () => {
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0, offset: 0 }] });
  const stop = new AbortController();
  const seen: number[] = [];
  const loop = async (): Promise<void> => {
    for await (const { offset } of consumer.records({ signal: stop.signal })) {
      seen.push(offset);
      if (offset === 2) stop.abort();
    }
  };
  await assert.rejects(loop(), { code: 'ABORTED' });
  assert.deepEqual(seen, [0, 1, 2]);
  for await (const { offset } of consumer) {
    assert.equal(offset, 3);
    break;
  }
});

test('aborting batches() stops before the next batch', async () => {
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0, offset: 0 }] });
  const stop = new AbortController();
  const seen: number[] = [];
  const loop = async (): Promise<void> => {
    for await (const { nextOffset } of consumer.batches({ max: 10, signal: stop.signal })) {
      seen.push(nextOffset);
      if (nextOffset === 30) stop.abort();
    }
  };
  await assert.rejects(loop(), { code: 'ABORTED' });
  assert.deepEqual(seen, [10, 20, 30]);
  for await (const { records } of consumer.batches({ max: 10 })) {
    assert.equal(records[0]!.offset, 30);
    break;
  }
});

// Tests that a reassigned partition is read from its new position, regardless of in-flight fetches.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { connect } from '@moldau/client';

import { clusterForFile } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(
  connect({ brokers: testCluster.brokers, clientId: 'partition-comes-back-test' }),
);

test('ignores the response to a fetch sent before the partition was unassigned', async () => {
  const topic = testCluster.uniqueName('comes-back');
  await kafka.admin.topics.create({ topic, partitions: 1 });
  const producer = kafka.producer();
  await producer.sendMany(
    topic,
    Array.from({ length: 500 }, (_, i) => ({ value: String(i) })),
  );
  await using consumer = kafka.consumer({
    assign: [{ topic, partition: 0, offset: 500 }],
    fetch: { maxWait: 5_000 },
  });
  consumer.start();
  // The broker is now holding a fetch from offset 500.
  await sleep(500);
  consumer.assign([]);
  consumer.assign([{ topic, partition: 0, offset: 480 }]);
  await producer.send(topic, { value: '500' });
  const seen: number[] = [];
  for await (const { offset } of consumer) {
    seen.push(offset);
    if (offset === 500) break;
  }
  assert.deepEqual(
    seen,
    Array.from({ length: 21 }, (_, i) => 480 + i),
  );
});

// Tests that a reassigned partition is read from its new position, regardless of in-flight fetches.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { requestChannel, type RequestContext } from '@moldau/client/diagnostics';

import { clusterForFile } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(
  connect({ brokers: testCluster.brokers, clientId: 'partition-comes-back-test' }),
);

test('ignores the response to a fetch sent before the partition was unassigned', async (t) => {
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
  const fetching = Promise.withResolvers<void>();
  const onRequest = (context: unknown): void => {
    if ((context as RequestContext).api === 'Fetch') fetching.resolve();
  };
  requestChannel.start.subscribe(onRequest);
  t.after(() => requestChannel.start.unsubscribe(onRequest));
  consumer.start();
  // The broker holds this fetch from offset 500 until the next record arrives.
  await fetching.promise;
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

// Tests that `kafka.close()` during processing loses and skips no records, and stops delivering new ones.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

import { clusterForFile, createFilledTopic, numberedValues } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();

async function committed(topic: string, group: string): Promise<number | undefined> {
  await using kafka = connect({ brokers: testCluster.brokers });
  await using consumer = kafka.consumer({ assign: [{ topic, partition: 0 }], group });
  return (await consumer.committed())[0]?.offset;
}

test('running handlers can still send while the client closes', async () => {
  const kafka = connect({ brokers: testCluster.brokers });
  const [topic, group] = [
    await createFilledTopic(testCluster, numberedValues(1_000)),
    testCluster.uniqueName('close-group'),
  ];
  const output = await createFilledTopic(testCluster, numberedValues(1_000));
  const producer = kafka.producer();
  const consumer = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  const copied = new Set<number>();
  const begun = Promise.withResolvers<void>();
  const running = consumer.run({
    concurrency: 4,
    order: 'none',
    retry: { attempts: 1 },
    onFailure: 'skip',
    handler: async ({ offset, value }) => {
      if (offset === 20) begun.resolve();
      await stimulusDelay(20);
      await producer.send(output, { value });
      copied.add(offset);
    },
  });
  await begun.promise;
  await kafka.close();
  await running;
  const end = await committed(topic, group);
  assert.ok(end !== undefined && end > 20, `committed ${end}`);
  for (let offset = 0; offset < end; offset++) assert.ok(copied.has(offset), `${offset} was not copied`);
});

test('a loop receives no more records once its consumer is closing', async () => {
  await using kafka = connect({ brokers: testCluster.brokers });
  const [topic, group] = [
    await createFilledTopic(testCluster, numberedValues(1_000)),
    testCluster.uniqueName('close-group'),
  ];
  const consumer = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  const seen: number[] = [];
  let closing: Promise<void> | undefined;
  for await (const { offset } of consumer) {
    seen.push(offset);
    if (offset === 9) closing = consumer.close();
    await stimulusDelay(5);
  }
  await closing;
  assert.deepEqual(seen, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  // The current record was not yet marked as processed when the consumer closed.
  assert.equal(await committed(topic, group), 9);
});

// Tests graceful shutdown through the `signal` option of `connect`.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from '@moldau/client';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

import { clusterUnderTest } from '../cluster-under-test.ts';

test('aborting the signal commits processed records and flushes pending sends', async () => {
  await using testCluster = await clusterUnderTest();
  const [topic, group] = [testCluster.uniqueName('signal'), testCluster.uniqueName('signal-group')];
  const shutdown = new AbortController();
  const kafka = connect({ brokers: testCluster.brokers, signal: shutdown.signal });
  await kafka.admin.topics.create({ topic, partitions: 1 });
  const producer = kafka.producer({ linger: 50, eager: false });
  await producer.sendMany(
    topic,
    Array.from({ length: 100 }, (_, i) => ({ value: String(i) })),
  );
  const consumer = kafka.consumer({ topics: [topic], group, from: 'earliest' });
  let processed = 0;
  const begun = Promise.withResolvers<void>();
  const running = consumer.run({
    handler: async () => {
      await stimulusDelay(5);
      if (++processed === 10) begun.resolve();
    },
  });
  await begun.promise;
  const sent = producer.send(topic, { value: 'last' });
  shutdown.abort();
  assert.equal((await sent).offset, 100);
  await running;
  await kafka.close();
  await using after = connect({ brokers: testCluster.brokers });
  await using reader = after.consumer({ assign: [{ topic, partition: 0 }], group });
  assert.equal((await reader.committed())[0]?.offset, processed);
});

// Tests that a consumer advances past trailing transaction markers and aborted records, and commits that
// position, so its lag is 0.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect, type Consumer } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';

import { clusterForFile } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const kafka = testCluster.use(connect({ brokers: testCluster.brokers, clientId: 'behind-markers-test' }));

const readers: Readonly<
  Record<string, (consumer: Consumer, seen: (count: number) => void) => Promise<void>>
> = {
  'for await': async (consumer, seen) => {
    for await (const _ of consumer) seen(1);
  },
  batches: async (consumer, seen) => {
    for await (const { records } of consumer.batches()) seen(records.length);
  },
  run: (consumer, seen) => consumer.run({ handler: () => seen(1) }),
  'a partition stream': async (consumer, seen) => {
    for await (const stream of consumer.partitionStreams()) for await (const _ of stream) seen(1);
  },
};

for (const [name, read] of Object.entries(readers)) {
  test(`${name}: commits past the markers of aborted transactions and reports no lag`, async () => {
    const topic = testCluster.uniqueName('markers');
    await kafka.admin.topics.create({ topic, partitions: 1 });
    await using producer = kafka.producer({ transactionalId: testCluster.uniqueName('markers-id') });
    const abort = async (): Promise<void> => {
      await assert.rejects(
        producer.transaction(async (tx) => {
          await tx.send(topic, { value: 'aborted' });
          throw new Error('abort it');
        }),
        /abort it/,
      );
    };
    await producer.transaction(async (tx) => {
      for (let n = 0; n < 3; n++) await tx.send(topic, { value: `${n}` });
    });
    await abort();
    const group = testCluster.uniqueName('markers-group');
    await using consumer = kafka.consumer({
      topics: [topic],
      group,
      from: 'earliest',
      isolation: 'read_committed',
      autoCommit: { interval: 100 },
    }) as Consumer;
    let count = 0;
    const reading = read(consumer, (more) => (count += more));
    /**
     * Waits until the group has committed `end`. The log has 3 records, their marker, and two offsets per
     * aborted transaction.
     */
    const waitForCommit = async (end: number): Promise<void> => {
      let state = '';
      await waitUntil(
        async () => {
          const [committed] = consumer.assignment.length === 0 ? [] : await consumer.committed();
          const [lag] = consumer.lag;
          state = `committed ${committed?.offset}, ${JSON.stringify(lag)}, not ${end}`;
          return committed?.offset === end && lag?.lag === 0 && lag.position === end;
        },
        { timeoutMs: 120_000, intervalMs: 50, message: () => state },
      );
    };
    await waitForCommit(6);
    // Also advance past transactions that are aborted while the consumer is idle.
    await abort();
    await abort();
    await waitForCommit(10);
    assert.equal(count, 3);
    await consumer.close();
    await reading;
  });
}

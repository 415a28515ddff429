// Tests that a new group that starts at the log end commits its start position, so that the next member
// receives any unprocessed message.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Kafka, logLevel, type Consumer } from '@moldau/kafkajs';
import { startBroker } from '@moldau/testing';
import { eventually } from '@moldau/runtime/test-support';

/**
 * Runs `first` with the first consumer of a new group, then checks that the next consumer receives the
 * message.
 */
async function assertNextMemberReceives(
  first: (
    consumer: Consumer,
    waitForInitialCommit: () => Promise<void>,
    send: () => Promise<void>,
  ) => Promise<void>,
): Promise<void> {
  await using broker = await startBroker({ topics: { orders: 1 } });
  const kafka = new Kafka({ brokers: broker.brokers, logLevel: logLevel.NOTHING });
  const producer = kafka.producer();
  const admin = kafka.admin();
  await Promise.all([producer.connect(), admin.connect()]);
  const member = async (): Promise<Consumer> => {
    const consumer = kafka.consumer({
      groupId: 'g',
      retry: { retries: 0, restartOnFailure: async () => false },
    });
    await consumer.connect();
    await consumer.subscribe({ topic: 'orders' });
    return consumer;
  };
  const waitForInitialCommit = (): Promise<void> =>
    eventually(async () => {
      const [orders] = await admin.fetchOffsets({ groupId: 'g', topics: ['orders'] });
      assert.equal(orders?.partitions[0]?.offset, '0');
    });
  const send = async (): Promise<void> => {
    await producer.send({ topic: 'orders', messages: [{ value: 'one' }] });
  };
  await first(await member(), waitForInitialCommit, send);
  const second = await member();
  const received = Promise.withResolvers<string>();
  await second.run({ eachMessage: async ({ message }) => received.resolve(String(message.value)) });
  assert.equal(await received.promise, 'one');
  await Promise.all([second, producer, admin].map((client) => client.disconnect()));
}

test('redelivers a message that the first member failed to process', () =>
  assertNextMemberReceives(async (consumer, waitForInitialCommit, send) => {
    const crashed = new Promise((resolve) => consumer.on(consumer.events.CRASH, resolve));
    await consumer.run({ eachMessage: () => Promise.reject(new Error('out of order')) });
    await waitForInitialCommit();
    await send();
    await crashed;
    await consumer.disconnect();
  }));

test('delivers a message that arrived while the group was empty', () =>
  assertNextMemberReceives(async (consumer, waitForInitialCommit, send) => {
    await consumer.run({ eachMessage: async () => {} });
    await waitForInitialCommit();
    await consumer.disconnect();
    await send();
  }));

test('delivers a message that arrived after the first member stopped immediately', () =>
  assertNextMemberReceives(async (consumer, waitForInitialCommit, send) => {
    await consumer.run({ eachMessage: async () => {} });
    await consumer.disconnect();
    await send();
    await waitForInitialCommit();
  }));

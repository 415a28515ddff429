// An offset of a deleted topic must not be committed for its successor. After a restart, the group would skip
// the first records of the new topic.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Kafka, logLevel } from '@moldau/kafkajs';
import { SECOND, simulate, type World } from '../world.ts';

const ORDERS = { topic: 'orders', partitions: 1 };

async function startKafkaJs(world: World, eachMessage: () => Promise<void>) {
  const { connectOptions, runtime } = world.spawn();
  const config = { brokers: [...connectOptions.brokers], runtime, logLevel: logLevel.NOTHING };
  const consumer = new Kafka(config).consumer({ groupId: 'g' });
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
  await consumer.run({ eachMessage });
  return consumer;
}

test('a commit that waits for a deleted topic fails when the topic is recreated', () =>
  simulate({}, async (world) => {
    const { admin } = world.connect();
    await admin.topics.create(ORDERS);
    const consumer = world
      .connect()
      .consumer({ group: 'g', assign: [{ topic: 'orders', partition: 0 }], autoCommit: false });
    consumer.start();
    await world.sleep(SECOND);
    await admin.topics.delete('orders');
    await world.sleep(2 * SECOND);

    const rejected = assert.rejects(
      consumer.commit([{ topic: 'orders', partition: 0, offset: 7 }]),
      /recreated/,
    );
    await world.sleep(SECOND);
    await admin.topics.create(ORDERS);

    await rejected;
    assert.deepEqual(await admin.groups.committed('g'), []);
  }));

for (const handlerSeconds of [3, 8]) {
  test(`KafkaJS does not commit an old record whose handler takes ${handlerSeconds} s`, () =>
    simulate({}, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create(ORDERS);
      await kafka.producer().send('orders', { value: 'old' });
      const consumer = await startKafkaJs(world, () => world.sleep(handlerSeconds * SECOND));
      await world.sleep(SECOND);

      await kafka.admin.topics.delete('orders');
      await world.sleep(4 * SECOND);
      await kafka.admin.topics.create(ORDERS);
      await world.sleep(20 * SECOND);
      await consumer.disconnect();

      for (const { offset } of await kafka.admin.groups.committed('g')) assert.equal(offset, 0);
    }));
}

test('KafkaJS does not commit an old record whose batch was interrupted by a rebalance', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create(ORDERS);
    const producer = kafka.producer();
    await Promise.all(['a', 'b'].map((value) => producer.send('orders', { value })));
    const handled = Promise.withResolvers<void>();
    await startKafkaJs(world, () => handled.promise);
    await world.sleep(SECOND);
    const joined = startKafkaJs(world, () => handled.promise);
    await world.sleep(5 * SECOND);

    await kafka.admin.topics.delete('orders');
    await world.sleep(SECOND);
    handled.resolve();
    await world.sleep(3 * SECOND);
    await kafka.admin.topics.create(ORDERS);
    await joined;
    await world.sleep(10 * SECOND);

    for (const { offset } of await kafka.admin.groups.committed('g')) assert.equal(offset, 0);
  }));

test('exactlyOnce() does not commit the offset of a deleted topic for its successor', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create(ORDERS);
    await kafka.producer().send('orders', { value: 'old' });
    const app = world.connect();
    const consumer = app.consumer({
      group: 'g',
      topics: ['orders'],
      from: 'earliest',
      protocol: 'classic',
      onOffsetReset: () => {},
    });
    let isHandling = false;
    void app.exactlyOnce(consumer, {
      transactionalId: 'g',
      handler: async () => {
        isHandling = true;
        await world.sleep(3 * SECOND);
      },
    });
    await world.until(10 * SECOND, () => isHandling);

    await kafka.admin.topics.delete('orders');
    await world.sleep(5 * SECOND);
    await kafka.admin.topics.create(ORDERS);

    for (let second = 0; second < 10; second++) {
      await world.sleep(SECOND);
      for (const { offset } of await kafka.admin.groups.committed('g')) assert.equal(offset, 0);
    }
  }));

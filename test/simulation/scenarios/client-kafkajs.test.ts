// Tests that a KafkaJS consumer restarts after a crash, unless the application has stopped it,
// and that the API keeps the behavior of KafkaJS where our own client differs.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Consumer, Kafka, logLevel } from '@moldau/kafkajs';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

interface CrashingConsumer {
  readonly consumer: Consumer;
  /** The offsets that the handler has processed. It throws until the first crash. */
  readonly processed: string[];
  readonly run: () => Promise<void>;
}

async function createCrashingConsumer(
  world: World,
  restartOnFailure: () => Promise<boolean> = async () => true,
): Promise<CrashingConsumer> {
  await world.connect().producer().send('orders', { value: 'a' });
  const { connectOptions, runtime } = world.spawn();
  const kafka = new Kafka({ brokers: [...connectOptions.brokers], runtime, logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: 'g', retry: { retries: 0, restartOnFailure } });
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  let hasCrashed = false;
  consumer.on(consumer.events.CRASH, () => void (hasCrashed = true));
  const processed: string[] = [];
  const run = (): Promise<void> =>
    consumer.run({
      async eachMessage({ message }) {
        if (!hasCrashed) throw new Error('the database is down');
        processed.push(message.offset);
      },
    });
  return { consumer, processed, run };
}

test('a consumer restarts after a crash', () =>
  simulate({}, async (world) => {
    const { processed, run } = await createCrashingConsumer(world);
    await run();
    assert.ok(await world.until(MINUTE, () => processed.length === 1));
  }));

for (const method of ['disconnect', 'stop'] as const) {
  for (const moment of ['in a CRASH listener', 'in restartOnFailure', 'while it reconnects'] as const) {
    test(`a consumer does not restart after ${method}() ${moment}`, () =>
      simulate({}, async (world) => {
        let stopped: Promise<void> | undefined;
        const stop = (): void => void (stopped ??= consumer[method]());
        const { consumer, processed, run } = await createCrashingConsumer(world, async () => {
          if (moment === 'in restartOnFailure') stop();
          return true;
        });
        if (moment === 'in a CRASH listener') consumer.on(consumer.events.CRASH, stop);
        if (moment === 'while it reconnects') consumer.on(consumer.events.CONNECT, stop);
        await run();
        assert.ok(await world.until(MINUTE, () => stopped !== undefined));
        await stopped;
        await world.sleep(10 * SECOND);
        assert.deepEqual(processed, []);
      }));
  }
}

test('a consumer that the application runs again in a CRASH listener is not started twice', () =>
  simulate({}, async (world) => {
    const { consumer, run } = await createCrashingConsumer(world);
    consumer.on(consumer.events.CRASH, () => void run());
    await run();
    await world.sleep(20 * SECOND);
    assert.equal((await world.connect().admin.groups.describe('g')).members.length, 1);
  }));

function connectKafkaJs(world: World): Kafka {
  const { connectOptions, runtime } = world.spawn();
  return new Kafka({ brokers: [...connectOptions.brokers], runtime, logLevel: logLevel.NOTHING });
}

test('a consumer without fromBeginning starts at the end of each partition that has no offset', () =>
  simulate({}, async (world) => {
    const client = world.connect();
    await client.admin.topics.create({ topic: 'orders', partitions: 2 });
    await client.admin.groups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 0 }]);
    await client.producer().send('orders', { partition: 1, value: 'old' });
    const consumer = connectKafkaJs(world).consumer({ groupId: 'g' });
    await consumer.subscribe({ topic: 'orders' });
    const values: string[] = [];
    await consumer.run({ eachMessage: async ({ message }) => void values.push(String(message.value)) });
    await world.sleep(10 * SECOND);
    await client.producer().send('orders', { partition: 1, value: 'new' });
    await world.sleep(2 * SECOND);
    assert.deepEqual(values, ['new']);
  }));

test("a producer stores the timestamp '-1', also beside other timestamps", () =>
  simulate({}, async (world) => {
    await world.connect().admin.topics.create({ topic: 'orders', partitions: 1 });
    const kafka = connectKafkaJs(world);
    const producer = kafka.producer();
    await producer.connect();
    const now = String(world.clock.now());
    const sent = [['-1'], ['-1', now, '-1'], [now, '-1']];
    for (const timestamps of sent)
      await producer.send({
        topic: 'orders',
        messages: timestamps.map((timestamp) => ({ value: 'a', timestamp })),
      });
    const consumer = kafka.consumer({ groupId: 'g' });
    await consumer.subscribe({ topic: 'orders', fromBeginning: true });
    const received: string[] = [];
    await consumer.run({ eachMessage: async ({ message }) => void received.push(message.timestamp) });
    await world.sleep(10 * SECOND);
    assert.deepEqual(received, sent.flat());
  }));

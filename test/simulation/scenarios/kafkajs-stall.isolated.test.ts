// The KafkaJS API has no status, so a consumer that cannot continue must crash or log the reason.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Kafka, type KafkaConfig, logLevel } from '@moldau/kafkajs';
import { Credentials, securityOptions } from '../applications/credentials.ts';
import { useSynchronousCrypto } from '../synchronous-crypto.ts';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

async function connectConsumer(world: World, config: Partial<KafkaConfig>) {
  const { connectOptions, runtime } = world.spawn();
  const kafka = new Kafka({
    brokers: [...connectOptions.brokers],
    runtime,
    logLevel: logLevel.NOTHING,
    ...config,
  });
  const consumer = kafka.consumer({ groupId: 'g', metadataMaxAge: 5 * SECOND });
  await consumer.subscribe({ topics: [/^orders/] });
  return consumer;
}

// The consumer opens its heartbeat connection after the first rebalance, which takes three seconds. It opens
// its fetch connection once the topic exists.
for (const [connection, changeAfterMs] of [
  ['heartbeat', SECOND],
  ['fetch', 10 * SECOND],
] as const) {
  test(`a KafkaJS consumer crashes if only its ${connection} connection cannot authenticate`, async () => {
    using _crypto = useSynchronousCrypto();
    await simulate(securityOptions({ security: 'password' }), async (world) => {
      const { admin } = world.connect(new Credentials({ security: 'password' }, world.clock).operator);
      await admin.users.set({ user: 'shop', password: 'old', mechanism: 'SCRAM-SHA-256' });
      const consumer = await connectConsumer(world, {
        sasl: { mechanism: 'scram-sha-256', username: 'shop', password: 'old' },
      });
      const crashes: string[] = [];
      consumer.on(consumer.events.CRASH, ({ payload }) => void crashes.push(payload.error.name));
      void consumer.run({ eachMessage: async () => {} });

      await world.sleep(changeAfterMs);
      await admin.users.set({ user: 'shop', password: 'new', mechanism: 'SCRAM-SHA-256' });
      await admin.topics.create({ topic: 'orders', partitions: 1 });

      await world.until(MINUTE, () => crashes.length > 0);
      assert.deepEqual(crashes, ['KafkaJSSASLAuthenticationError']);
    });
  });
}

test('a KafkaJS consumer logs why it is stalled', () =>
  simulate({}, async (world) => {
    await world.connect().admin.topics.create({ topic: 'orders', partitions: 1 });
    const reasons: unknown[] = [];
    const consumer = await connectConsumer(world, {
      logLevel: logLevel.WARN,
      logCreator:
        () =>
        ({ log }) =>
          void (log.message === 'Consumer is stalled' && reasons.push(log.reason)),
    });
    await consumer.run({ eachMessage: async () => {} });

    world.brokers.crash(0);

    await world.sleep(MINUTE);
    assert.equal(reasons.length, 1);
    assert.match(String(reasons[0]), /no broker can be reached/);
  }));

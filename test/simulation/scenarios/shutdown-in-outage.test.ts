// Tier: slow, because it runs each service through two outages.
// Tests that a process stops within Docker's ten seconds while the broker is down, and logs a stall once.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Kafka, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { defineSink, defineSource, startConnectors } from '@moldau/connect';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

const input = topic('input', { key: string(), value: string() });
const output = topic('output', { key: string(), value: string() });
const RECORD = { key: 'k', value: '1' };
const SUBSCRIPTION = { group: 'g', topics: [input] } as const;

/** Starts a service, and resolves to what the application closes before its client. */
type Start = (kafka: Kafka) => Promise<readonly { close(): Promise<void> }[]>;

const sink = defineSink({ name: 'sink', doc: '', configDef: {}, open: () => ({ write: async () => {} }) });
const source = defineSource({
  name: 'source',
  doc: '',
  configDef: {},
  open: async ({ send }) => ({ close: async () => void (await send({ topic: output.name, value: 1 })) }),
});

const SERVICES: Readonly<Record<string, Start>> = {
  async 'consumer.run()'(kafka) {
    const consumer = kafka.consumer(SUBSCRIPTION);
    const run = consumer.run({ handler: () => {} });
    run.catch(() => {});
    return [run, consumer];
  },
  async 'a job worker'(kafka) {
    const run = kafka.shareConsumer(SUBSCRIPTION).run({ handler: () => {} });
    run.catch(() => {});
    return [run];
  },
  async 'exactlyOnce()'(kafka) {
    const run = kafka.exactlyOnce(kafka.consumer(SUBSCRIPTION), { transactionalId: 't', handler: () => {} });
    run.catch(() => {});
    return [run];
  },
  async streams(kafka) {
    const app = new Application(kafka, { id: 'app' }, () => new StateDatabase());
    app.stream(input).to(output);
    await app.start();
    return [app];
  },
  async connectors(kafka) {
    const connectors = {
      sink: { 'connector.class': 'sink', topics: input.name },
      source: { 'connector.class': 'source' },
    };
    return [await startConnectors({ kafka, plugins: [sink, source], connectors })];
  },
};

/** Starts a service in a process that also produces its input. */
async function startUnderLoad(world: World, start: Start) {
  const process = world.spawn();
  const events: string[] = [];
  const kafka = process.connect({ logger: createLogger((_, { event }) => events.push(event)) });
  await kafka.admin.topics.create([input, output].map(({ name }) => ({ topic: name, partitions: 2 })));
  const parts = await start(kafka);
  const producer = kafka.producer();
  await world.sleep(10 * SECOND);
  for (let count = 0; count < 20; count++) await producer.send(input, RECORD);
  const stop = async (): Promise<void> => {
    producer.send(input, RECORD).catch(() => {});
    for (const part of [...parts, producer, kafka]) await part.close().catch(() => {});
  };
  return { host: process.host, events, stop };
}

for (const [name, start] of Object.entries(SERVICES)) {
  test(`a process with ${name} stops in time when the broker has just become silent`, () =>
    simulate({}, async (world) => {
      const { host, stop } = await startUnderLoad(world, start);
      world.network.partition(host, world.brokers.hosts[0]!);
      await world.within(9.5 * SECOND, stop());
    }));

  test(`a process with ${name} logs one stall while the broker is down, and stops in time`, () =>
    simulate({}, async (world) => {
      const { events, stop } = await startUnderLoad(world, start);
      await world.brokers.stop(0);
      await world.sleep(MINUTE / 2);
      assert.equal(events.filter((event) => event.endsWith('stalled')).length, 1, events.join());
      await world.within(9.5 * SECOND, stop());
    }));
}

test('a close has the whole timeout if it does not directly follow another one', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const first = kafka.producer();
    await first.send(input, RECORD);
    await world.brokers.stop(0);
    first.send(input, RECORD).catch(() => {});
    await assert.rejects(first.close());
    await world.sleep(2 * SECOND);
    const sent = kafka.producer().send(input, RECORD);
    await Promise.all([sent, kafka.close(), world.sleep(3 * SECOND).then(() => world.brokers.start(0))]);
  }));

// Tests the KafkaJS API when brokers are down or advertise an unreachable address. Every call must fail as
// quickly as in KafkaJS, with a message that names the cause.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Kafka, logLevel, type KafkaConfig } from '@moldau/kafkajs';
import { startBroker, type TestBroker } from '@moldau/testing';

import { FastForwardTimers } from './fast-forward-timers.ts';

/** The time for six connection attempts with their backoffs, plus one that was in flight. */
const RETRY_BUDGET_MS = 18_000;
const UNREACHABLE_HOST_ERROR = /kafka-in-docker\.invalid:9092.*The broker advertises .*advertised\.listeners/;

interface Failure extends Error {
  readonly cause?: Error & { readonly code?: string };
}

const captureError = (call: Promise<unknown>): Promise<Failure> =>
  call.then(
    () => assert.fail('the call should have failed'),
    (error: Failure) => error,
  );

const client = ({ brokers }: TestBroker, config: Partial<KafkaConfig> = {}): Kafka =>
  new Kafka({ brokers, logLevel: logLevel.NOTHING, ...config });

const misadvertised = (): Promise<TestBroker> =>
  startBroker({
    clock: 'manual',
    topics: { orders: 1 },
    config: { 'advertised.listeners': 'PLAINTEXT://kafka-in-docker.invalid:9092' },
  });

test('a send to an unresolvable advertised host names the host and its origin', async () => {
  using time = new FastForwardTimers();
  await using broker = await misadvertised();
  const producer = client(broker).producer();
  await producer.connect();
  const elapsed = time.fastForward();
  const send = (): Promise<unknown> => producer.send({ topic: 'orders', messages: [{ value: 'x' }] });
  const error = await captureError(send());
  assert.equal(error.name, 'KafkaJSNumberOfRetriesExceeded');
  assert.equal(error.cause?.name, 'KafkaJSConnectionError');
  assert.match(error.message, UNREACHABLE_HOST_ERROR);
  assert.ok(elapsed() < RETRY_BUDGET_MS, `${elapsed()} ms`);
  const secondStart = elapsed();
  assert.match((await captureError(send())).message, UNREACHABLE_HOST_ERROR);
  assert.ok(elapsed() - secondStart < 5_000, 'later sends must fail after one attempt');
  await producer.disconnect();
});

test('starting a transaction fails with the same error each time', async () => {
  using time = new FastForwardTimers();
  await using broker = await misadvertised();
  const producer = client(broker).producer({ transactionalId: 'shop' });
  await producer.connect();
  const elapsed = time.fastForward();
  for (const _ of [1, 2])
    assert.match((await captureError(producer.transaction())).message, UNREACHABLE_HOST_ERROR);
  assert.ok(elapsed() < RETRY_BUDGET_MS + 5_000, `${elapsed()} ms`);
  await producer.disconnect();
});

test('an admin call throws that error instead of per-topic errors', async () => {
  using time = new FastForwardTimers();
  await using broker = await misadvertised();
  const admin = client(broker).admin();
  await admin.connect();
  time.fastForward();
  const error = await captureError(admin.createTopics({ topics: [{ topic: 'new' }], timeout: 5_000 }));
  assert.equal(error.name, 'KafkaJSNumberOfRetriesExceeded');
  assert.match(error.message, UNREACHABLE_HOST_ERROR);
  await admin.disconnect();
});

test('a consumer crashes with that error without joining its group', async () => {
  using time = new FastForwardTimers();
  await using broker = await misadvertised();
  const consumer = client(broker).consumer({ groupId: 'g', retry: { restartOnFailure: async () => false } });
  await consumer.connect();
  await consumer.subscribe({ topic: 'orders' });
  const joined: unknown[] = [];
  consumer.on('consumer.group_join', (event) => joined.push(event));
  const crashed = new Promise<Error>((resolve) => {
    consumer.on('consumer.crash', ({ payload }) => resolve(payload.error));
  });
  const elapsed = time.fastForward();
  await consumer.run({ eachMessage: async () => {} });
  assert.match((await crashed).message, UNREACHABLE_HOST_ERROR);
  assert.ok(elapsed() < RETRY_BUDGET_MS, `${elapsed()} ms`);
  assert.deepEqual(joined, []);
});

test('disconnect finishes in time without brokers and fails pending sends', async () => {
  using time = new FastForwardTimers();
  await using broker = await startBroker({ clock: 'manual', topics: { orders: 1 } });
  const producer = client(broker).producer();
  const consumer = client(broker).consumer({ groupId: 'g' });
  const admin = client(broker).admin();
  await Promise.all([producer.connect(), consumer.connect(), admin.connect()]);
  await producer.send({ topic: 'orders', messages: [{ value: 'stored' }] });
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  const read = Promise.withResolvers<void>();
  await consumer.run({ eachMessage: async () => read.resolve() });
  await read.promise;
  await broker.stop('kill');
  const sent = ['orders', 'never-heard-of'].map((topic) =>
    captureError(producer.send({ topic, messages: [{ value: 'lost' }] })),
  );
  const elapsed = time.fastForward();
  await Promise.allSettled([producer.disconnect(), consumer.disconnect(), admin.disconnect()]);
  // Container platforms kill a process ten seconds after asking it to stop.
  assert.ok(elapsed() < 10_000, `${elapsed()} ms`);
  for (const error of await Promise.all(sent)) assert.match(error.message, /closed/);
});

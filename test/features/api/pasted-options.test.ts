// Calls the client and the KafkaJS API as JavaScript applications do: with the text of environment variables,
// and with the arguments of other libraries.
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { connect, custom, json, topic } from '@moldau/client';
import { startConnectors, startConnectWorker } from '@moldau/connect';
import { Kafka, logLevel } from '@moldau/kafkajs';
import { startBroker } from '@moldau/testing';

const broker = await startBroker({ topics: { events: 1 } });
const { brokers } = broker;
const kafka = connect({ brokers });
after(async () => {
  await kafka.close();
  await broker.close();
});

/** Bypasses the compiler. */
const untyped = (value: unknown): never => value as never;

async function assertInvalid(call: () => unknown, message: RegExp): Promise<void> {
  await assert.rejects(async () => await call(), { code: 'INVALID_ARGUMENT', message });
}

void it('rejects a string in place of a boolean, instead of doing the opposite', async () => {
  const consumerOptions = { group: 'group', topics: ['events'], autoCommit: untyped('false') };
  await assertInvalid(() => kafka.consumer(consumerOptions), /`autoCommit` must be true, false/);
  await assertInvalid(() => kafka.producer({ idempotent: untyped('false') }), /must be true or false/);
  const dryRun = untyped('true');
  await assertInvalid(
    () => kafka.admin.topics.apply([{ topic: 'new' }], { dryRun }),
    /must be true or false/,
  );
});

void it('shows that a rejected number is a string', async () => {
  const options = { handler() {}, concurrency: untyped('5') };
  await assertInvalid(() => kafka.consumer({ group: 'a', topics: ['events'] }).run(options), /got '5'/);
  await assertInvalid(() => kafka.shareConsumer({ group: 'b', topics: ['events'] }).run(options), /got '5'/);
  await assertInvalid(() => kafka.admin.topics.create({ topic: 'new', partitions: untyped('3') }), /not '3'/);
});

void it('explains missing options, and `sasl: false`', async () => {
  for (const options of [undefined, 'localhost:9092']) {
    await assertInvalid(() => connect(untyped(options ?? null)), /such as `\{ brokers/);
    await assertInvalid(() => kafka.consumer(untyped(options)), /such as `\{ group/);
    await assertInvalid(() => kafka.shareConsumer(untyped(options)), /such as `\{ group/);
  }
  await assertInvalid(() => connect({ brokers, sasl: untyped(false) }), /`sasl` must be an object/);
});

void it('explains a record in the form of KafkaJS or node-rdkafka', async () => {
  const producer = kafka.producer();
  const send = (fields: object) => () => producer.send('events', { value: 'text', ...fields });
  await assertInvalid(send({ timestamp: '1700000000000' }), /invalid record timestamp/);
  await assertInvalid(send({ headers: [{ name: 'value' }] }), /invalid record headers/);
  const request = untyped({ topic: 'events', messages: [{ value: 'text' }] });
  await assertInvalid(() => producer.send(request, untyped(undefined)), /sendMany\(topic, messages\)/);
  await assert.rejects(async () => await send({ value: {} })(), /topic\('events', \{ value: json\(\) \}\)/);
});

void it('runs a KafkaJS application whose config has strings, nulls and `sasl: false`', async (t) => {
  const config = { ssl: null, sasl: false, requestTimeout: '30000', retry: { retries: '3' } };
  const client = new Kafka({ brokers: [...brokers], logLevel: logLevel.NOTHING, ...(config as object) });
  const producer = client.producer(untyped({ allowAutoTopicCreation: 'true', metadataMaxAge: null }));
  const consumer = client.consumer(
    untyped({ groupId: 'c', sessionTimeout: '30000', heartbeatInterval: '4000' }),
  );
  t.after(() => Promise.all([producer.disconnect(), consumer.disconnect()]));
  await Promise.all([producer.connect(), consumer.connect()]);
  const admin = client.admin();
  t.after(() => admin.disconnect());
  await admin.createTopics(untyped({ topics: [{ topic: 'other' }], validateOnly: null, timeout: '30000' }));
  await producer.send({ topic: 'created', messages: [{ value: 'text' }] });
  await consumer.subscribe({ topic: 'created', fromBeginning: true });
  const received = Promise.withResolvers<string>();
  await consumer.run({ eachMessage: async ({ message }) => received.resolve(String(message.value)) });
  assert.equal(await received.promise, 'text');
});

void it("rejects node-rdkafka's second object of options", async () => {
  const options = { group: 'group', topics: ['events'] };
  const extra: [] = untyped([{ 'auto.offset.reset': 'earliest' }]);
  await assertInvalid(() => connect({ brokers }, ...extra), /only one argument/);
  await assertInvalid(() => kafka.producer({}, ...extra), /only one argument/);
  await assertInvalid(() => kafka.consumer(options, ...extra), /only one argument/);
  await assertInvalid(() => kafka.shareConsumer(options, ...extra), /only one argument/);
});

void it('rejects a record that names another topic, unless it was consumed from there', async () => {
  const producer = kafka.producer();
  const send = (fields: object) => producer.send('events', { value: 'text', ...fields });
  await assertInvalid(() => send({ topic: 'other' }), /names the topic other, but is sent to events/);
  await send({ topic: 'events' });
  await send({ topic: 'other', offset: 7 });
});

void it('rejects the options that would have no effect', async () => {
  const serde = {
    name: 'raw',
    serialize: (bytes: Uint8Array) => bytes,
    deserialize: (bytes: Uint8Array) => bytes,
  };
  await assertInvalid(() => custom(untyped({ ...serde, nullable: true })), /has no option `serde.nullable`/);
  await assertInvalid(() => json(untyped(undefined), { check: untyped('write') }), /'read' or 'both'/);
  await assertInvalid(() => topic('events', { value: untyped(json) }), /must be a serde/);
  await assertInvalid(() => connect({ brokers, signal: untyped(new AbortController()) }), /AbortSignal/);
  const consumer = kafka.consumer({ group: 'once', topics: ['events'] });
  const both = { transactionalId: 'a', producer: kafka.producer({ transactionalId: 'b' }) };
  for (const options of [both, {}])
    await assertInvalid(() => kafka.exactlyOnce(consumer, untyped({ handler() {}, ...options })), /either/);
});

void it('explains why connectors cannot start', async () => {
  await assertInvalid(() => startConnectors(untyped(undefined)), /`connectors`/);
  await assertInvalid(() => startConnectors(untyped({ connectors: {} })), /`kafka`/);
  await assertInvalid(() => startConnectWorker(untyped(undefined)), /`kafka`/);
  const listen = { host: '127.0.0.1', port: Number(brokers[0]!.split(':')[1]) };
  for (const options of [{}, { tls: { cert: 'cert.pem', key: 'key.pem' } }])
    await assert.rejects(startConnectWorker({ kafka, listen, ...options }), { code: 'LISTEN_FAILED' });
});

void it("gives a worker's internal topic its default name when its variable is not set", async () => {
  const topics = { configs: untyped(undefined), states: 'worker-states' };
  await using worker = await startConnectWorker({ kafka, listen: { host: '127.0.0.1', port: 0 }, topics });
  assert.equal(worker.status.reason, undefined);
  (await kafka.admin.topics.describe(['connect-configs', 'connect-offsets', 'worker-states'])).orThrow();
});

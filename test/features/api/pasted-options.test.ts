// Calls the client and the KafkaJS API as JavaScript applications do: with the text of environment variables,
// and with the arguments of other libraries.
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { connect } from '@moldau/client';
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
    await assertInvalid(() => connect(untyped(options)), /such as `\{ brokers/);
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

// Runs a typed stream processing application on the installed packages. Each package bundles its own copy of
// the client, so this shows that serdes, topics and errors work across the copies.
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { connect, deadLetter, json, string, topic } from '@moldau/client';
import { instrumentStreams } from '@moldau/otel';
import { SchemaRegistry } from '@moldau/registry';
import { streams, StreamsError, testDriver } from '@moldau/streams';
import { startBroker } from '@moldau/testing';

const broker = await startBroker({ topics: { clicks: { partitions: 2 }, views: {}, failed: {} } });
const kafka = connect(broker.connection);

/** Returns topics whose serdes have loaded nothing, so that each first throws SerdeNotReadyError. */
function defineTopics() {
  const registry = new SchemaRegistry({ url: broker.schemaRegistryUrl });
  const text = () => registry.avro<string>({ schema: '"string"' });
  const count = registry.avro<number>({ schema: '"int"' });
  return {
    clicks: topic('clicks', { key: text(), value: text() }),
    views: topic('views', { key: string(), value: count }),
  };
}

const { clicks, views } = defineTopics();
const logger = { info() {}, warn() {}, error() {} };
const app = streams(kafka, { id: 'stats', onFailure: deadLetter('failed'), logger });
instrumentStreams(app);
const counts = app
  .stream(clicks)
  .groupBy((page) => page.toUpperCase())
  .count({ name: 'counts' });
counts.to(views);
// @ts-expect-error -- the types flow from the client's topics through the operators
void (() => counts.to(clicks));

const producer = kafka.producer();
await producer.send('clicks', { value: 'not Avro' });
for (const key of ['ada', 'bob']) await producer.send(defineTopics().clicks, { key, value: '/home' });
await app.start();
for await (const { value } of kafka.consumer({
  assign: [{ topic: defineTopics().views, partition: 0 }],
  from: 'earliest',
}))
  if (value === 2) break;
for await (const { value } of kafka.consumer({
  assign: [{ topic: 'failed', partition: 0 }],
  from: 'earliest',
})) {
  assert.equal(Buffer.from(value!).toString(), 'not Avro');
  break;
}
while ((await counts.get('/HOME')) !== 2) await setTimeout(10);
assert.equal(app.status.counters.failed, 1);
await app.close();

// The client's error for a missing topic becomes an error of this package.
const incomplete = streams(kafka, { id: 'incomplete' });
incomplete.stream(topic('missing', { value: json() })).to(topic('out', { value: json() }));
await assert.rejects(
  incomplete.start(),
  (error) => error instanceof StreamsError && error.code === 'INVALID_TOPICS',
);

const driver = testDriver();
const unloaded = defineTopics();
// A Set is not JSON, so it needs the bundled devalue.
const pages = driver
  .stream(unloaded.clicks)
  .groupByKey()
  .aggregate({ name: 'pages', initial: () => new Set<string>(), add: (all, page) => all.add(page) });
await driver.send(unloaded.clicks, { key: 'ada', value: '/home' });
assert.deepEqual(await pages.get('ada'), new Set(['/home']));

await kafka.close();
await broker.close();
process.stdout.write('counted\n');

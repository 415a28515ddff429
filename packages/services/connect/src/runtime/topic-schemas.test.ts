// Tests against a real broker and registry.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import { type LoggedEvent, recordInto } from '../../test-support/recorded-log.ts';
import { startTestRegistry } from '../../test-support/test-registry.ts';
import { defineSink, defineSource } from '../api/connector.ts';
import type { SinkRecord } from '../api/writer-api.ts';
import { startConnectors } from '../process/start-connectors.ts';
import { convertRecords, type RawConsumerRecord } from '../sink/convert-records.ts';
import { findRegistry } from './registry-finder.ts';
import { classifyRecordError, serializeRecord } from '../source/source-record.ts';
import { TopicSchemas } from './topic-schemas.ts';

const jsonSchema = (properties: object) =>
  ({ schemaType: 'JSON', schema: JSON.stringify({ type: 'object', properties }) }) as const;
const CLICK = jsonSchema({ page: { type: 'string' }, count: { type: 'integer' } });
const ORDER = { schema: '{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}' };

test('follows new versions, and reports an outage of the registry', async () => {
  await using registry = await startTestRegistry();
  let nowMs = 0;
  const { clock } = SimulatedScheduler.fromSeed(1);
  const logged: LoggedEvent[] = [];
  const client = new RegistryClient({ url: registry.url });
  const schemas = new TopicSchemas(
    async () => ({ state: 'found', client }),
    { monotonic: () => nowMs, setTimer: (...args) => clock.setTimer(...args) },
    recordInto(logged),
  );
  const getLater = async () => ((nowMs += 60_000), await schemas.get('clicks'));
  assert.equal(await getLater(), undefined);
  await registry.client.register('clicks-value', CLICK);
  const first = await getLater();
  assert.equal(first?.id, 1);
  assert.equal(await getLater(), first);
  assert.deepEqual([schemas.get('clicks'), registry.requests], [first, 3]);

  await registry.client.register('clicks-value', jsonSchema({}));
  registry.status = 403;
  assert.equal(await getLater(), first);
  assert.match(schemas.warning!, /clicks, so a new version would not apply/);
  assert.deepEqual(
    logged.map(({ event }) => event),
    ['connector.schema_unavailable'],
  );
  await assert.rejects(async () => schemas.get('orders'), { name: 'RegistryUnavailableError' });

  registry.status = 200;
  await Promise.all([getLater(), schemas.get('orders')]);
  await waitUntil(() => schemas.warning === undefined);
  assert.equal((await schemas.get('clicks'))?.id, 2);
});

test('a source writes nothing that a rule would encrypt, and no record is rejected for it', async () => {
  await using registry = await startTestRegistry();
  const ruleSet = { domainRules: [{ name: 'hide', kind: 'TRANSFORM', mode: 'WRITEREAD', type: 'ENCRYPT' }] };
  await registry.client.register('orders-value', { ...ORDER, ruleSet });
  const topicSchemas = new TopicSchemas(
    async () => ({ state: 'found', client: registry.client }),
    SimulatedScheduler.fromSeed(1).clock,
    recordInto([]),
  );
  const conversion = { key: undefined, value: undefined, transform: undefined, topicSchemas };
  const serialize = async (value: unknown) => await serializeRecord({ value }, 'orders', conversion);
  for (const value of [{ id: 1 }, '{"id":1}'])
    await assert.rejects(serialize(value), (error: Error) => {
      assert.match(error.message, /rule of the type ENCRYPT/);
      return classifyRecordError(error) === undefined;
    });
  const encrypted = Buffer.from([0, 0, 0, 0, 1, 2]);
  assert.deepEqual((await serialize(encrypted))?.record.value, encrypted);
});

test('finds the registry only if it is served, used and reachable', async () => {
  const states: string[] = [];
  for (const config of [
    { 'moldau.schema.registry.enable': 'false' },
    { 'moldau.schema.registry.advertised.urls': 'http://127.0.0.1:1' },
  ] as Record<string, string>[]) {
    await using broker = await startBroker({ config });
    await using kafka = connect(broker.connection);
    const find = () =>
      findRegistry(kafka, undefined, new AbortController().signal).then(
        ({ state }) => state,
        ({ name }: Error) => name,
      );
    states.push(await find());
    await kafka.admin.topics.create('_schemas');
    states.push(await find());
  }
  assert.deepEqual(states, ['absent', 'absent', 'unused', 'RegistryUnavailableError']);
});

test('decodes a record with a schema that is new, also if the registry has moved', async () => {
  await using former = await startTestRegistry();
  await using current = await startTestRegistry();
  let { url } = former;
  const topicSchemas = new TopicSchemas(
    async () => ({ state: 'found', client: new RegistryClient({ url }) }),
    SimulatedScheduler.fromSeed(1).clock,
    recordInto([]),
  );
  assert.equal(await topicSchemas.get('orders'), undefined);
  former.status = 503;
  ({ url } = current);
  await current.client.register('orders-value', ORDER);

  const value = Uint8Array.of(0, 0, 0, 0, 1, 14);
  const record = { topic: 'orders', offset: 0, key: null, value, headers: new Map() };
  const conversion = { key: undefined, value: undefined, transform: undefined, topicSchemas };
  const convert = () =>
    convertRecords({ records: [record as unknown as RawConsumerRecord] }, conversion, () => assert.fail());
  await assert.rejects(convert(), { name: 'RegistryUnavailableError' });
  assert.deepEqual((await convert()).records[0]!.value, { id: 7 });
});

test('connectors without a converter follow the schemas of a secure cluster', async () => {
  await using broker = await startBroker({ secure: true, topics: { clicks: 1, orders: 1 } });
  const { tls, sasl } = broker.connection;
  const registry = new RegistryClient({ url: broker.schemaRegistryUrl, tls, auth: sasl });
  await using kafka = connect(broker.connection);
  await kafka.producer().send('clicks', { value: '{"page":404}' });
  await kafka.producer().send('orders', { value: '{"id":0}' });
  await registry.register('clicks-value', CLICK);
  await registry.register('orders-value', ORDER);

  const source = defineSource({
    name: 'events',
    doc: 'for the test',
    configDef: {},
    async open({ send }) {
      for (const value of [{ page: 1 }, '{"page":1}', Buffer.from('text')])
        await assert.rejects(send({ topic: 'clicks', value }), { name: 'DataError' });
      await send({ topic: 'clicks', value: { page: '/', count: undefined, other: true } });
      await send({ topic: 'orders', value: { id: 1 } });
      return { close: async () => {} };
    },
  });
  const written: Record<string, SinkRecord[]> = {};
  const sink = defineSink({
    name: 'memory',
    doc: 'for the test',
    aliases: ['org.example.MemorySinkConnector'],
    configDef: {},
    open: ({ name }) => ({ write: async (records) => void (written[name] ??= []).push(...records) }),
  });
  const clicks = { 'connector.class': 'memory', topics: 'clicks' };
  const sinks = {
    clicks,
    orders: { ...clicks, topics: 'orders' },
    java: { ...clicks, 'connector.class': 'org.example.MemorySinkConnector' },
    explicit: { ...clicks, 'value.converter': 'json' },
    located: {
      ...clicks,
      'value.converter.schema.registry.url': broker.schemaRegistryUrl,
      'value.converter.basic.auth.credentials.source': 'SASL_INHERIT',
    },
    cast: {
      ...clicks,
      transforms: 'cast',
      'transforms.cast.type': 'org.apache.kafka.connect.transforms.Cast$Value',
      'transforms.cast.spec': 'count:string',
    },
  };
  await using running = await startConnectors({
    kafka: broker.connection,
    plugins: [source, sink],
    connectors: { events: { 'connector.class': 'events', topic: 'clicks' }, ...sinks },
  });
  await waitUntil(() =>
    running.status.connectors.every(({ records, warning }) => records === 2 || warning !== undefined),
  );
  assert.deepEqual(
    running.status.connectors.flatMap(({ warning }) => warning ?? []),
    [],
  );

  assert.deepEqual(
    written.clicks!.map(({ value }) => value),
    [{ page: 404 }, { page: '/', other: true }],
  );
  assert.deepEqual(
    written.orders!.map(({ value, valueSchema }) => [value, valueSchema?.name]),
    [
      [{ id: 0 }, undefined],
      [{ id: 1 }, 'Order'],
    ],
  );
  const types = Object.keys(sinks).map((name) => {
    const [first, second] = written[name]!;
    assert.equal(first!.declaredSchema, second!.declaredSchema);
    return first!.declaredSchema?.fields!.map(({ type }) => type).join();
  });
  assert.deepEqual(types, ['string,int64', undefined, undefined, undefined, 'string,int64', 'string,string']);
});

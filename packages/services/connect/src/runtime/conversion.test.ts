// Tests configured converters and transforms against a real broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { waitUntil } from '@moldau/runtime/test-support';
import { defineSink, defineSource } from '../api/connector.ts';
import type { SinkRecord } from '../api/writer-api.ts';
import type { SourceRecord } from '../api/source-api.ts';
import { startConnectors } from '../process/start-connectors.ts';

/** In the form of a Kafka Connect config file. */
const TRANSFORMS = {
  transforms: 'drop,user,route,hide',
  'transforms.drop.type': 'org.apache.kafka.connect.transforms.Filter',
  'transforms.drop.predicate': 'tests',
  'transforms.user.type': 'org.apache.kafka.connect.transforms.HeaderFrom$Value',
  'transforms.user.fields': 'user',
  'transforms.user.headers': 'who',
  'transforms.user.operation': 'move',
  'transforms.route.type': 'org.apache.kafka.connect.transforms.RegexRouter',
  'transforms.route.regex': 'web-(.*)',
  'transforms.route.replacement': '$1',
  'transforms.hide.type': 'org.apache.kafka.connect.transforms.MaskField$Value',
  'transforms.hide.fields': 'card',
  predicates: 'tests',
  'predicates.tests.type': 'org.apache.kafka.connect.transforms.predicates.HasHeaderKey',
  'predicates.tests.name': 'test',
};
const PAID = { user: 'ann', card: '4111', sum: 5 };

async function runSink(broker: TestBroker, config: object, count: number): Promise<readonly SinkRecord[]> {
  const records: SinkRecord[] = [];
  const write = (all: readonly SinkRecord[]): Promise<void> => Promise.resolve(void records.push(...all));
  await using running = await startConnectors({
    kafka: { brokers: broker.brokers },
    plugins: [defineSink({ name: 'own', doc: 'for the test', configDef: {}, open: () => ({ write }) })],
    connectors: { shop: { 'connector.class': 'own', topics: 'web-paid', ...config } },
  });
  running.stopped.catch(() => {});
  await waitUntil(
    () =>
      running.status.connectors[0]!.records + running.status.connectors[0]!.skipped >= count ||
      running.status.connectors[0]!.state === 'failed',
  );
  return records;
}

void test('a sink receives transformed records, and dead letters name the stage that rejected a record', async () => {
  await using broker = await startBroker({ topics: { 'web-paid': 1, letters: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  const send = (value: string, headers = {}): Promise<unknown> =>
    kafka.producer().send('web-paid', { key: null, value: Buffer.from(value), headers });
  await send(JSON.stringify(PAID), { test: '1' });
  await send(JSON.stringify(PAID));
  await send('"no object"');
  await send(JSON.stringify({ ...PAID, sum: 6 }));
  const tolerant = { 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': 'letters' };
  const records = await runSink(broker, { ...TRANSFORMS, ...tolerant }, 4);
  assert.deepEqual(
    records.map(({ topic, offset, value, headers }) => [topic, offset, value, headers.text('who')]),
    [
      ['paid', 1, { card: '', sum: 5 }, 'ann'],
      ['paid', 3, { card: '', sum: 6 }, 'ann'],
    ],
  );
  for await (const deadLetter of kafka.consumer({
    assign: [{ topic: 'letters', partition: 0 }],
    from: 'earliest',
  })) {
    assert.equal(deadLetter.headers.text('__connect.errors.stage'), 'TRANSFORMATION');
    break;
  }
});

void test("a source's records pass through the transforms and get the JsonConverter envelope", async () => {
  await using broker = await startBroker({ topics: { paid: 1 } });
  const valueSchema = {
    type: 'struct',
    fields: [
      { field: 'user', type: 'string' },
      { field: 'card', type: 'string' },
      { field: 'sum', type: 'int32' },
    ],
  } as const;
  const records: readonly SourceRecord[] = [
    { value: PAID, valueSchema, headers: { test: '1' } },
    { value: PAID, valueSchema },
  ];
  const sent: boolean[] = [];
  const source = defineSource({
    name: 'own',
    doc: 'for the test',
    configDef: {},
    async open({ send }) {
      for (const record of records) sent.push((await send(record)) !== undefined);
      return { close: () => Promise.resolve() };
    },
  });
  const converter = { 'value.converter': 'org.apache.kafka.connect.json.JsonConverter' };
  await using running = await startConnectors({
    kafka: { brokers: broker.brokers },
    plugins: [source],
    connectors: { shop: { 'connector.class': 'own', topic: 'web-paid', ...TRANSFORMS, ...converter } },
  });
  assert.deepEqual(sent, [false, true]);
  assert.equal(running.status.connectors[0]!.records, 1);
  await using kafka = connect({ brokers: broker.brokers });
  for await (const { value, headers } of kafka.consumer({
    assign: [{ topic: 'paid', partition: 0 }],
    from: 'earliest',
  })) {
    assert.equal(headers.text('who'), 'ann');
    assert.deepEqual(JSON.parse(Buffer.from(value!).toString()), {
      schema: {
        type: 'struct',
        optional: false,
        fields: valueSchema.fields.slice(1).map((field) => ({ ...field, optional: false })),
      },
      payload: { card: '', sum: 5 },
    });
    break;
  }
});

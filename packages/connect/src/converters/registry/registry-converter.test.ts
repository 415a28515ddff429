// The converters against a small server that speaks the schema registry's API as Confluent documents it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { ExactNumber } from '../../data/exact-number.ts';
import { type Data, type DataSchema, TIMESTAMP } from '../../data/schema.ts';
import { checkSection } from '../../settings/check-section.ts';
import { type Converter, ConverterWaits } from '../converter.ts';
import { CONVERTERS } from '../known-converters.ts';
import { startTestRegistry, type TestRegistry } from '../../testing/test-registry.ts';

type RegistryName = 'avro' | 'protobuf' | 'json-schema';

function converter(
  name: RegistryName,
  { url }: TestRegistry,
  more: Readonly<Record<string, unknown>> = {},
): Converter {
  const problems: string[] = [];
  const definition = CONVERTERS.find((each) => each.name === name)!;
  const given = Object.fromEntries(
    Object.entries({ 'schema.registry.url': url, ...more }).map(([setting, value]) => [
      `value.converter.${setting}`,
      value,
    ]),
  );
  const settings = checkSection(
    'value.converter.',
    definition,
    given,
    { of: 'test', providers: new Map() },
    problems,
  );
  assert.deepEqual(problems, []);
  return definition.open(settings, { part: 'value', byClass: false, clock: new SimulatedClock() });
}

const AT = new Date(1_766_221_200_123);
const CLICK: DataSchema = {
  type: 'struct',
  name: 'shop.Click',
  fields: [
    { field: 'page', type: 'string' },
    { field: 'id', type: 'int64' },
    { field: 'price', type: 'double', optional: true },
    { field: 'at', type: 'int64', name: TIMESTAMP, version: 1 },
    { field: 'tags', type: 'array', items: { type: 'string' } },
    { field: 'counts', type: 'map', keys: { type: 'string' }, values: { type: 'int32' } },
    {
      field: 'buyer',
      type: 'struct',
      name: 'shop.Buyer',
      optional: true,
      fields: [{ field: 'city', type: 'string' }],
    },
  ],
};
const VALUE = {
  page: '/책',
  id: new ExactNumber('9007199254740993'),
  price: null,
  at: AT,
  tags: ['a', 'b'],
  counts: { x: 1 },
  buyer: { city: 'Seoul' },
};

for (const name of ['avro', 'protobuf', 'json-schema'] as const)
  void test(`${name}: what a source describes is registered once, and comes back as it was`, async () => {
    await using registry = await startTestRegistry();
    const sent = await converter(name, registry).write({ schema: CLICK, value: VALUE }, 'clicks');
    assert.equal(sent![0], 0);
    assert.deepEqual(registry.subjects, ['clicks-value']);
    const reading = converter(name, registry);
    const { value } = await reading.read(sent!, 'clicks');
    // JSON has no points in time.
    assert.deepEqual(value, name === 'json-schema' ? { ...VALUE, at: AT.toISOString() } : VALUE);
    const asked = registry.requests;
    assert.ok(!(reading.read(sent!, 'clicks') instanceof Promise));
    assert.equal(registry.requests, asked);
  });

void test('the newest schema of the subject is for sources that say nothing about their data', async () => {
  await using registry = await startTestRegistry();
  const value = { page: '/', n: 1 };
  const data: Data = { schema: undefined, value };
  const fields = [
    { name: 'page', type: 'string' },
    { name: 'n', type: ['null', 'int', 'string'], default: null },
  ];
  registry.add('clicks-value', 'AVRO', JSON.stringify({ type: 'record', name: 'Click', fields }));
  const plain = converter('avro', registry);
  assert.throws(
    () => plain.write(data, 'clicks'),
    /register a schema as clicks-value, and set "value.converter.use.latest.version" to true/,
  );
  const newest = converter('avro', registry, { 'use.latest.version': true });
  const sent = await newest.write({ schema: undefined, value: { page: '/', n: { int: 1 } } }, 'clicks');
  assert.deepEqual((await newest.read(sent!, 'clicks')).value, { page: '/', n: { int: 1, string: null } });
  const refused = async (value: unknown): Promise<unknown> =>
    newest.write({ schema: undefined, value }, 'clicks');
  await assert.rejects(
    refused({ page: '/', extra: 1 }),
    /it has a field "extra", and its schema Click has none/,
  );
  await assert.rejects(refused({ page: 7 }), /"page" has to be string, and is 7/);
});

void test('messages of Protobuf are found by their numbers, in files that import others', async () => {
  await using registry = await startTestRegistry();
  registry.add(
    'common.proto',
    'PROTOBUF',
    'syntax = "proto3"; package shop; message Money { int64 cents = 1; }',
  );
  const text = `syntax = "proto3"; package shop; import "common.proto";
    message Other { string x = 1; }
    message Outer { message Paid { Money sum = 1; oneof how { string card = 2; bool cash = 3; } Kind kind = 4; } enum Kind { NONE = 0; GIFT = 1; } }`;
  const references = [{ name: 'common.proto', subject: 'common.proto', version: 1 }];
  const id = registry.add('paid-value', 'PROTOBUF', text, references);
  // [1, 0]: the first message in the second one; then { sum: { cents: 5 }, cash: true, kind: GIFT }.
  const bytes = Buffer.from([0, 0, 0, 0, id, 4, 2, 0, 0x0a, 2, 0x08, 5, 0x18, 1, 0x20, 1]);
  const { value, schema } = await converter('protobuf', registry).read(bytes, 'paid');
  assert.deepEqual(value, { sum: { cents: 5 }, card: null, cash: true, kind: 'GIFT' });
  assert.equal(schema?.name, 'shop.Outer.Paid');
});

void test('a registry that is away is waited for; an unknown schema refuses the record', async () => {
  await using registry = await startTestRegistry();
  const of = converter('avro', registry);
  const read = async (id: number): Promise<unknown> => of.read(Buffer.from([0, 0, 0, 0, id, 0]), 'clicks');
  await assert.rejects(
    read(9),
    (error: Error) => !(error instanceof ConverterWaits) && /404.*not found/i.test(error.message),
  );
  registry.add('clicks-value', 'AVRO', '"string"');
  registry.status = 503;
  await assert.rejects(read(1), ConverterWaits);
  registry.status = 200;
  assert.deepEqual(await read(1), { schema: { type: 'string' }, value: '' });
  assert.throws(
    () => of.read(Buffer.from('{}'), 'clicks'),
    /does not begin with 0 and the number of a schema/,
  );
});

void test('logs in, and says which setting is wrong when it may not', async () => {
  await using registry = await startTestRegistry({ login: 'me:secret' });
  registry.add('clicks-value', 'AVRO', '"string"');
  const read = async (login: string): Promise<unknown> =>
    converter('avro', registry, {
      'basic.auth.credentials.source': 'USER_INFO',
      'basic.auth.user.info': login,
    }).read(Buffer.from([0, 0, 0, 0, 1, 2, 97]), 'clicks');
  assert.deepEqual(await read('me:secret'), { schema: { type: 'string' }, value: 'a' });
  await assert.rejects(read('me:wrong'), { name: 'ConnectorFailure', message: /basic.auth.user.info/ });
});

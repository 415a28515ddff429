// Tier: ci, because a converter checks its schema id after five seconds of real time.
// Tests the converters against the schema registry of a test broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import { writeFrame } from '@moldau/schemas/client/wire-format';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { type Data, type DataSchema, TIMESTAMP } from '@moldau/schemas/data/schema';
import { type Converter, RegistryUnavailableError } from '../converter.ts';
import { openConverter } from '../../../test-support/open-converter.ts';
import { startTestRegistry, type TestRegistry } from '../../../test-support/test-registry.ts';
import { registerExternalSchema } from './register-external-schema.ts';

type RegistryName = 'avro' | 'protobuf' | 'json-schema';

function converter(
  name: RegistryName,
  { url }: TestRegistry,
  overrides: Readonly<Record<string, unknown>> = {},
): Converter {
  return openConverter(name, { 'schema.registry.url': url, ...overrides });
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
  void test(`${name}: registers a source's schema once, and round-trips the value`, async () => {
    await using registry = await startTestRegistry();
    const sent = await converter(name, registry).write({ schema: CLICK, value: VALUE }, 'clicks');
    assert.equal(sent![0], 0);
    assert.deepEqual(await registry.client.listSubjects(), ['clicks-value']);
    const reading = converter(name, registry);
    const { value } = await reading.read(sent!, 'clicks');
    // A Protobuf Timestamp can hold nanoseconds, so it is read as text.
    assert.deepEqual(value, name === 'protobuf' ? { ...VALUE, at: AT.toISOString() } : VALUE);
    const requestsBefore = registry.requests;
    assert.ok(!(reading.read(sent!, 'clicks') instanceof Promise));
    assert.equal(registry.requests, requestsBefore);
  });

void test("writes schemaless records with the subject's latest schema if use.latest.version is set", async () => {
  await using registry = await startTestRegistry();
  const value = { page: '/', n: 1 };
  const data: Data = { schema: undefined, value };
  const fields = [
    { name: 'page', type: 'string' },
    { name: 'n', type: ['null', 'int', 'string'], default: null },
  ];
  await registry.client.register('clicks-value', {
    schema: JSON.stringify({ type: 'record', name: 'Click', fields }),
  });
  const plain = converter('avro', registry);
  assert.throws(
    () => plain.write(data, 'clicks'),
    /Register one under subject "clicks-value" and set value.converter.use.latest.version=true/,
  );
  const newest = converter('avro', registry, { 'use.latest.version': true });
  const sent = await newest.write({ schema: undefined, value: { page: '/', n: { int: 1 } } }, 'clicks');
  assert.deepEqual((await newest.read(sent!, 'clicks')).value, { page: '/', n: { int: 1, string: null } });
  const write = async (value: unknown): Promise<unknown> =>
    newest.write({ schema: undefined, value }, 'clicks');
  await assert.rejects(write({ page: '/', extra: 1 }), /Field "extra": The schema Click has no such field/);
  await assert.rejects(write({ page: 7 }), /Field "page": Expected a string, but found 7/);
});

void test('writes nothing with a schema that has an encryption rule', async () => {
  await using registry = await startTestRegistry();
  const rule = { name: 'pii', kind: 'TRANSFORM', mode: 'WRITEREAD', type: 'ENCRYPT', tags: ['PII'] };
  await registry.client.register('clicks-value', { schema: '"string"', ruleSet: { domainRules: [rule] } });
  const newest = converter('avro', registry, { 'use.latest.version': true });
  await assert.rejects(async () => newest.write({ schema: undefined, value: 'ada' }, 'clicks'), {
    name: 'ConnectorFailure',
    message: /unencrypted/,
  });
});

void test('resolves Protobuf message indexes in a schema with references', async () => {
  await using registry = await startTestRegistry();
  await registry.client.register('common.proto', {
    schemaType: 'PROTOBUF',
    schema: 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }',
  });
  const text = `syntax = "proto3"; package shop; import "common.proto";
    message Other { string x = 1; }
    message Outer { message Paid { Money sum = 1; oneof how { string card = 2; bool cash = 3; } Kind kind = 4; } enum Kind { NONE = 0; GIFT = 1; } }`;
  const references = [{ name: 'common.proto', subject: 'common.proto', version: 1 }];
  const { id } = await registry.client.register('paid-value', {
    schemaType: 'PROTOBUF',
    schema: text,
    references,
  });
  // The indexes [1, 0] select the first message inside the second. The body is { sum: { cents: 5 }, cash:
  // true, kind: GIFT }.
  const bytes = Buffer.from([0, 0, 0, 0, id, 4, 2, 0, 0x0a, 2, 0x08, 5, 0x18, 1, 0x20, 1]);
  const { value, schema } = await converter('protobuf', registry).read(bytes, 'paid');
  assert.deepEqual(value, { sum: { cents: 5 }, card: null, cash: true, kind: 'GIFT' });
  assert.equal(schema?.name, 'shop.Outer.Paid');
});

void test('retries if the registry is unavailable, and rejects a record with an unknown schema id', async () => {
  await using registry = await startTestRegistry();
  const instance = converter('avro', registry);
  const read = async (id: number): Promise<unknown> =>
    instance.read(Buffer.from([0, 0, 0, 0, id, 0]), 'clicks');
  // A producer could restore this id.
  await assert.rejects(read(9), RegistryUnavailableError);
  await assert.rejects(
    read(199),
    (error: Error) => !(error instanceof RegistryUnavailableError) && /404.*not found/i.test(error.message),
  );
  await registry.client.register('clicks-value', { schema: '"string"' });
  registry.status = 503;
  await assert.rejects(read(1), RegistryUnavailableError);
  registry.status = 200;
  assert.deepEqual(await read(1), { schema: { type: 'string' }, value: '' });
  assert.throws(() => instance.read(Buffer.from('{}'), 'clicks'), /does not start with the magic byte 0/);
});

void test('authenticates, and names the config to fix if the credentials are rejected', async () => {
  await using registry = await startTestRegistry({ credentials: 'me:secret' });
  await registry.client.register('clicks-value', { schema: '"string"' });
  const read = async (credentials: string): Promise<unknown> =>
    converter('avro', registry, {
      'basic.auth.credentials.source': 'USER_INFO',
      'basic.auth.user.info': credentials,
    }).read(Buffer.from([0, 0, 0, 0, 1, 2, 97]), 'clicks');
  assert.deepEqual(await read('me:secret'), { schema: { type: 'string' }, value: 'a' });
  await assert.rejects(read('me:wrong'), { name: 'AccessError', message: /basic.auth.user.info/ });
});

void test('retries on the next URL, and waits if a URL is not a registry', async () => {
  await using down = await startTestRegistry();
  await using up = await startTestRegistry();
  await up.client.register('clicks-value', { schema: '"string"' });
  const record = Buffer.from([0, 0, 0, 0, 1, 0]);
  down.status = 404;
  await assert.rejects(async () => converter('avro', down).read(record, 'clicks'), {
    name: 'AccessError',
  });
  down.status = 408;
  const both = openConverter('avro', { 'schema.registry.url': `${down.url},${up.url}` });
  assert.equal((await both.read(record, 'clicks')).value, '');
  assert.equal(down.requests, 2);
});

void test('fetches an invalid schema once, and rejects each of its records', async () => {
  await using registry = await startTestRegistry();
  const record = writeFrame(registry.inject('PROTOBUF', 'message {'), Uint8Array.of(0));
  const protobuf = converter('protobuf', registry);
  for (let attempt = 0; attempt < 2; attempt++)
    await assert.rejects(async () => protobuf.read(record, 'clicks'), {
      name: 'DataError',
      message: /Cannot use schema 1000000/,
    });
  assert.equal(registry.requests, 1);
});

void test('applies value.subject.name.strategy and use.schema.id', async () => {
  await using registry = await startTestRegistry();
  const strategy = 'io.confluent.kafka.serializers.subject.RecordNameStrategy';
  const data = { schema: CLICK, value: VALUE };
  const bytes = await converter('avro', registry, { 'value.subject.name.strategy': strategy }).write(
    data,
    'clicks',
  );
  assert.deepEqual(await registry.client.listSubjects(), ['shop.Click']);
  const byId = converter('avro', registry, { 'auto.register.schemas': false, 'use.schema.id': 1 });
  assert.deepEqual(await byId.write(data, 'other'), bytes);
  assert.deepEqual(await registry.client.listSubjects(), ['shop.Click']);
});

void test('registers its schema again after the registry has lost it', async () => {
  await using registry = await startTestRegistry();
  const clock = new SimulatedClock();
  const writing = openConverter('avro', { 'schema.registry.url': registry.url }, clock);
  const write = async () => (await writing.write({ schema: CLICK, value: VALUE }, 'clicks'))!;
  await write();
  await registry.client.deleteSubject('clicks-value');
  await registry.client.deleteSubject('clicks-value', { permanent: true });
  clock.advance(60_000);
  await write();
  await waitUntil(async () => (await registry.client.listSubjects()).length === 1);
  const { id } = await registry.client.getVersion('clicks-value');
  await waitUntil(async () => Buffer.from(await write()).readInt32BE(1) === id);
});

void test('restores the id of a record that it has written for a registry that has lost it', async () => {
  await using restored = await startTestRegistry();
  const lost = await startTestRegistry();
  const writing = openConverter('avro', { 'schema.registry.url': `${lost.url},${restored.url}` });
  const write = async () => (await writing.write({ schema: CLICK, value: VALUE }, 'clicks'))!;
  await lost.client.register('other', { schema: '"int"' });
  await write();
  await lost[Symbol.asyncDispose]();
  assert.equal(Buffer.from(await write()).readInt32BE(1), 2);
  await waitUntil(async () => (await restored.client.listSubjects()).length === 1);
  assert.equal((await restored.client.getVersion('clicks-value')).id, 2);
});

void test('accepts an external schema if another writer has turned off the compatibility meanwhile', async () => {
  await using registry = await startTestRegistry();
  const { client } = registry;
  const register = (schema: string) => client.register('t-value', { schema });
  await client.setConfig(undefined, { compatibilityLevel: 'BACKWARD' });
  await register('"int"');
  const { id } = await registerExternalSchema(client, 't-value', () =>
    register('"string"').catch(async (error: unknown) => {
      await client.setConfig('t-value', { compatibilityLevel: 'NONE' });
      throw error;
    }),
  );
  assert.equal((await client.getSchema(id)).schema, '"string"');
});

// Tier: ci, because it starts a broker with a schema registry.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { after, test } from 'node:test';
import { connect } from '@moldau/client';
import { encodeWithSchema } from '@moldau/schemas/client/record-encoder';
import { RegistryClient, type SchemaDefinition } from '@moldau/schemas/client/registry-client';
import { startBroker } from '@moldau/testing';
import { KafkaSource } from '../source/kafka-source.ts';
import { openTable } from './open-table.ts';
import type { ScanRequest, TableReference } from './table.ts';

const broker = await startBroker();
const kafka = connect(broker.connection);
const producer = kafka.producer();
const registry = new RegistryClient({ url: broker.schemaRegistryUrl });
after(async () => {
  await producer.close();
  await kafka.close();
  await broker.close();
});

type Bytes = string | Uint8Array | null;
type Input = Bytes | { key?: Bytes; value: Bytes; headers?: [string, Bytes][] };

async function createTopic(topic: string, inputs: readonly Input[]): Promise<void> {
  await kafka.admin.topics.create({ topic, partitions: 1 });
  const records = inputs.map((value) =>
    value === null || typeof value === 'string' || value instanceof Uint8Array ? { value } : value,
  );
  await Promise.all(records.map((record) => producer.send(topic, record)));
}

async function open(topic: string, options: TableReference['options'] = {}, schemas = registry) {
  const context = {
    source: new KafkaSource({ kafka, registry: schemas }),
    hasFileAccess: false,
    addProgress: () => {},
  };
  const table = await openTable({ kind: 'topic', arguments: [topic], options }, context);
  return {
    types: table.columns
      .filter(({ name }) => !name.startsWith('_'))
      .map(({ name, type }) => `${name} ${type.kind}`)
      .join(', '),
    notices: () =>
      table
        .notices()
        .map(({ message }) => message)
        .join('\n'),
    async column(name: string, request: Partial<ScanRequest> = {}): Promise<unknown[]> {
      const columns = [table.columns.findIndex((column) => column.name === name)];
      const chunks = await Readable.from(table.scan({ columns, bounds: {}, ...request })).toArray();
      return chunks.flatMap((chunk) => chunk.columns[0]!);
    },
  };
}

async function register(subject: string, schema: SchemaDefinition): Promise<(json: string) => Uint8Array> {
  const { id } = await registry.register(subject, schema);
  const resolved = await registry.resolve(schema);
  return (json) => encodeWithSchema(resolved, id, json);
}

const avro = (name: string, ...fields: object[]): SchemaDefinition => ({
  schema: JSON.stringify({ type: 'record', name, fields }),
});

test('reports unsampled data once, only where it matters, and with remedies that work', async () => {
  const usual = Array<string>(1100).fill('{"id":1,"n":1}');
  await createTopic('wide', [...usual, '{"id":1,"n":1.5,"rare":1}', '{"id"', null, ...usual, '{"new":true}']);
  const table = await open('wide');
  assert.equal(table.types, 'id bigint, n bigint, new boolean');
  assert.equal((await table.column('_offset')).length, 2204);
  await table.column('id', { bounds: { maxOffset: 1100 } });
  assert.equal(table.notices(), '');
  await Promise.all([table.column('n'), table.column('n')]);
  assert.match(table.notices(), /^1 record .*"n".*offset 1100.*_value.*\n1 record .*offset 1101.*'bytes'.*$/);
  await table.column('id', { hasWildcard: true });
  assert.match(table.notices(), /field "rare"/);

  const raw = await open('wide', { format: 'bytes' });
  assert.deepEqual((await raw.column('value')).slice(1101, 1103), [new TextEncoder().encode('{"id"'), null]);
});

test('merges Avro versions with references, defaults, wider types and ids in headers', async () => {
  await register('money', avro('Money', { name: 'cents', type: 'long' }));
  const first = await register('avro-value', avro('Order', { name: 'id', type: 'int' }));
  const second = await register('avro-value', {
    ...avro(
      'Order',
      { name: 'id', type: 'long' },
      { name: 'state', type: 'string', default: 'new' },
      { name: 'tip', type: ['null', 'Money'], default: null },
    ),
    references: [{ name: 'Money', subject: 'money', version: 1 }],
  });
  await createTopic('avro', []);
  assert.equal((await open('avro')).types, 'id bigint, state text, tip struct');
  const framed = second('{"id":9007199254740993,"state":"paid","tip":{"cents":5}}');
  await producer.send('avro', { value: first('{"id":1}') });
  await producer.send('avro', {
    value: framed.subarray(5),
    headers: { __value_schema_id: framed.subarray(0, 5) },
  });
  const table = await open('avro');
  assert.deepEqual(await table.column('id'), [1, 2n ** 53n + 1n]);
  assert.deepEqual(await table.column('state'), ['new', 'paid']);
  assert.deepEqual(await table.column('tip'), [null, [5]]);
  assert.equal(table.notices(), '');
});

test('applies the aliases and the structured defaults of the newest Avro schema', async () => {
  const record = (name: string, field: object) => ({ type: 'record', name, fields: [field] });
  const lines = (field: object) => ({ type: 'array', items: record('Line', { type: 'int', ...field }) });
  const first = await register('alias-value', avro('Order', { name: 'items', type: lines({ name: 'n' }) }));
  await register(
    'alias-value',
    avro(
      'Order',
      { name: 'lines', aliases: ['items'], type: lines({ name: 'count', aliases: ['n'] }) },
      { name: 'tags', type: { type: 'array', items: 'string' }, default: ['old'] },
      { name: 'fee', type: record('Fee', { name: 'cents', type: 'int', default: 5 }), default: {} },
    ),
  );
  await createTopic('alias', [first('{"items":[{"n":3}]}')]);
  const table = await open('alias');
  assert.equal(table.types, 'lines list, tags list, fee struct');
  assert.deepEqual(await table.column('lines', { hasWildcard: true }), [[[3]]]);
  assert.deepEqual([await table.column('tags'), await table.column('fee')], [[['old']], [[5]]]);
  assert.equal(table.notices(), '');
});

test('matches Protobuf fields by number, with zero values only for the same message', async () => {
  const proto = (subject: string, text: string) =>
    register(subject, { schemaType: 'PROTOBUF', schema: `syntax = "proto3"; ${text}` });
  const first = await proto('zero-value', 'message Hit { string url = 1; }');
  const other = await proto('other', 'message Other { string note = 1; }');
  await proto(
    'zero-value',
    `message Hit { string page = 1; int32 ms = 2; optional int32 age = 3; repeated bool flags = 4; Kind kind = 5; }
    enum Kind { VIEW = 0; }`,
  );
  await createTopic('zero', [first('{"url":"/"}'), other('{"note":"x"}')]);
  const table = await open('zero');
  assert.equal(table.types, 'page text, ms integer, age integer, flags list, kind text, note text');
  for (const [name, value] of Object.entries({ page: '/', ms: 0, age: null, flags: [], kind: 'VIEW' }))
    assert.deepEqual(await table.column(name, { hasWildcard: true }), [value, null]);
  assert.equal(table.notices(), '');
});

test('reads uint64 and timestamps from Protobuf', async () => {
  const schema = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Hit { uint64 id = 1; google.protobuf.Timestamp at = 2; } message Other { bool unused = 1; }`;
  const encode = await register('proto-value', { schemaType: 'PROTOBUF', schema });
  await createTopic('proto', [encode('{"id":18446744073709551615,"at":"1970-01-01T00:00:00.000007Z"}')]);
  const table = await open('proto');
  assert.equal(table.types, 'id decimal, at timestamptz');
  assert.deepEqual([await table.column('id'), await table.column('at')], [[2n ** 64n - 1n], [7]]);
});

test('has columns for the declared and the undeclared properties of a JSON Schema', async () => {
  const schema = JSON.stringify({ properties: { price: { type: 'number' }, paid: { type: 'boolean' } } });
  const encode = await register('declared-value', { schemaType: 'JSON', schema });
  await createTopic('declared', [encode('{"price":20,"note":"x"}')]);
  assert.equal((await open('declared')).types, 'price decimal, paid boolean, note text');
});

test("unwraps Connect's envelope beside plain JSON", async () => {
  const value = '{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":2}}';
  await createTopic('envelope', ['{"id":1}', { key: value, value }, null, 'null']);
  const table = await open('envelope');
  assert.deepEqual(await table.column('id'), [1, 2, null, null]);
  assert.deepEqual(await table.column('_key'), [null, '{"id":2}', null, null]);
  assert.deepEqual(await table.column('_value'), ['{"id":1}', '{"id":2}', null, 'null']);
});

test('reports an unknown schema, and fails in a registry outage only if the topic needs it', async () => {
  const unknown = Uint8Array.of(0, 0, 0, 9, 9, 2);
  await createTopic('unknown', [{ key: unknown, value: unknown }]);
  const table = await open('unknown');
  assert.deepEqual([await table.column('_value'), await table.column('_key')], [[null], [null]]);
  assert.match(table.notices(), /a value .*2313.*\n.*a _key .*2313/);
  const unreachable = new RegistryClient({ url: 'http://127.0.0.1:1' });
  await assert.rejects(open('unknown', {}, unreachable), { code: 'CLUSTER_UNAVAILABLE' });
  await createTopic('plain', ['{"id":1}']);
  assert.equal((await open('plain', {}, unreachable)).types, 'id bigint');
});

test('reads text, binary data, keys and repeated headers', async () => {
  const seven = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 7);
  const key = (await register('lines-key', { schema: '"string"' }))('"kim"');
  await createTopic('lines', [
    {
      key,
      value: '404',
      headers: [
        ['a', '1'],
        ['a', '2'],
      ],
    },
    { key: seven, value: 'not found' },
  ]);
  const lines = await open('lines');
  assert.deepEqual(await lines.column('value'), ['404', 'not found']);
  assert.deepEqual(await lines.column('_key'), ['kim', '0x0000000000000007']);
  assert.deepEqual(await lines.column('_headers'), [[['a', '2']], []]);
  assert.equal((await lines.column('_header_list')).flat().length, 2);
  assert.equal(lines.notices(), '');
  await createTopic('counts', [{ key: seven, value: seven }]);
  assert.equal((await open('counts')).types, 'value bytes');
  const counts = await open('counts', { format: 'int64', key_format: 'int64' });
  assert.deepEqual([await counts.column('_key'), await counts.column('value')], [[7], [7]]);
});

test('rejects unknown options and values', async () => {
  await assert.rejects(open('any', { formats: 'text' }), { code: 'INVALID_QUERY', message: /key_format/ });
  await assert.rejects(open('any', { format: 'xml' }), { code: 'INVALID_QUERY', message: /int64/ });
});

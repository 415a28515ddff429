import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SchemaType } from '../language.ts';
import { createJsonEncoder } from './record-encoder.ts';
import type { ResolvedSchema } from './registry-client.ts';
import { createSchemaDecoder } from './schema-decoder.ts';

const source = (type: SchemaType, schema: unknown): ResolvedSchema => ({
  type,
  text: typeof schema === 'string' ? schema : JSON.stringify(schema),
  references: [],
});

async function roundTrip(schema: ResolvedSchema, json: string, message?: string): Promise<string> {
  return (await createSchemaDecoder(schema)).toJson(createJsonEncoder(schema, message)(json));
}

const AVRO = source('AVRO', {
  type: 'record',
  name: 'Order',
  fields: Object.entries({
    id: 'long',
    total: { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 },
    at: { type: 'long', logicalType: 'timestamp-micros' },
    day: { type: 'int', logicalType: 'date' },
    raw: 'bytes',
    ratios: { type: 'array', items: 'float' },
    choice: ['string', 'long'],
    next: ['null', 'Order'],
  }).map(([name, type]) => ({ name, type })),
});
const order = (next: string): string =>
  '{"id":9223372036854775807,"total":12345678901234567890.10,"at":"2026-01-02T03:04:05.678901Z","day":"2026-01-02",' +
  `"raw":"AP8=","ratios":[0.1,2.0,"NaN"],"choice":{"string":null,"long":-9007199254740993},"next":${next}}`;

const PROTO = source(
  'PROTOBUF',
  `syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
   message Order {
     message Item { sint64 count = 1; }
     uint64 id = 1; bytes raw = 2; map<int64, string> names = 3; google.protobuf.Timestamp at = 4;
     google.protobuf.Struct extra = 5; oneof payment { string card = 6; State state = 7; }
   }
   enum State { NEW = 0; }`,
);

test('encodes the JSON that the decoder prints, with every digit', async () => {
  const message =
    '{"id":18446744073709551615,"raw":"AP8=","names":[[9007199254740993,"a"]],"at":"2026-01-02T03:04:05.678901234Z",' +
    '"extra":{"a":[true,null,"b"]},"card":null,"state":"NEW"}';
  for (const [schema, json] of [
    [AVRO, order(order('null'))],
    [source('AVRO', '"bytes"'), '"AP8="'],
    [source('AVRO', '"string"'), '"o-1"'],
    [PROTO, message],
    [source('JSON', { type: 'object' }), '{"id":18446744073709551615,"total":1.10}'],
  ] as const)
    assert.equal(await roundTrip(schema, json), json);
});

test('selects a nested Protobuf message by name', async () => {
  assert.equal(await roundTrip(PROTO, '{"count":-1}', 'Item'), '{"count":-1}');
  assert.throws(() => createJsonEncoder(PROTO, 'Missing'), /no message Missing/);
  assert.throws(() => createJsonEncoder(AVRO, 'Order'), /Only Protobuf/);
});

test('rejects a value that does not match, and names the field', () => {
  assert.throws(() => createJsonEncoder(AVRO)(order('{"id":1.5}')), /Field "next.id"/);
  assert.throws(() => createJsonEncoder(PROTO)('{"idd":1}'), /Field "idd"/);
  assert.throws(() => createJsonEncoder(source('AVRO', '"string"'))('{}'), /Expected a string/);
  const json = source('JSON', { properties: { id: { type: 'integer' } } });
  assert.throws(() => createJsonEncoder(json)('{"id":"a"}'), /#\/id/);
});

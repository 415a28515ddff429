import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson } from '../data/json.ts';
import type { SchemaType } from '../language.ts';
import { createSchemaDecoder } from './schema-decoder.ts';
import { createTopicSchema } from './topic-schema.ts';
import { readFrame } from './wire-format.ts';

async function encoderOf(type: SchemaType, text: string): Promise<(json: string) => Buffer> {
  const schema = await createTopicSchema({ type, text, references: [] }, 7);
  return (json) => Buffer.from(schema.encode({ schema: undefined, value: parseJson(json) }));
}

const CLICK = JSON.stringify({
  type: 'object',
  properties: {
    ids: { type: 'array', items: { type: 'integer' } },
    at: { type: 'string', format: 'date-time' },
    price: { type: 'number', multipleOf: 0.01 },
    ratio: { type: 'number' },
  },
});

test('keeps the digits and the undeclared properties of JSON', async () => {
  const json = '{"ids":[9007199254740993],"price":19.90,"at":"2026-03-01T12:30:00+09:00","other":{"a":1}}';
  assert.equal((await encoderOf('JSON', CLICK))(json).toString(), json);
});

test('rejects JSON that violates the schema, or that its declared type cannot hold', async () => {
  const encode = await encoderOf('JSON', CLICK);
  for (const [json, message] of [
    ['{"price":0.001}', /price: Expected a multiple/],
    ['{"price":1e36}', /"price": Expected a number below/],
    ['{"ids":[1,1e19]}', /"ids\[1\]".*int64/],
    ['{"ratio":1e999}', /"ratio"/],
    ['{"at":"2016-12-31T23:59:60Z"}', /"at"/],
    ['{"at":"2026-03-01 12:30:00+23:00"}', /"at"/],
  ] as const)
    assert.throws(() => encode(json), { name: 'DataError', message });
});

for (const [type, text] of [
  [
    'AVRO',
    `{"type":"record","name":"C","fields":[{"name":"page","type":["null","string"]},
      {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`,
  ],
  [
    'PROTOBUF',
    `syntax = "proto3"; import "google/protobuf/timestamp.proto";
     message C { string page = 1; google.protobuf.Timestamp at = 2; }`,
  ],
] as const)
  test(`encodes JSON as ${type}, and rejects a property that would be lost`, async () => {
    const encode = await encoderOf(type, text);
    const json = '{"page":"/","at":"2026-03-01T12:30:00.001Z"}';
    const { schemaId, body } = readFrame(encode(json));
    const decoder = await createSchemaDecoder({ type, text, references: [] });
    assert.deepEqual([schemaId, decoder.toJson(body)], [7, json]);
    assert.throws(() => encode(json.replace('{', '{"other":1,')), /"other".*would be lost/);
  });

test("accepts the names and the values of Protobuf's JSON format", async () => {
  const encode = await encoderOf(
    'PROTOBUF',
    `syntax = "proto3"; enum Kind { VIEW = 0; ORDER = 1; }
     message C { int64 user_id = 1; repeated C sub_events = 2; Kind kind = 3; }`,
  );
  assert.deepEqual(
    encode('{"userId":"9007199254740993","subEvents":[{"userId":"2"}],"kind":"ORDER"}'),
    encode('{"user_id":9007199254740993,"sub_events":[{"user_id":2}],"kind":"ORDER"}'),
  );
  assert.throws(() => encode('{"userId":1,"user_id":2}'), /"userId".*would be lost/);
});

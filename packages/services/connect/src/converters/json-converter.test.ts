import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { type Data, DECIMAL, TIMESTAMP } from '@moldau/schemas/data/schema';
import { openConverter } from '../../test-support/open-converter.ts';
import type { Converter } from './converter.ts';

function converter(schemas: boolean | undefined, byClass = false, format = 'BASE64'): Converter {
  return openConverter(byClass ? 'JsonConverter' : 'json', {
    'schemas.enable': schemas,
    'decimal.format': format,
  });
}

const read = (text: string, instance = converter(false)): unknown =>
  (instance.read(Buffer.from(text), 't') as Data).value;
const written = (data: Data, instance = converter(false)): string =>
  Buffer.from(instance.write(data, 't') as Uint8Array).toString();

void test('preserves large integers in a round trip', () => {
  const text = '{"id":9007199254740993,"small":-12,"list":[1234567890123456789]}';
  const value = read(text) as { id: unknown };
  assert.ok(value.id instanceof ExactNumber);
  assert.equal(JSON.stringify(value), text);
  assert.equal(written({ schema: undefined, value }), text);
});

void test('uses the envelope by default with the Java class name, but not with the name json', () => {
  const text = '{"schema":{"type":"string"},"payload":"x"}';
  assert.equal(read(text, converter(undefined, true)), 'x');
  assert.deepEqual(read(text, converter(undefined)), JSON.parse(text));
  assert.throws(() => read('"x"', converter(true)), /set "value.converter.schemas.enable" to false/);
});

void test("decodes and encodes logical types according to the envelope's schema", () => {
  const fields = [
    { field: 'at', type: 'int64', name: TIMESTAMP, version: 1 },
    { field: 'amount', type: 'bytes', name: DECIMAL, version: 1, parameters: { scale: '2' } },
    { field: 'raw', type: 'bytes', optional: true },
    { field: 'counts', type: 'map', keys: { type: 'int32' }, values: { type: 'string' } },
    { field: 'note', type: 'string', default: 'none' },
  ];
  const payload = { at: 1_766_221_200_123, amount: '/2o=', raw: null, counts: [[7, 'x']], note: null };
  const text = JSON.stringify({ schema: { type: 'struct', fields }, payload });
  const instance = converter(true);
  const data = instance.read(Buffer.from(text), 't') as Data;
  assert.deepEqual(data.value, {
    at: new Date(1_766_221_200_123),
    amount: new ExactNumber('-1.50'),
    raw: null,
    counts: new Map([[7, 'x']]),
    note: 'none',
  });
  assert.deepEqual(JSON.parse(written(data, instance)), {
    schema: JSON.parse(
      JSON.stringify({ type: 'struct', fields }, (_, item: object) =>
        item?.constructor === Object && 'type' in item ? { optional: false, ...item } : item,
      ),
    ),
    payload: { ...payload, note: 'none' },
  });
  assert.match(written(data, converter(false, false, 'NUMERIC')), /"amount":-1.50/);
  // Equal schemas are the same object, so that transforms compute their output schema only once.
  assert.equal((instance.read(Buffer.from(text), 't') as Data).schema, data.schema);
});

void test('names the field that does not fit its schema', () => {
  const schema = {
    type: 'struct',
    fields: [{ field: 'a', type: 'struct', fields: [{ field: 'b', type: 'int32' }] }],
  };
  const text = (b: unknown): string => JSON.stringify({ schema, payload: { a: { b } } });
  assert.throws(() => read(text('x'), converter(true)), /Field "a.b": Expected an integer, but found "x"/);
  assert.throws(() => read(text(null), converter(true)), /Field "a.b": A value of type int32 is required/);
});

void test('keeps every digit of a NUMERIC decimal', () => {
  const schema = `{"type":"bytes","optional":false,"name":"${DECIMAL}","version":1,"parameters":{"scale":"18"}}`;
  const text = `{"schema":${schema},"payload":1.123456789012345678}`;
  const numeric = converter(true, false, 'NUMERIC');
  assert.equal(written(numeric.read(Buffer.from(text), 't') as Data, numeric), text);
});

void test('rejects an invalid schema in the envelope', () => {
  for (const schema of [
    7,
    { type: 'constructor' },
    { type: 'array' },
    { type: 'struct', fields: [{ type: 'int8' }] },
    { type: 'struct', fields: [1, 2].map(() => ({ field: 'a', type: 'int8' })) },
    { type: 'int8', optional: true, default: 'x' },
    { type: 'bytes', optional: true, name: DECIMAL, parameters: { scale: '2000000000' } },
  ])
    assert.throws(() => read(JSON.stringify({ schema, payload: null }), converter(true)), {
      name: 'DataError',
    });
});

void test('reads records without an envelope if schema.content is set', () => {
  const fixed = openConverter('JsonConverter', {
    'schema.content': `{"type":"int64","name":"${TIMESTAMP}"}`,
  });
  assert.deepEqual(read('5', fixed), new Date(5));
});

void test('decimal.format=NUMERIC applies to defaults, and keeps a negative scale in the exponent', () => {
  const numeric = converter(true, false, 'NUMERIC');
  const schema = { type: 'bytes', name: DECIMAL, parameters: { scale: '-2' }, default: 'Aw==' } as const;
  const text = written({ schema, value: new ExactNumber('1200') }, numeric);
  assert.match(text, /"default":3E\+2\},"payload":12E\+2\}$/);
  assert.equal(String(read(text, numeric)), '1200');
});

void test("as the delegate of Debezium's BinaryDataConverter, it writes everything but bytes", async () => {
  const binary = openConverter('io.debezium.converters.BinaryDataConverter', {
    'delegate.converter.type': 'JsonConverter',
    'delegate.converter.type.schemas.enable': false,
  });
  for (const value of [Buffer.from('{"a":1}'), { a: 1 }])
    assert.equal(Buffer.from((await binary.write({ schema: undefined, value }, 't'))!).toString(), '{"a":1}');
});

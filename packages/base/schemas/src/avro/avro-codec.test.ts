import assert from 'node:assert/strict';
import { test } from 'node:test';
import avsc from 'avsc';
import fc from 'fast-check';
import { unicodeText } from '../../test-support/unicode-text.ts';
import { DataError } from '../data/data-error.ts';
import { ExactNumber } from '../data/exact-number.ts';
import { temporalText } from '../data/logical-type.ts';
import { stringifyJson } from '../data/payload.ts';
import { avroFormat } from './avro-codec.ts';
import { AvroWriter } from './avro-binary.ts';
import type { Codec } from '../codec/codec.ts';

const createCodec = (schema: unknown): Codec =>
  avroFormat().createCodec({ text: JSON.stringify(schema), references: [] });
const record = (fields: readonly object[], attributes: object = {}): object => ({
  type: 'record',
  name: 'R',
  fields,
  ...attributes,
});
const read = (schema: unknown, ...bytes: number[]): unknown =>
  createCodec(schema).read(Uint8Array.from(bytes)).value;
const write = (schema: unknown, value: unknown): number[] => [
  ...createCodec(schema).write({ schema: undefined, value }),
];

function long(value: number | bigint): number[] {
  const writer = new AvroWriter();
  writer.long(value);
  return [...writer.finish()];
}

const TREE = record([
  { name: 'id', type: 'int' },
  { name: 'parent', type: ['null', 'R'] },
]);
const EVERYTHING = record([
  ...['boolean', 'int', 'long', 'float', 'double', 'bytes', 'string', 'null'].map((type) => ({
    name: `a_${type}`,
    type,
  })),
  { name: 'symbol', type: { type: 'enum', name: 'E', symbols: ['A', 'B'] } },
  { name: 'hash', type: { type: 'fixed', name: 'F', size: 3 } },
  { name: 'list', type: { type: 'array', items: ['null', 'int', 'E', 'F'] } },
  { name: 'map', type: { type: 'map', values: 'string' } },
  { name: 'next', type: ['null', 'R'] },
]);

void test('re-encodes what avsc writes to the same bytes', () => {
  const type = avsc.Type.forSchema(EVERYTHING as avsc.Schema, { wrapUnions: true });
  const codec = createCodec(EVERYTHING);
  const node = fc.record({
    a_boolean: fc.boolean(),
    a_int: fc.integer(),
    a_long: fc.integer({ min: -(2 ** 51), max: 2 ** 51 }),
    a_float: fc.float({ noNaN: true }),
    a_double: fc.double({ noNaN: true }),
    a_bytes: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    a_string: unicodeText(),
    a_null: fc.constant(null),
    symbol: fc.constantFrom('A', 'B'),
    hash: fc.constant(Buffer.of(1, 2, 3)),
    list: fc.array(fc.constantFrom(null, { int: -1 }, { E: 'B' }, { F: Buffer.of(0, 0, 255) })),
    map: fc.dictionary(fc.constantFrom('a', 'b'), fc.string()),
    next: fc.constant(null),
  });
  fc.assert(
    fc.property(node, node, (outer, inner) => {
      const bytes = type.toBuffer({ ...outer, next: { R: inner } });
      const data = codec.read(bytes);
      assert.deepEqual(data.value, {
        ...(data.value as object),
        a_long: outer.a_long,
        a_string: outer.a_string,
      });
      assert.deepEqual(Buffer.from(codec.write(data)), bytes);
    }),
  );
});

void test('accepts a union default of either branch, and ignores an invalid default', () => {
  for (const [type, fallback, expected] of [
    [['null', 'string'], '', [2, 0]],
    [['string', 'null'], null, [2]],
    [['long', 'null'], 0, [0, 0]],
    [['null', 'string'], 7, [0]],
  ] as const)
    assert.deepEqual(write(record([{ name: 'a', type, default: fallback }]), {}), expected);
  assert.deepEqual(read(record([{ name: 'a', type: 'int', default: null }]), 2), { a: 1 });
});

void test('accepts names that older versions of Avro did not check', () => {
  const schema = record([{ name: 'order-id', type: 'int' }], { namespace: 'shop.order-service' });
  assert.equal(createCodec(schema).read(Uint8Array.of(2)).schema?.name, 'shop.order-service.R');
  assert.deepEqual(read(schema, 2), { 'order-id': 1 });
});

void test('decodes a recursive record as nested JSON', () => {
  const { schema, value } = createCodec(TREE).read(Uint8Array.of(2, 2, 4, 2, 6, 0));
  assert.equal(schema?.fields?.[1]?.type, 'json');
  assert.equal(stringifyJson(value, schema), '{"id":1,"parent":{"id":2,"parent":{"id":3,"parent":null}}}');
});

void test('accepts a schema whose expansion is exponential', () => {
  let schema = record([], { name: 'R0' });
  for (let level = 1; level <= 40; level++)
    schema = record(
      [
        { name: 'a', type: ['null', schema] },
        { name: 'b', type: ['null', `R${level - 1}`] },
      ],
      { name: `R${level}` },
    );
  assert.deepEqual(read(schema, 0, 0), { a: null, b: null });
});

void test("keeps the unit of Avro's and Debezium's timestamps", () => {
  const bytes = Uint8Array.from(long(Date.UTC(1971, 5, 15) * 1000 + 1));
  for (const [attributes, text] of [
    [{ logicalType: 'timestamp-micros' }, '1971-06-15T00:00:00.000001Z'],
    [{ logicalType: 'local-timestamp-micros' }, '1971-06-15T00:00:00.000001'],
    [{ 'connect.name': 'io.debezium.time.MicroTimestamp' }, '1971-06-15T00:00:00.000001'],
  ] as const) {
    const data = createCodec({ type: 'long', ...attributes }).read(bytes);
    assert.equal(temporalText(data.schema!, data.value), text);
    const nanos = createCodec({ type: 'long', logicalType: 'timestamp-nanos' });
    assert.equal(
      temporalText(nanos.read(nanos.write(data)).schema!, nanos.read(nanos.write(data)).value),
      '1971-06-15T00:00:00.000001Z',
    );
    assert.throws(
      () => createCodec({ type: 'long', logicalType: 'timestamp-millis' }).write(data),
      /losing precision/,
    );
  }
});

void test('sign-extends a fixed decimal, and rejects one that exceeds its precision', () => {
  const schema = { type: 'fixed', name: 'F', size: 4, logicalType: 'decimal', precision: 4, scale: 2 };
  assert.deepEqual(write(schema, -0.01), [255, 255, 255, 255]);
  assert.deepEqual(read(schema, 255, 255, 255, 255), new ExactNumber('-0.01'));
  assert.throws(() => write(schema, 100), /precision 4/);
});

void test('rejects a few bytes that declare a huge value', () => {
  const huge = long(2 ** 31);
  for (const items of ['null', 'int', record([])])
    assert.throws(() => read({ type: 'array', items }, ...huge, 0), /elements and fields/);
  assert.throws(() => read({ type: 'map', values: 'null' }, ...huge), /elements and fields/);
  assert.throws(() => read('string', ...huge), /needs 2147483648 bytes/);
  assert.throws(() => read(TREE, ...Array.from({ length: 1000 }, () => 2)), /nested more than/);
  assert.throws(() => read(record([{ name: 'self', type: 'R' }])), /nested more than/);
  const decimal = { type: 'bytes', logicalType: 'decimal', precision: 2e9, scale: 2e9 };
  assert.deepEqual(read(decimal, 1), Uint8Array.of(1));
});

void test('rejects map entries whose expansion is exponential', () => {
  let items: unknown = 'int';
  let name = 'int';
  for (let level = 0; level < 18; name = `E${level++}`)
    items = record(
      [
        { name: 'key', type: { type: 'array', items } },
        { name: 'value', type: { type: 'array', items: name } },
      ],
      { name: `E${level}`, 'connect.internal.type': 'MapEntry' },
    );
  assert.throws(() => createCodec({ type: 'array', items }), /more than 20000 fields/);
});

void test('throws only DataError for arbitrary bytes', () => {
  const codec = createCodec(EVERYTHING);
  fc.assert(
    fc.property(fc.uint8Array({ max: 3, minLength: 20, maxLength: 60 }), fc.uint8Array(), (start, rest) => {
      try {
        codec.read(Buffer.concat([start, rest]));
      } catch (error) {
        assert.ok(error instanceof DataError, error as Error);
      }
    }),
    { numRuns: 1000 },
  );
});

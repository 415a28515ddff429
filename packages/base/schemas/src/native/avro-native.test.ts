// Compares the bytes and the schema resolution with those of avsc.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import avsc from 'avsc';
import fc from 'fast-check';
import { unicodeText } from '../../test-support/unicode-text.ts';
import { AvroNativeCodec } from './avro-native.ts';
import type { NativeOptions } from './native-codec.ts';

const codec = (schema: unknown, options: NativeOptions = {}) =>
  new AvroNativeCodec({ text: JSON.stringify(schema), references: [] }, options);
const reference = (schema: unknown) => avsc.Type.forSchema(schema as avsc.Schema);
const record = (fields: Record<string, unknown>, name = 'R', rest: Record<string, object> = {}) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type, ...rest[field] })),
});
const logical = (type: string, logicalType: string, rest = {}) => ({ type, logicalType, ...rest });
const resolve = (writer: unknown, reader: unknown, value: unknown): unknown =>
  codec(writer).decoder(codec(reader))(codec(writer).encode(value));

test('writes the same bytes as avsc, and reads them back', () => {
  const schema = record({
    int: 'int',
    long: 'long',
    double: 'double',
    text: ['null', 'string', 'boolean', { type: 'array', items: 'int' }],
    blob: 'bytes',
    kind: { type: 'enum', name: 'shop.Kind', symbols: ['A', 'B'] },
    either: ['null', 'string', 'shop.Kind'],
    counts: { type: 'map', values: 'int' },
    next: ['null', 'R'],
  });
  const { value } = fc.letrec((tie) => ({
    value: fc.record(
      {
        int: fc.integer(),
        long: fc.integer({ min: -(2 ** 51), max: 2 ** 51 }),
        double: fc.double(),
        text: fc.oneof(fc.constant(null), unicodeText(), fc.boolean(), fc.array(fc.integer())),
        blob: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
        kind: fc.constantFrom('A', 'B'),
        either: fc.constantFrom(null, { string: 'A' }, { 'shop.Kind': 'A' }),
        counts: fc.dictionary(fc.stringMatching(/^[a-z]*$/), fc.integer(), { noNullPrototype: true }),
        next: fc.option(tie('value'), { maxDepth: 2 }),
      },
      { noNullPrototype: true },
    ),
  }));
  const [ours, theirs] = [codec(schema, { longs: 'number' }), reference(schema)];
  fc.assert(
    fc.property(value, (input) => {
      assert.deepEqual(Buffer.from(ours.encode(input)), theirs.toBuffer(input));
      assert.deepEqual(ours.decoder()(theirs.toBuffer(input)), input);
    }),
  );
});

test('keeps all 64 bits of a long, and rejects it if longs are numbers', () => {
  const long = codec('long');
  fc.assert(
    fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), (value) => {
      assert.equal(long.decoder()(long.encode(value)), value);
    }),
  );
  for (const value of [2 ** 52 - 1, -(2 ** 52) + 1, 2 ** 53 - 1])
    assert.deepEqual(long.encode(value), long.encode(BigInt(value)));
  assert.throws(() => codec('long', { longs: 'number' }).decoder()(long.encode(2n ** 53n)), /does not fit/);
});

test('maps logical types to a Date or to text', () => {
  const uuid = '89791762-2336-4186-9674-299b90a802e2';
  for (const [schema, value, raw] of [
    [logical('long', 'timestamp-millis'), new Date(1_766_221_200_123), 1_766_221_200_123],
    [logical('long', 'timestamp-micros'), '2025-12-20T09:00:00.123456Z', 1_766_221_200_123_456],
    [logical('long', 'local-timestamp-millis'), '1969-12-31T23:59:59.999', -1],
    [logical('int', 'date'), '1970-01-03', 2],
    [logical('int', 'time-millis'), '00:00:01.500', 1500],
    [logical('bytes', 'decimal', { precision: 4, scale: 2 }), '-1.50', Buffer.from([0xff, 0x6a])],
    [logical('fixed', 'uuid', { name: 'U', size: 16 }), uuid, Buffer.from(uuid.replaceAll('-', ''), 'hex')],
    [logical('int', 'timestamp-millis'), 5, 5],
    [logical('long', 'unknown'), 5n, 5],
  ] as const) {
    const bytes = reference(record({ v: schema })).toBuffer({ v: raw });
    assert.deepEqual(Buffer.from(codec(record({ v: schema })).encode({ v: value })), bytes);
    assert.deepEqual(codec(record({ v: schema })).decoder()(bytes), { v: value });
  }
});

test('rejects a value that the schema cannot hold exactly, and names the field', () => {
  for (const [type, v, message] of [
    ['int', 2 ** 31, /32-bit integer/],
    ['int', '1', /32-bit integer/],
    ['long', 2 ** 53, /Pass a bigint/],
    ['long', 2n ** 63n, /64-bit integer/],
    ['float', 1e39, /cannot hold/],
    ['string', '\ud800', /surrogate/],
    ['string', undefined, /missing/],
    [['null', 'string'], 1, /Expected a string/],
    [['int', 'long'], 1, /exactly one of the properties "int", "long"/],
    [logical('bytes', 'decimal', { precision: 4, scale: 2 }), '0.001', /scale 2/],
    [logical('bytes', 'decimal', { precision: 4, scale: 2 }), '100', /precision 4/],
    [logical('int', 'date'), new Date(1), /losing precision/],
    [logical('long', 'timestamp-millis'), new Date(Number.NaN), /Expected a Date/],
    [{ type: 'array', items: record({ a: 'int' }, 'I') }, [{ a: 1, b: 2 }], /"v\[0\]\.b".*no such field/],
  ] as const) {
    const encode = () => codec(record({ v: type })).encode({ v });
    assert.throws(encode, { name: 'DataError', message: /^Field "v/ });
    assert.throws(encode, message);
  }
});

test('writes defaults for missing fields, and a top-level bytes without its length', () => {
  const schema = codec(
    record({ a: 'long', b: ['null', 'int'], toString: 'string' }, 'R', {
      a: { default: 7 },
      toString: { default: 'x' },
    }),
  );
  assert.deepEqual(schema.decoder()(schema.encode({})), { a: 7n, b: null, toString: 'x' });
  assert.deepEqual([...codec('bytes').encode(Buffer.from([1, 2]))], [1, 2]);
  assert.deepEqual(codec('bytes').decoder()(Uint8Array.of(1, 2)), Buffer.from([1, 2]));
});

test('resolves defaults, promotions, aliases, enums and unions as avsc does', () => {
  const kind = (symbols: string[], rest = {}) => ({ type: 'enum', name: 'K', symbols, ...rest });
  const writer = record(
    {
      gone: { type: 'array', items: 'string' },
      count: 'int',
      old: 'string',
      kind: kind(['A', 'B']),
      next: ['null', 'Old'],
    },
    'Old',
  );
  const reader = {
    ...record(
      {
        next: ['null', 'New'],
        renamed: 'bytes',
        count: ['null', 'double'],
        kind: kind(['Z', 'A'], { default: 'Z' }),
        tags: { type: 'map', values: 'int' },
      },
      'New',
      { renamed: { aliases: ['old'] }, tags: { default: { a: 1 } } },
    ),
    aliases: ['Old'],
  };
  const value = {
    gone: ['x'],
    count: 3,
    old: 'é',
    kind: 'B',
    next: { gone: [], count: -1, old: '', kind: 'A', next: null },
  };
  const bytes = reference(writer).toBuffer(value);
  const [from, to] = [reference(writer), reference(reader)];
  const expected: unknown = to.fromBuffer(bytes, to.createResolver(from));
  const actual = codec(writer).decoder(codec(reader))(bytes) as { tags: object; next: { tags: object } };
  assert.deepEqual(JSON.parse(JSON.stringify(actual)), JSON.parse(JSON.stringify(expected)));
  assert.notEqual(actual.tags, actual.next.tags);
});

test("gives an old value the reader's JavaScript type", () => {
  assert.equal(resolve('int', 'long', 1), 1n);
  assert.deepEqual(resolve('int', ['double', 'int'], 1), { int: 1 });
  assert.deepEqual(resolve('long', logical('long', 'timestamp-millis'), 1n), new Date(1));
  const [millis, micros] = [logical('long', 'timestamp-millis'), logical('long', 'timestamp-micros')];
  assert.equal(resolve(millis, micros, new Date(1)), '1970-01-01T00:00:00.001Z');
  assert.throws(() => resolve(micros, millis, 1n), /losing precision/);
  const money = (scale: number) => record({ v: logical('bytes', 'decimal', { precision: 9, scale }) });
  assert.deepEqual(resolve(money(1), money(3), { v: '1.5' }), { v: '1.500' });
  // The skipped timestamp is outside the range of Date.
  assert.deepEqual(resolve(record({ at: millis }), record({}), { at: 2n ** 62n }), {});
});

test('rejects only the records that the reader cannot represent', () => {
  assert.equal(resolve(['null', 'int'], 'int', 1), 1);
  assert.throws(() => resolve(['null', 'int'], 'int', null), /has null, which cannot be read as int/);
  assert.throws(() => resolve(record({}), record({ a: 'int' }), {}), /Field "a".*no default/);
  assert.throws(() => resolve(record({}, 'A'), record({}, 'B'), {}), /cannot be read as record B/);
});

test('throws only DataError for arbitrary bytes, and bounds what they expand to', () => {
  const decode = codec(
    record({ a: { type: 'array', items: ['null', 'R', 'string'] }, b: { type: 'map', values: 'bytes' } }),
  ).decoder();
  fc.assert(
    fc.property(fc.uint8Array({ max: 6 }), (bytes) => {
      try {
        decode(bytes);
      } catch (error) {
        assert.equal((error as Error).name, 'DataError');
      }
    }),
  );
  assert.throws(
    () => codec({ type: 'array', items: 'null' }).decoder()(Uint8Array.of(254, 255, 255, 255, 127, 0)),
    /elements and fields/,
  );
  assert.throws(() => codec(record({ a: 'R' })).decoder()(new Uint8Array()), /nested/);
  assert.throws(() => codec('string').decoder()(Uint8Array.of(2, 0xff)), /UTF-8/);
});

test('completes a value of an older schema as schema resolution would', () => {
  const nest = (line: object) =>
    record({
      first: ['null', line],
      all: { type: 'array', items: 'Line' },
      byId: { type: 'map', values: 'Line' },
    });
  const older = nest(record({ count: 'int', cost: 'int' }, 'Line'));
  const additions = { price: { aliases: ['cost'], default: 0 }, tip: { default: 7 } };
  const newer = nest(record({ count: 'long', price: 'int', tip: 'long' }, 'Line', additions));
  const line = { count: 1, cost: 2 };
  const value = { first: line, all: [line], byId: { a: line } };
  assert.deepEqual(codec(newer).applyDefaults(resolve(older, older, value)), resolve(older, newer, value));
});

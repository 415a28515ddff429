// Compares the bytes with those of protobufjs's generated code.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { unicodeText } from '../../test-support/unicode-text.ts';
import protobuf from 'protobufjs';
import type { NativeOptions } from './native-codec.ts';
import { ProtobufNativeCodec } from './protobuf-native.ts';

const proto3 = (body: string): string => `syntax = "proto3"; package shop; ${body}`;
const codec = (body: string, options: NativeOptions = {}) =>
  new ProtobufNativeCodec({ text: proto3(body), references: [] }, options);

const ORDER = `message Order {
  string note_text = 9; int32 count = 1; sint64 id = 2; uint64 big = 3; fixed32 small = 4; double price = 5;
  bytes blob = 6; Kind kind = 7; repeated int64 ids = 8; map<int32, string> names = 10; optional bool flag = 11;
  Order parent = 12; oneof payment { string card = 13; int32 points = 14; }
  enum Kind { NONE = 0; GIFT = 1; } }`;

test('writes the same bytes as protobufjs, and reads them back', () => {
  const long = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
  const { value } = fc.letrec<{ value: object }>((tie) => ({
    value: fc
      .tuple(
        fc.record({
          note_text: unicodeText(),
          count: fc.integer(),
          id: long,
          big: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
          small: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
          price: fc.double(),
          blob: fc.uint8Array().map((bytes) => Buffer.from(bytes)),
          kind: fc.constantFrom('NONE', 'GIFT', 7),
          ids: fc.array(long),
          names: fc.dictionary(fc.integer().map(String), fc.string(), { noNullPrototype: true }),
        }),
        fc.constantFrom({}, { flag: false }, { card: '' }, { points: 0, flag: true }),
        fc.option(fc.record({ parent: tie('value') }), { maxDepth: 2 }),
      )
      .map(([fields, optional, parent]) => ({ ...fields, ...optional, ...parent })),
  }));
  const ours = codec(ORDER);
  const Order = protobuf.parse(proto3(ORDER), { keepCase: true }).root.lookupType('Order');
  fc.assert(
    fc.property(value, (input) => {
      const bytes = Buffer.concat([Uint8Array.of(0), Order.encode(Order.fromObject(input)).finish()]);
      assert.deepEqual(ours.encode(input), bytes);
      assert.deepEqual(ours.decoder()(bytes), input);
    }),
  );
});

test('maps well-known types to single values', () => {
  const imports = [
    'google/protobuf/timestamp',
    'google/protobuf/wrappers',
    'google/protobuf/struct',
    'google/type/date',
    'confluent/type/decimal',
  ];
  const event = codec(`${imports.map((path) => `import "${path}.proto";`).join('')} message Event {
    google.protobuf.Timestamp at = 1; google.protobuf.Int64Value n = 2; google.protobuf.Struct extra = 3;
    google.protobuf.Value any = 4; google.type.Date birthday = 5; confluent.type.Decimal sum = 6; }`);
  const roundTrip = (value: object): unknown => event.decoder()(event.encode(value));
  const value = {
    at: '2025-12-20T09:00:00.123456789Z',
    n: 0n,
    extra: { list: [1.5, null, 'x', { a: false }], none: null },
    any: null,
    birthday: { year: 0, month: 2, day: 29 },
    sum: '-10.50',
  };
  assert.deepEqual(roundTrip(value), value);
  assert.deepEqual(roundTrip({}), {});
  assert.deepEqual(roundTrip({ at: new Date(-1) }), { at: '1969-12-31T23:59:59.999Z' });
  assert.throws(() => event.encode({ extra: { at: new Date() } }), /a JSON value/);
  assert.throws(() => event.encode({ at: 5 }), /a Date or an ISO 8601 timestamp/);
});

test('rejects a value that the message cannot hold exactly', () => {
  for (const [value, message] of [
    [{ noteText: 'x' }, /"noteText".*no such field/],
    [{ count: 2 ** 31 }, /"count".*32-bit/],
    [{ count: '1' }, /"count".*32-bit/],
    [{ big: -1n }, /unsigned 64-bit/],
    [{ kind: 'OTHER' }, /enum Kind/],
    [{ names: { x: '' } }, /"names".*32-bit/],
    [{ card: 'a', points: 1 }, /oneof payment/],
    [{ note_text: null }, /cannot store null/],
  ] as const)
    assert.throws(() => codec(ORDER).encode(value), message);
});

test("selects a message by name, and reads old data as the reader's message", () => {
  const file = (fields: string): string => `message A {} message B { message C { ${fields} } }`;
  const old = codec(file('int32 n = 1; string gone = 2;'), { message: 'C' });
  const bytes = old.encode({ n: 1, gone: 'x' });
  assert.equal(old.recordName, 'shop.B.C');
  assert.deepEqual([...bytes.subarray(0, 3)], [4, 2, 0]);
  const writer = codec(file('int32 n = 1; string gone = 2;'));
  assert.deepEqual(writer.decoder()(bytes), { n: 1, gone: 'x' });
  const reader = codec(file('int64 count = 1; repeated string tags = 3;'), { message: 'shop.B.C' });
  assert.deepEqual(writer.decoder(reader)(bytes), { count: 1n, tags: [] });
  assert.throws(() => writer.decoder(writer)(bytes), /has the message shop.B.C, not shop.A/);
  assert.throws(() => codec(file(''), { message: 'D' }), /no message D/);
});

test('completes a value of an older schema as the decoder would', () => {
  const nest = (added: string) =>
    codec(`message Order { Line first = 1; repeated Line all = 2; map<string, Line> ids = 3; }
      message Line { int32 count = 1; ${added} }`);
  const older = nest('');
  const newer = nest('int64 tip = 2; repeated string tags = 3; optional bool gift = 4;');
  const bytes = older.encode({ first: { count: 1 }, all: [{ count: 2 }], ids: { a: { count: 3 } } });
  assert.deepEqual(newer.applyDefaults(older.decoder()(bytes)), older.decoder(newer)(bytes));
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { unicodeText } from '../../test-support/unicode-text.ts';
import protobuf from 'protobufjs';
import { DataError } from '../data/data-error.ts';
import { stringifyJson } from '../data/payload.ts';
import { protobufFormat, type ProtobufOptions } from './protobuf-codec.ts';
import type { Codec } from '../codec/codec.ts';

function createCodec(body: string, options: ProtobufOptions = {}, syntax = 'proto3'): Codec {
  return protobufFormat(options).createCodec({ text: `syntax = "${syntax}"; ${body}`, references: [] });
}

/** Returns the record as a sink would write it in JSON, and checks that encoding it gives the same record. */
function readJson(codec: Codec, ...bytes: number[]): string {
  const data = codec.read(Uint8Array.of(0, ...bytes));
  assert.deepEqual(codec.read(codec.write(data)), data);
  return stringifyJson(data.value, data.schema);
}

/** Encodes a length-delimited field of fewer than 128 bytes. */
const nested = (number: number, ...bytes: number[]): number[] => [number * 8 + 2, bytes.length, ...bytes];

const singleFieldCodec = (path: string, type: string, options = ''): Codec =>
  createCodec(`import "${path}.proto"; message M { ${type} v = 1 ${options}; }`);

const EVERYTHING = `message M {
  double d = 1; float f = 2; int32 i = 3; sint64 s = 4; uint64 u = 5; fixed32 x = 6; bool b = 7; string t = 8;
  bytes y = 9; repeated sint32 list = 10; map<int64, string> map = 11; E e = 12; M next = 13;
  oneof choice { string left = 14; int32 right = 15; }
  enum E { A = 0; B = 1; }
}`;

void test('agrees with the encoder and decoder that protobufjs generates', () => {
  const type = protobuf.parse(`syntax = "proto3"; ${EVERYTHING}`).root.lookupType('M');
  const codec = createCodec(EVERYTHING);
  const message = fc.record(
    {
      d: fc.double(),
      f: fc.float(),
      i: fc.integer(),
      s: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String),
      u: fc.bigInt(0n, 2n ** 64n - 1n).map(String),
      x: fc.nat(2 ** 32 - 1),
      b: fc.boolean(),
      t: unicodeText(),
      y: fc.uint8Array(),
      list: fc.array(fc.integer()),
      map: fc.dictionary(fc.constantFrom('-1', '9007199254740993'), fc.string()),
      e: fc.constantFrom(0, 1),
      left: fc.string(),
    },
    { requiredKeys: [] },
  );
  const plain = (bytes: Uint8Array): unknown =>
    type.toObject(type.decode(bytes), { longs: String, bytes: String, defaults: true });
  fc.assert(
    fc.property(message, message, (outer, next) => {
      const bytes = type.encode(type.fromObject({ ...outer, next })).finish();
      const data = codec.read(Uint8Array.of(0, ...bytes));
      assert.equal(String((data.value as { u: number }).u), outer.u ?? '0');
      assert.deepEqual(plain(codec.write(data).subarray(1)), plain(bytes));
    }),
  );
});

void test("decodes Protobuf's well-known types without registered references", () => {
  const known = (file: string, type: string): Codec =>
    singleFieldCodec(`google/protobuf/${file}`, `google.protobuf.${type}`);
  assert.equal(
    readJson(known('timestamp', 'Timestamp'), ...nested(1, 8, 1, 16, 7)),
    '{"v":"1970-01-01T00:00:01.000000007Z"}',
  );
  assert.equal(readJson(known('wrappers', 'Int32Value'), ...nested(1)), '{"v":0}');
  assert.equal(readJson(known('wrappers', 'StringValue')), '{"v":null}');
  assert.equal(readJson(known('duration', 'Duration'), ...nested(1, 8, 3)), '{"v":{"seconds":3,"nanos":0}}');
  assert.equal(readJson(known('empty', 'Empty'), ...nested(1)), '{"v":{}}');
  assert.equal(
    readJson(known('any', 'Any'), ...nested(1, ...nested(1, 97), ...nested(2, 1))),
    '{"v":{"type_url":"a","value":"AQ=="}}',
  );
  assert.equal(
    readJson(known('field_mask', 'FieldMask'), ...nested(1, ...nested(1, 97))),
    '{"v":{"paths":["a"]}}',
  );
  const list = nested(6, ...nested(1, 8, 0), ...nested(1, 32, 0));
  assert.equal(
    readJson(known('struct', 'Struct'), ...nested(1, ...nested(1, ...nested(1, 97), ...nested(2, ...list)))),
    '{"v":{"a":[null,false]}}',
  );
  for (const [file, type] of [
    ['api', 'Api'],
    ['type', 'Type'],
    ['descriptor', 'FileDescriptorProto'],
  ])
    assert.equal(readJson(known(file!, type!)), '{"v":null}');
});

void test('decodes google.type messages without registered references', () => {
  const known = (type: string, file = type.toLowerCase()): Codec =>
    singleFieldCodec(`google/type/${file}`, `google.type.${type}`);
  assert.equal(readJson(known('Date'), ...nested(1, 8, 0xea, 0x0f, 16, 3, 24, 1)), '{"v":"2026-03-01"}');
  assert.throws(() => readJson(known('Date'), ...nested(1, 16, 3, 24, 1)), /out of range/);
  assert.equal(readJson(known('TimeOfDay'), ...nested(1, 8, 12, 32, 1)), '{"v":"12:00:00.000000001"}');
  assert.equal(
    readJson(known('Money'), ...nested(1, 16, 5)),
    '{"v":{"currency_code":"","units":5,"nanos":0}}',
  );
  assert.equal(readJson(known('DayOfWeek'), 8, 7), '{"v":"SUNDAY"}');
  for (const type of [
    'Color',
    'DateTime',
    'Decimal',
    'Expr',
    'Fraction',
    'Interval',
    'LatLng',
    'Month',
    'Quaternion',
  ])
    readJson(known(type));
  for (const type of ['CalendarPeriod', 'LocalizedText', 'PhoneNumber', 'PostalAddress'])
    readJson(known(type, type.replace(/(?<=.)[A-Z]/, '_$&').toLowerCase()));
});

void test('decodes confluent.type.Decimal with a declared or a variable scale', () => {
  const decimal = (options?: string): Codec =>
    singleFieldCodec('confluent/type/decimal', 'confluent.type.Decimal', options);
  const bytes = nested(1, ...nested(1, 0xff), 24, 2);
  assert.equal(readJson(decimal(), ...bytes), '{"v":-0.01}');
  assert.equal(
    readJson(decimal('[(confluent.field_meta) = { params: [{ key: "scale", value: "3" }] }]'), ...bytes),
    '{"v":-0.010}',
  );
  assert.throws(
    () => readJson(decimal(), ...nested(1, ...nested(1, 1), 24, 0xff, 0xff, 0xff, 0xff, 7)),
    /scale must be/,
  );
});

void test('accepts custom options whose definitions are not registered', () => {
  const codec =
    createCodec(`import "validate/validate.proto"; import "google/protobuf/descriptor.proto"; import "google/api/annotations.proto";
    extend google.protobuf.FieldOptions { bool secret = 50000; }
    message M { string v = 1 [(validate.rules).string.min_len = 1, (secret) = true]; }`);
  assert.equal(readJson(codec, ...nested(1, 97)), '{"v":"a"}');
});

void test("nests a oneof as Confluent's converter does, and keeps its last field", () => {
  const body = 'message M { oneof how { string card = 1; bool cash = 2; } }';
  const bytes = [...nested(1, 97), 16, 1];
  assert.equal(
    readJson(createCodec(body, { flattenUnions: false }), ...bytes),
    '{"how_0":{"card":null,"cash":true}}',
  );
  assert.equal(readJson(createCodec(body, { flattenUnions: false })), '{"how_0":null}');
  assert.equal(readJson(createCodec(body), ...bytes), '{"card":null,"cash":true}');
  assert.throws(
    () => createCodec(body).write({ schema: undefined, value: { card: 'a', cash: true } }),
    /Another field of the oneof/,
  );
});

void test('decodes proto2 defaults and groups, and requires required fields', () => {
  const codec = createCodec(
    'message M { required int32 a = 1; optional int64 b = 2 [default = 7]; optional group G = 3 { optional int32 c = 4; } }',
    {},
    'proto2',
  );
  assert.equal(readJson(codec, 8, 1, 27, 32, 5, 28), '{"a":1,"b":7,"g":{"c":5}}');
  assert.throws(() => readJson(codec), /required field is missing/);
});

void test('rejects a value that decodes to too many fields or levels', () => {
  const fields = Array.from({ length: 500 }, (_, index) => `repeated int32 f${index} = ${index + 1};`).join(
    ' ',
  );
  const wide = createCodec(`message M { repeated W w = 1; } message W { ${fields} }`);
  assert.throws(
    () => readJson(wide, ...Array.from({ length: 1000 }, () => nested(1)).flat()),
    /elements and fields/,
  );
  let bytes = new Uint8Array(0);
  for (let level = 0; level < 300; level++)
    bytes = Uint8Array.from(protobuf.Writer.create().uint32(10).bytes(bytes).finish());
  assert.throws(() => readJson(createCodec('message M { M next = 1; }'), ...bytes), /nested more than/);
  assert.throws(() => wide.read(Uint8Array.of(0xfe, 0xff, 0xff, 0xff, 0x0f)), /2147483647 message indexes/);
});

void test('throws only DataError for arbitrary bytes', () => {
  const codec = createCodec(EVERYTHING);
  fc.assert(
    fc.property(fc.array(fc.oneof(fc.nat(3), fc.nat(127), fc.nat(255))), (bytes) => {
      try {
        codec.read(Uint8Array.of(0, ...bytes));
      } catch (error) {
        assert.ok(error instanceof DataError, error as Error);
      }
    }),
    { numRuns: 2000 },
  );
});

test('rejects a small record that repeats a long default many times', () => {
  const record = Uint8Array.from([0, ...Array.from({ length: 2000 }, () => nested(1)).flat()]);
  for (const type of ['string', 'bytes']) {
    const item = `message Item { optional ${type} v = 1 [default = "${'x'.repeat(50_000)}"]; }`;
    const codec = createCodec(`message M { repeated Item items = 1; } ${item}`, {}, 'proto2');
    assert.throws(() => codec.read(record), DataError);
  }
});

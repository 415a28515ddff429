import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeMessageIndexes } from '../client/wire-format.ts';
import { ProtobufNativeCodec } from '../native/protobuf-native.ts';
import { protobufFormat } from './protobuf-codec.ts';

const sourceWith = (map: string) => ({
  text: `syntax = "proto3"; package p;
    message Outer {
      message A { int32 a = 1; } // Not a map<string, string>.
      ${map}
      message B { int32 b = 1; }
      message C { string c = 1; }
    }`,
  references: [],
});
const SOURCE = sourceWith('map<string, string> tags = 1;');
const EXPLICIT_ENTRY = sourceWith(`repeated TagsEntry tags = 1;
  message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`);

const NUMBER = [8, 7];
const STRING = [10, 1, 120];
const record = (index: number, data: number[]): Uint8Array =>
  Uint8Array.of(...writeMessageIndexes([0, index]), ...data);

// Without the map's entry type, B has the index 1 and C has 2. With it, they have 2 and 3.
for (const [form, source] of [
  ['map field', SOURCE],
  ['explicit entry type', EXPLICIT_ENTRY],
] as const)
  test(`reads both numberings of the messages after a ${form}, and rejects an ambiguous index`, () => {
    const decode = new ProtobufNativeCodec(source, {}).decoder();
    assert.deepEqual(decode(record(0, NUMBER)), { a: 7 });
    assert.deepEqual(decode(record(1, NUMBER)), { b: 7 });
    assert.deepEqual(decode(record(3, STRING)), { c: 'x' });
    assert.throws(() => decode(record(4, STRING)), /no message with index 0\.4/);
    assert.throws(() => decode(record(2, [])), /p\.Outer\.C or p\.Outer\.B/);
    assert.throws(
      () => protobufFormat().createCodec(source).read(record(2, [])),
      /p\.Outer\.C or p\.Outer\.B/,
    );
  });

test("resolves an ambiguous index with the reader's message", () => {
  const decoderFor = (message: string) =>
    new ProtobufNativeCodec(SOURCE, {}).decoder(new ProtobufNativeCodec(SOURCE, { message }));
  assert.deepEqual(decoderFor('B')(record(2, NUMBER)), { b: 7 });
  assert.deepEqual(decoderFor('C')(record(2, STRING)), { c: 'x' });
  assert.throws(() => decoderFor('A')(record(2, NUMBER)), /not p\.Outer\.A/);
});

test('accepts the data of either message for an ambiguous index if the type does not matter', () => {
  const codec = protobufFormat({ guessesMessage: true }).createCodec(SOURCE);
  for (const data of [NUMBER, STRING]) codec.read(record(2, data));
  assert.throws(() => codec.read(record(2, [10, 5])), { name: 'DataError' });
});

test('does not write a message whose index depends on the client', () => {
  const encode = (message: string) => new ProtobufNativeCodec(SOURCE, { message }).encode({});
  assert.deepEqual([...encode('A')], [...record(0, [])]);
  assert.throws(() => encode('B'), /follows a map field/);
  assert.throws(() => protobufFormat({ message: 'B' }).createCodec(SOURCE), /follows a map field/);
});

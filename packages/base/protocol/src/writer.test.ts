import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EncodeError } from './protocol-error.ts';
import { Reader } from './reader.ts';
import { ZERO_COPY_MIN_BYTES, Writer } from './writer.ts';

test('passes large byte fields by reference as separate chunks', () => {
  const records = new Uint8Array(ZERO_COPY_MIN_BYTES).fill(7);
  const writer = new Writer();
  writer.int16(1, 'a');
  writer.byteString(records, 'records');
  writer.int16(2, 'b');
  assert.equal(writer.length, 2 + 4 + ZERO_COPY_MIN_BYTES + 2);
  const chunks = writer.finish();
  assert.equal(chunks.length, 3);
  assert.equal(chunks[1], records);
  assert.deepEqual([...chunks[0]!], [0, 1, 0, 0, 4, 0]);
  assert.deepEqual([...chunks[2]!], [0, 2]);
});

test('copies small byte fields', () => {
  const writer = new Writer(1);
  writer.byteString(new Uint8Array(ZERO_COPY_MIN_BYTES - 1), 'records');
  assert.equal(writer.finish().length, 1);
});

test('toBytes() equals the concatenated chunks', () => {
  const write = (writer: Writer): Writer => {
    for (let i = 0; i < 5; i++)
      writer.byteString(new Uint8Array(ZERO_COPY_MIN_BYTES * (i % 2) + 3).fill(i), 'b');
    return writer;
  };
  assert.deepEqual(Buffer.from(write(new Writer(1)).toBytes()), Buffer.concat(write(new Writer()).finish()));
  assert.equal(new Writer().toBytes().length, 0);
});

test('patches an int32 in any chunk', () => {
  const writer = new Writer(4);
  writer.int32(0, 'size');
  writer.byteString(new Uint8Array(ZERO_COPY_MIN_BYTES), 'records');
  writer.int32(0, 'late');
  const late = writer.length - 4;
  writer.patchInt32(0, writer.length - 4);
  writer.patchInt32(late, -2);
  const reader = new Reader(writer.toBytes());
  assert.equal(reader.int32('size'), reader.remaining);
  reader.byteString('records');
  assert.equal(reader.int32('late'), -2);
});

test('prefixes a tagged field with its size for any varint length', () => {
  for (const length of [0, 1, 126, 127, 128, 5000, 20_000]) {
    const writer = new Writer(1);
    writer.int8(9, 'before');
    const tag = writer.beginTag(3);
    const inner = writer.beginTag(1);
    writer.compactByteString(new Uint8Array(length).fill(8), 'content');
    writer.endTag(inner);
    writer.endTag(tag);
    writer.int8(9, 'after');
    const reader = new Reader(writer.toBytes());
    assert.equal(reader.int8('before'), 9);
    assert.equal(reader.uvarint('tag'), 3);
    const end = reader.tagEnd('tag');
    assert.equal(reader.uvarint('tag'), 1);
    const innerEnd = reader.tagEnd('tag');
    assert.deepEqual(Buffer.from(reader.compactByteString('content')), Buffer.alloc(length, 8));
    reader.expectTagEnd(innerEnd, 'inner');
    reader.expectTagEnd(end, 'outer');
    assert.equal(reader.int8('after'), 9);
    reader.expectEnd();
  }
});

test('unknown tagged fields are written in ascending order', () => {
  const writer = new Writer();
  writer.unknownTags([
    { tag: 9, bytes: Uint8Array.of(1) },
    { tag: 4, bytes: Uint8Array.of(2) },
  ]);
  assert.deepEqual([...writer.toBytes()], [2, 4, 1, 2, 9, 1, 1]);
});

test('rejects a value that does not fit its type and names the field', () => {
  const writer = new Writer();
  const invalidWrites: [() => void, RegExp][] = [
    [() => writer.int8(128, 'f'), /^f: 128 is not a valid int8/],
    [() => writer.int16(1.5, 'f'), /is not a valid int16/],
    [() => writer.uint16(-1, 'f'), /is not a valid uint16/],
    [() => writer.int32(2 ** 31, 'f'), /is not a valid int32/],
    [() => writer.int32(Number.NaN, 'f'), /is not a valid int32/],
    [() => writer.uint32(-1, 'f'), /is not a valid uint32/],
    [() => writer.int64(2 ** 53, 'f'), /is not a valid safe integer/],
    [() => writer.bits64(2n ** 63n, 'f'), /is not a valid 64-bit bigint/],
    [() => writer.uuid(new Uint8Array(15), 'f'), /a uuid must have 16 bytes, got 15/],
    [() => writer.string(null, 'f'), /^f: null/],
    [() => writer.string('x'.repeat(32_768), 'f'), /a string of 32768 bytes/],
    [() => writer.compactString('안'.repeat(11_000), 'f'), /a string of 33000 bytes/],
    [() => writer.byteString(null, 'f'), /^f: null/],
    [() => writer.compactArrayLength(null, 'f'), /^f: null/],
  ];
  for (const [write, message] of invalidWrites) {
    assert.throws(write, (error) => error instanceof EncodeError && message.test(error.message));
  }
});

test('truncates an oversized error message but rejects other oversized strings', () => {
  const long = '\u20ac'.repeat(40_000);
  for (const write of ['string', 'nullableString', 'compactString', 'compactNullableString'] as const) {
    const writer = new Writer();
    writer[write](long, 'errorMessage');
    const read = new Reader(writer.toBytes())[write]('errorMessage');
    assert.ok(read !== null && read.length > 1000 && long.startsWith(read), write);
    assert.throws(() => new Writer()[write](long, 'name'), EncodeError);
  }
});

const MIB = 1024 * 1024;

test('splits a large output into chunks instead of copying it', () => {
  const writer = new Writer();
  for (let value = 0; value < MIB; value++) writer.int32(value, 'value');
  writer.patchInt32(3 * MIB, -1);
  const chunks = writer.finish();
  assert.ok(chunks.every(({ length }) => length < 2 * MIB));
  const reader = new Reader(Buffer.concat(chunks));
  for (let value = 0; value < MIB; value++)
    assert.equal(reader.int32('value'), value === (3 * MIB) / 4 ? -1 : value);
});

test('keeps a tagged field intact wherever a large buffer ends', () => {
  const content = Uint8Array.from({ length: 200 }, (_, index) => index);
  const expected = Buffer.concat([Buffer.from([7, 0xc8, 1]), content, Buffer.from([9])]);
  for (const free of [0, 1, 2, 3, 100, 200, 201, 202, 203, 204, 205, 206]) {
    const writer = new Writer(MIB);
    while (writer.length < MIB - free) writer.int8(0, 'padding');
    const begin = writer.beginTag(7);
    for (const byte of content) writer.int8((byte << 24) >> 24, 'content');
    writer.endTag(begin);
    writer.int8(9, 'next');
    assert.deepEqual(Buffer.from(writer.toBytes().subarray(MIB - free)), expected, `${free} free bytes`);
  }
});

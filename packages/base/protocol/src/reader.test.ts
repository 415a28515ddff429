import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { DecodeError } from './protocol-error.ts';
import { Reader } from './reader.ts';
import { MAX_STRING_LENGTH } from './string-limits.ts';
import { Writer } from './writer.ts';

function reader(...bytes: number[]): Reader {
  return new Reader(Uint8Array.from(bytes));
}

/** Returns the DecodeError that `read` throws. Fails the test if it does not throw. */
function captureError(read: () => unknown): DecodeError {
  try {
    read();
  } catch (error) {
    assert.ok(error instanceof DecodeError);
    return error;
  }
  return assert.fail('expected a DecodeError');
}

function writeAndOpen(write: (writer: Writer) => void): Reader {
  const writer = new Writer(1);
  write(writer);
  return new Reader(writer.toBytes());
}

test('round-trips every integer type and consumes all bytes', () => {
  const numbers = [
    ['int8', -(2 ** 7), 2 ** 7 - 1],
    ['int16', -(2 ** 15), 2 ** 15 - 1],
    ['uint16', 0, 2 ** 16 - 1],
    ['int32', -(2 ** 31), 2 ** 31 - 1],
    ['uint32', 0, 2 ** 32 - 1],
    ['int64', Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
    ['uvarint', 0, 2 ** 32 - 1],
  ] as const;
  for (const [name, min, max] of numbers) {
    fc.assert(
      fc.property(fc.oneof(fc.integer({ min, max }), fc.constantFrom(min, max, 0)), (value) => {
        const bytes = writeAndOpen((writer) => writer[name](value, 'n'));
        assert.equal(bytes[name]('n'), value);
        bytes.expectEnd();
      }),
    );
  }
});

test('round-trips arbitrary strings with both compact and non-compact lengths', () => {
  fc.assert(
    fc.property(fc.string({ unit: 'binary', maxLength: 300 }), (text) => {
      const wellFormed = text.toWellFormed();
      const bytes = writeAndOpen((writer) => {
        writer.string(text, 's');
        writer.compactString(text, 's');
        writer.nullableString(null, 's');
        writer.compactNullableString(null, 's');
      });
      assert.equal(bytes.string('s'), wellFormed);
      assert.equal(bytes.compactString('s'), wellFormed);
      assert.equal(bytes.nullableString('s'), null);
      assert.equal(bytes.compactNullableString('s'), null);
      bytes.expectEnd();
    }),
  );
});

test('preserves a byte order mark', () => {
  const bytes = writeAndOpen((writer) => writer.string('\ufefftopic', 's'));
  assert.equal(bytes.string('s'), '\ufefftopic');
});

test('clamps int64 to safe integers and encodes the safe limits as the int64 limits', () => {
  const max = [0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
  const min = [0x80, 0, 0, 0, 0, 0, 0, 0];
  assert.equal(reader(0, 0x20, 0, 0, 0, 0, 0, 1).int64('offset'), Number.MAX_SAFE_INTEGER);
  assert.equal(reader(...max).int64('t'), Number.MAX_SAFE_INTEGER);
  assert.equal(reader(...min).int64('t'), Number.MIN_SAFE_INTEGER);
  assert.equal(reader(...max).bits64('hash'), 2n ** 63n - 1n);
  const limits = writeAndOpen((writer) => {
    writer.int64(Number.MAX_SAFE_INTEGER, 't');
    writer.int64(Number.MIN_SAFE_INTEGER, 't');
  });
  assert.deepEqual([...limits.bytes], [...max, ...min]);
});

test('reports the field and the missing bytes when reading past the end', () => {
  assert.equal(
    captureError(() => reader(1, 2, 3).int32('leaderId')).message,
    'leaderId: 3 bytes left, 4 needed (at byte 0)',
  );
  for (const method of [
    'int8',
    'int16',
    'uint16',
    'int32',
    'int64',
    'uuid',
    'float64',
    'uvarint',
    'string',
  ] as const) {
    assert.equal(captureError(() => reader()[method]('f')).path, 'f');
  }
  assert.throws(() => reader(0, 5, 97).string('name'), DecodeError);
  assert.throws(() => reader(0, 0, 0, 9, 1).byteString('records'), DecodeError);
});

test('does not read past the given end position', () => {
  const part = new Reader(Uint8Array.from([0, 0, 0, 7, 9]), 1, 4);
  assert.throws(() => part.int32('x'), DecodeError);
  assert.equal(part.int16('x'), 0);
  assert.equal(part.remaining, 1);
  assert.match(captureError(() => part.expectEnd()).message, /^1 bytes left over after the message/);
  assert.throws(() => new Reader(new Uint8Array(2), 1, 3), RangeError);
});

test('rejects an array length that the remaining bytes cannot hold', () => {
  assert.equal(reader(0, 0, 0, 2, 1, 1, 1, 1).arrayLength('topics', 2), 2);
  const error = captureError(() => reader(0, 0, 0, 3, 1, 1, 1, 1).arrayLength('topics', 2));
  assert.equal(
    error.message,
    'topics: the array has 3 elements of at least 2 bytes each, but only 4 bytes are left (at byte 4)',
  );
  assert.throws(() => reader(0x7f, 0xff, 0xff, 0xff).nullableArrayLength('topics', 1), DecodeError);
  assert.throws(() => reader(0xff, 0xff, 0xff, 0xff, 0x0f).compactArrayLength('topics', 1), DecodeError);
});

test('limits the total number of elements, including nested arrays', () => {
  const bytes = Uint8Array.from([4, 4, 0, 0, 0, 0, 0, 0]);
  const limited = new Reader(bytes, 0, bytes.length, 5);
  assert.equal(limited.compactArrayLength('outer', 1), 3);
  assert.match(captureError(() => limited.compactArrayLength('inner', 1)).message, /more array elements/);
  const tags = new Reader(Uint8Array.from([2, 50, 0, 51, 0]), 0, 5, 20);
  assert.match(captureError(() => tags.unknownTags()).message, /more array elements/);
});

test('rejects null for a required value and any length below -1', () => {
  const nullLength = [0xff, 0xff, 0xff, 0xff];
  const invalidLength = [0xff, 0xff, 0xff, 0xfe];
  assert.match(captureError(() => reader(...nullLength).arrayLength('a', 1)).message, /^a: null/);
  assert.equal(reader(...nullLength).nullableArrayLength('a', 1), -1);
  assert.match(
    captureError(() => reader(...invalidLength).nullableArrayLength('a', 1)).message,
    /^a: invalid length -2/,
  );
  assert.throws(() => reader(...nullLength).byteString('b'), DecodeError);
  assert.equal(reader(...nullLength).nullableByteString('b'), null);
  assert.throws(() => reader(...invalidLength).nullableByteString('b'), DecodeError);
  assert.throws(() => reader(0xff, 0xff).string('s'), DecodeError);
  assert.throws(() => reader(0xff, 0xfe).nullableString('s'), DecodeError);
  for (const method of ['compactString', 'compactByteString'] as const) {
    assert.throws(() => reader(0)[method]('c'), DecodeError);
  }
  assert.throws(() => reader(0).compactArrayLength('c', 1), DecodeError);
});

test('rejects a varint of more than 32 bits', () => {
  assert.equal(reader(0xff, 0xff, 0xff, 0xff, 0x0f).uvarint('n'), 2 ** 32 - 1);
  assert.throws(() => reader(0xff, 0xff, 0xff, 0xff, 0x10).uvarint('n'), DecodeError);
  assert.throws(() => reader(0x80, 0x80, 0x80, 0x80, 0x80, 0x00).uvarint('n'), DecodeError);
});

test('rejects a string above the protocol limit', () => {
  const bytes = writeAndOpen((writer) =>
    writer.compactByteString(new Uint8Array(MAX_STRING_LENGTH + 1), 'b'),
  );
  assert.match(captureError(() => bytes.compactString('s')).message, /more than 32767/);
});

test('rejects invalid UTF-8 that would exceed the string limit when re-encoded', () => {
  const garbage = (length: number): Reader =>
    writeAndOpen((writer) => writer.compactByteString(new Uint8Array(length).fill(0xff), 'b'));
  const max = Math.floor(MAX_STRING_LENGTH / 3);
  new Writer().string(garbage(max).compactString('s'), 's');
  assert.match(captureError(() => garbage(max + 1).compactString('s')).message, /invalid UTF-8/);
});

test('bytes are views, not copies', () => {
  const bytes = Uint8Array.from([0, 0, 0, 2, 5, 6]);
  const view = new Reader(bytes).byteString('records');
  bytes[4] = 42;
  assert.deepEqual([...view], [42, 6]);
});

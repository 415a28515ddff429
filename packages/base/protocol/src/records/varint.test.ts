// Tests varint encodings and sizes. Decoding is tested through the record reader.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { varintSize, varlongSize, writeVarint, writeVarlong } from './varint.ts';

/** The reference encoding, computed with bigint. */
function reference(value: number): number[] {
  let zigzag = value < 0 ? -BigInt(value) * 2n - 1n : BigInt(value) * 2n;
  const bytes: number[] = [];
  for (; zigzag >= 0x80n; zigzag >>= 7n) bytes.push(Number(zigzag & 0x7fn) | 0x80);
  return [...bytes, Number(zigzag)];
}

function encode(write: (bytes: Uint8Array, at: number, value: number) => number, value: number): number[] {
  const bytes = new Uint8Array(12);
  const end = write(bytes, 1, value);
  return [...bytes.subarray(1, end)];
}

const boundaries = [
  0,
  -1,
  1,
  63,
  -64,
  64,
  -65,
  8191,
  8192,
  -8192,
  -8193,
  2 ** 27 - 1,
  2 ** 27,
  -(2 ** 27),
  2 ** 30,
  -(2 ** 30) - 1,
];
const int32Boundaries = [...boundaries, 2 ** 31 - 1, -(2 ** 31)];
const safeBoundaries = [
  ...int32Boundaries,
  2 ** 31,
  2 ** 32,
  -(2 ** 40),
  2 ** 52,
  Number.MAX_SAFE_INTEGER,
  Number.MIN_SAFE_INTEGER,
];

test('encodes boundary and random varints like the reference', () => {
  const check = (value: number) => {
    assert.deepEqual(encode(writeVarint, value), reference(value), String(value));
    assert.equal(varintSize(value), reference(value).length, String(value));
  };
  for (const value of int32Boundaries) check(value);
  fc.assert(fc.property(fc.integer(), check));
});

test('encodes boundary and random varlongs like the reference', () => {
  const check = (value: number) => {
    assert.deepEqual(encode(writeVarlong, value), reference(value), String(value));
    assert.equal(varlongSize(value), reference(value).length, String(value));
  };
  for (const value of safeBoundaries) check(value);
  fc.assert(fc.property(fc.maxSafeInteger(), check));
});

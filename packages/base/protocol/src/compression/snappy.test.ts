// Tests the raw and xerial framings of Snappy.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compressSync } from 'snappy';
import { CompressionError } from './codec.ts';
import { snappy } from './snappy.ts';

const text = Buffer.from('Die Moldau fließt nach Norden. '.repeat(5000));
const MAX = 1_000_000;
const XERIAL_HEADER = Buffer.from('82534e41505059000000000100000001', 'hex');

const corrupt = (error: unknown) => error instanceof CompressionError && error.code === 'CORRUPT';
const tooLarge = (error: unknown) => error instanceof CompressionError && error.code === 'TOO_LARGE';

function block(bytes: Uint8Array): Buffer {
  const size = Buffer.alloc(4);
  size.writeInt32BE(bytes.length);
  return Buffer.concat([size, bytes]);
}

test('decodes a raw block, as librdkafka writes it', () => {
  assert.deepEqual(Buffer.from(snappy.decompress(compressSync(text), text.length)), text);
  assert.throws(() => snappy.decompress(compressSync(text), text.length - 1), tooLarge);
});

test('writes xerial framing with multiple blocks', () => {
  const written = Buffer.from(snappy.compress(text));
  assert.deepEqual(written.subarray(0, 16), XERIAL_HEADER);
  const first = written.readInt32BE(16);
  assert.ok(first < written.length - 20, 'more than one block');
});

test('decodes concatenated xerial streams', () => {
  const written = snappy.compress(text);
  const twice = Buffer.concat([written, written]);
  assert.deepEqual(Buffer.from(snappy.decompress(twice, MAX)), Buffer.concat([text, text]));
  assert.throws(() => snappy.decompress(twice, text.length * 2 - 1), tooLarge);
});

test('decodes a xerial header without blocks as empty', () => {
  assert.equal(snappy.decompress(XERIAL_HEADER, MAX).length, 0);
});

for (const [name, bytes] of [
  ['empty input', new Uint8Array(0)],
  ['an unterminated size varint', Buffer.from('ffffffffff', 'hex')],
  ['an impossible declared size', Buffer.from('ffffff7f00', 'hex')],
  ['a block of negative size', Buffer.concat([XERIAL_HEADER, Buffer.from('ffffffff00', 'hex')])],
  ['a truncated block', Buffer.concat([XERIAL_HEADER, block(compressSync(text)).subarray(0, -1)])],
  ['a truncated block length', Buffer.concat([XERIAL_HEADER, Buffer.from('0000', 'hex')])],
  ['an empty block', Buffer.concat([XERIAL_HEADER, block(new Uint8Array(0))])],
  [
    'a block that is larger than declared',
    Buffer.concat([Buffer.from([3]), compressSync('Moldau').subarray(1)]),
  ],
  [
    'a block that is smaller than declared',
    Buffer.concat([Buffer.from([9]), compressSync('Moldau').subarray(1)]),
  ],
] as const) {
  test(`corrupt: ${name}`, async () => {
    assert.throws(() => snappy.decompress(bytes, MAX), corrupt);
    await assert.rejects(snappy.decompressAsync(bytes, MAX), corrupt);
  });
}

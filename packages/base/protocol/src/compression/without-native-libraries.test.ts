// Checks that the JavaScript fallback codecs interoperate with the native libraries.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { decompressFrameSync } from 'lz4-napi';
import * as native from 'snappy';
import { decodeLz4Frame } from './lz4-frame.ts';
import { encodeLz4Frame } from './lz4.ts';
import { compressSnappyBlock, decompressSnappyBlock } from './snappy.ts';

const SNAPPY_BLOCK = 64 * 1024;

/** Repeating a few fragments produces matches of many lengths and distances. */
const content = fc
  .tuple(
    fc.array(fc.uint8Array({ minLength: 1, maxLength: 90 }), { minLength: 1, maxLength: 9 }),
    fc.array(fc.nat(8)),
  )
  .chain(([parts, order]) =>
    fc.nat(800).map((times) => {
      const once = Buffer.concat(order.map((index) => parts[index % parts.length]!));
      return Buffer.concat(Array.from({ length: times }, (_, index) => once.subarray(index % 7)));
    }),
  );

const text = Buffer.from('Die Moldau fließt nach Norden, die Donau nach Osten. '.repeat(5000));

test('lz4: both the native library and our decoder read our frames', () => {
  fc.assert(
    fc.property(content, (bytes) => {
      const frame = encodeLz4Frame(bytes);
      assert.deepEqual(Buffer.from(decodeLz4Frame(frame, Math.max(bytes.length, 1))), bytes);
      if (bytes.length > 0) assert.deepEqual(decompressFrameSync(Buffer.from(frame)), bytes);
    }),
  );
});

test('snappy: our blocks and native blocks are interchangeable', () => {
  fc.assert(
    fc.property(content, (input) => {
      const bytes = input.subarray(0, SNAPPY_BLOCK);
      const block = compressSnappyBlock(bytes);
      assert.deepEqual(native.uncompressSync(block), bytes);
      assert.deepEqual(Buffer.from(decompressSnappyBlock(block)), bytes);
      assert.deepEqual(Buffer.from(decompressSnappyBlock(native.compressSync(bytes))), bytes);
    }),
  );
});

test('repetitive input shrinks and random input barely grows', () => {
  assert.ok(encodeLz4Frame(text).length < text.length / 20);
  assert.ok(compressSnappyBlock(text.subarray(0, SNAPPY_BLOCK)).length < SNAPPY_BLOCK / 10);
  const random = Uint8Array.from(
    { length: SNAPPY_BLOCK },
    (_, index) => Math.imul(index * index + 7, 0x9e3779b1) >>> 24,
  );
  assert.ok(encodeLz4Frame(random).length <= random.length + 15);
  assert.ok(compressSnappyBlock(random).length <= random.length + 10);
});

test('snappy: any input decodes within its declared size or throws', () => {
  const limit = 100_000;
  const check = (bytes: Uint8Array): void => {
    // Skip large declared sizes, which the caller rejects before allocating.
    if ((bytes[2] ?? 0) >= 0x80 || (bytes[1] ?? 0) >= 0x80) return;
    try {
      assert.ok(decompressSnappyBlock(bytes).length <= limit);
    } catch (error) {
      assert.match((error as Error).message, /literals|copy|element|bytes, not/);
    }
  };
  fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), check), { numRuns: 2000 });
  const block = compressSnappyBlock(text.subarray(0, 3000));
  fc.assert(
    fc.property(fc.nat(block.length - 1), fc.nat(255), (at, byte) => check(block.with(at, byte))),
    { numRuns: 2000 },
  );
});

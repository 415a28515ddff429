import assert from 'node:assert/strict';
import { test } from 'node:test';
import { constants, zstdCompressSync } from 'node:zlib';
import fc from 'fast-check';
import { CompressionError } from './codec.ts';
import { decodeFrameByFrame, zstd } from './zlib.ts';
import { MAX_ZSTD_FRAMES, splitZstdFrames } from './zstd-frames.ts';

const SKIPPABLE_FRAME = Buffer.from('5a2a4d1802000000ffff', 'hex');

/** Covers raw, run-length and compressed blocks, and several blocks in one frame. */
const anyFrame = fc
  .tuple(fc.uint8Array({ maxLength: 300 }), fc.constantFrom(0, 300, 400_000), fc.boolean(), fc.boolean())
  .map(([start, zeros, checksum, contentSize]) =>
    zstdCompressSync(Buffer.concat([start, Buffer.alloc(zeros)]), {
      params: {
        [constants.ZSTD_c_checksumFlag]: Number(checksum),
        [constants.ZSTD_c_contentSizeFlag]: Number(contentSize),
      },
    }),
  );

void test('finds the frames that libzstd wrote, and omits skippable frames', () => {
  fc.assert(
    fc.property(fc.array(anyFrame, { minLength: 1, maxLength: 3 }), (frames) => {
      const found = splitZstdFrames(Buffer.concat(frames.toSpliced(1, 0, SKIPPABLE_FRAME)));
      assert.deepEqual(
        found.map(({ bytes }) => bytes),
        frames,
      );
    }),
  );
});

void test('rejects a frame that is truncated at any byte or followed by other bytes', () => {
  fc.assert(
    fc.property(anyFrame, (frame) => {
      for (let length = 0; length < frame.length; length++)
        assert.throws(() => splitZstdFrames(frame.subarray(0, length)), /ends in the middle of a frame/);
      assert.throws(() => splitZstdFrames(Buffer.concat([frame, Buffer.alloc(9)])), /no frame starts at/);
    }),
    { numRuns: 20 },
  );
});

void test('rejects more frames than the limit', () => {
  const frame = zstdCompressSync('');
  const repeat = (count: number): Buffer => Buffer.alloc(count * frame.length, frame);
  assert.equal(splitZstdFrames(repeat(MAX_ZSTD_FRAMES)).length, MAX_ZSTD_FRAMES);
  assert.throws(() => splitZstdFrames(repeat(MAX_ZSTD_FRAMES + 1)), CompressionError);
});

void test('decoding frame by frame joins the frames, and limits their total size', async () => {
  const codec = decodeFrameByFrame(zstd);
  const bytes = Buffer.concat(['abc', 'de', ''].map((text) => zstdCompressSync(text)));
  const decoders = [
    async (maxSize: number) => await Promise.resolve(codec.decompress(bytes, maxSize)),
    (maxSize: number) => codec.decompressAsync(bytes, maxSize),
    async (maxSize: number) => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of codec.decompressChunks(bytes, maxSize)) chunks.push(chunk);
      return Buffer.concat(chunks);
    },
  ];
  for (const decode of decoders) {
    assert.equal(Buffer.from(await decode(5)).toString(), 'abcde');
    await assert.rejects(decode(4), { name: 'CompressionError', message: /\b4\b/ });
  }
});

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { constants, createGunzip, gzipSync, zstdCompressSync } from 'node:zlib';
import { CompressionError } from './codec.ts';
import { decompress, decompressChunksSync } from './compression.ts';
import { NO_FLUSH, ZlibDecoder, type ZlibFormat } from './zlib-decoder.ts';

const MAX = 16 * 1024 * 1024;
const text = (length: number, fill = 'Moldau'): Buffer => Buffer.alloc(length, fill);
const collect = (chunks: Iterable<Uint8Array> | undefined): Buffer =>
  Buffer.concat(Array.from(chunks!, (chunk) => chunk.slice()));

function gzipDecoder(overrides: Partial<ZlibFormat> = {}) {
  const streams: ReturnType<typeof createGunzip>[] = [];
  const decoder = new ZlibDecoder({
    codec: 'gzip',
    createStream: () => streams[streams.push(createGunzip()) - 1]!,
    compress: gzipSync,
    split: (bytes) => [{ bytes }],
    finalFlush: 4,
    ...overrides,
  });
  return { decoder, openStreams: () => streams.filter((stream) => !stream.destroyed) };
}

describe('the synchronous zlib decoder', () => {
  it('reuses one stream, and keeps interleaved inputs apart', () => {
    const { decoder, openStreams } = gzipDecoder();
    collect(decoder.chunks(gzipSync(text(10)), MAX));
    const [reused] = openStreams();
    const paused = decoder.chunks(gzipSync(text(600_000, 'ab')), MAX)!;
    const first = paused.next().value!;
    assert.deepEqual(openStreams(), [reused]);
    assert.deepEqual(collect(decoder.chunks(gzipSync(text(1000)), MAX)), text(1000));
    assert.ok(Buffer.concat([first.slice(), collect(paused)]).equals(text(600_000, 'ab')));
    assert.equal(openStreams().length, 1);
  });

  it('frees the stream after an error, an early return or a large output', () => {
    const { decoder, openStreams } = gzipDecoder();
    assert.throws(() => collect(decoder.chunks(gzipSync(text(100)).subarray(0, -1), MAX)), CompressionError);
    const abandoned = decoder.chunks(gzipSync(text(600_000)), MAX)!;
    abandoned.next();
    abandoned.return();
    collect(decoder.chunks(gzipSync(text(9 * 1024 * 1024)), MAX));
    assert.deepEqual(openStreams(), []);
  });

  it('pauses within input that produces no output', () => {
    const emptyMembers = Buffer.alloc(10_000 * gzipSync('').length, gzipSync(''));
    assert.ok([...decompressChunksSync('gzip', emptyMembers)!].length >= 3);
  });

  it('is unavailable if the private API is missing, or does not report truncation', () => {
    const withoutHandle = () => Object.assign(createGunzip(), { _handle: {} });
    for (const overrides of [{ createStream: withoutHandle }, { finalFlush: NO_FLUSH }])
      assert.equal(gzipDecoder(overrides).decoder.chunks(gzipSync('a'), MAX), undefined);
  });

  it('rejects a zstd match from beyond the window, even after a frame with a larger window', () => {
    const repeated = randomBytes(1000);
    const content = Buffer.concat([repeated, Buffer.alloc(900_000), repeated]);
    const valid = zstdCompressSync(content, { params: { [constants.ZSTD_c_contentSizeFlag]: 0 } });
    // Byte 5 is the window descriptor. This value declares 128 KiB.
    const invalid = Buffer.from(valid).fill(7 << 3, 5, 6);
    assert.throws(() => decompress('zstd', invalid), CompressionError);
    assert.ok(collect(decompressChunksSync('zstd', valid)).equals(content));
    assert.throws(() => collect(decompressChunksSync('zstd', invalid)), CompressionError);
  });

  for (const [defect, hex] of [
    ['a window of 1 GiB', '80 a0 60ea0000 035307 61'],
    ['a block of 200 KB', 'a0 400d0300 036a18 61'],
    ['less content than it declares', '20 02 080000 61 010000'],
    ['an empty compressed block', '00 58 080000 61 050000'],
  ] as const) {
    it(`rejects a zstd frame with ${defect}, which only some consumers can decode`, () => {
      const frame = Buffer.from(`28b52ffd${hex.replaceAll(' ', '')}`, 'hex');
      assert.throws(() => collect(decompressChunksSync('zstd', frame)), CompressionError);
    });
  }

  it('agrees with the public API on concatenated, padded and truncated input', () => {
    const skippable = Buffer.from('502a4d1801000000ff', 'hex');
    for (const [codec, pack] of [
      ['gzip', gzipSync],
      ['zstd', zstdCompressSync],
    ] as const) {
      // The first content fills the output buffer exactly.
      const [a, b] = [pack(text(256 * 1024)), pack(text(50))];
      const tails = [[], [b], [skippable, b], [Buffer.alloc(5)], [text(3)], [Buffer.alloc(70_000), b]];
      for (let size = 1; size < b.length; size++) tails.push([b.subarray(0, size)]);
      for (const [index, tail] of tails.entries()) {
        const bytes = Buffer.concat([a, ...tail]);
        const [expected, actual] = [
          () => decompress(codec, bytes),
          () => collect(decompressChunksSync(codec, bytes)),
        ].map((decode) => {
          try {
            return decode().length;
          } catch (error) {
            return (error as CompressionError).code;
          }
        });
        assert.equal(actual, expected, `${codec}, tail ${index}`);
      }
    }
  });
});

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createGunzip, gzipSync, zstdCompressSync } from 'node:zlib';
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
    split: (bytes) => [bytes],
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

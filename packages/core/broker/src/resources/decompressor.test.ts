import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CODEC_NAMES, codecId, compress, CompressionError } from '@moldau/protocol/compression';
import { Decompressor, decompressSmall } from './decompressor.ts';
import { CountingSemaphore } from '../../test-support/counting-semaphore.ts';

const bomb = { codec: codecId('zstd'), bytes: compress('zstd', new Uint8Array(1_000_000)) };

describe('decompression', () => {
  it('runs inline only if both input and output are small', () => {
    for (const codec of CODEC_NAMES) {
      const plain = Buffer.from('moldau'.repeat(100));
      const compressed = compress(codec, plain);
      assert.deepEqual(Buffer.from(decompressSmall(codecId(codec), compressed, 600)!), plain);
      assert.equal(decompressSmall(codecId(codec), compressed, 599), undefined);
    }
    assert.ok(bomb.bytes.length < 1000);
    assert.equal(decompressSmall(bomb.codec, bomb.bytes), undefined);
  });

  it('acquires a permit for large data and releases it on success and on failure', async () => {
    const semaphore = new CountingSemaphore(1);
    const decompression = new Decompressor(undefined, semaphore);
    const decompressedLength = (bytes: Uint8Array, maxSize?: number) =>
      decompression.withDecompressed(
        { codec: bomb.codec, bytes, ...(maxSize && { maxSize }) },
        semaphore,
        (plain) => {
          assert.equal(semaphore.acquired - semaphore.released, plain.length > 10 ? 1 : 0);
          return plain.length;
        },
      );
    assert.equal(await decompressedLength(compress('zstd', new Uint8Array(10))), 10);
    assert.equal(await decompressedLength(bomb.bytes), 1_000_000);
    await assert.rejects(decompressedLength(bomb.bytes, 100_000), CompressionError);
    await assert.rejects(decompressedLength(new Uint8Array(100_000)), CompressionError);
    assert.deepEqual([semaphore.acquired, semaphore.released], [3, 3]);
  });
});

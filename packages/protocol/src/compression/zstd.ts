// zstd levels match Kafka's `compression.zstd.level`: -131072 to 22, with a default of 3.

import { promisify } from 'node:util';
import type { ZstdOptions } from 'node:zlib';
import type { Codec, CompressionError } from './codec.ts';
import { corrupt, tooLarge } from './codec.ts';
import { zlib } from './node-zlib.ts';
import { outputChunkSize } from './output-chunk-size.ts';
import { ZLIB_CHUNK_SIZE, zlibChunks } from './zlib-pieces.ts';

export const ZSTD_DEFAULT_LEVEL = 3;

function zstdDecompressOptions(bytes: Uint8Array, maxSize: number): ZstdOptions {
  return { maxOutputLength: maxSize, chunkSize: outputChunkSize(bytes.length), rejectGarbageAfterEnd: true };
}

function levelOptions(level: number): { params: Record<number, number> } {
  return { params: { [zlib().constants.ZSTD_c_compressionLevel]: level } };
}

function toZstdError(error: unknown, maxSize: number): CompressionError {
  const code = (error as NodeJS.ErrnoException).code;
  if (code === 'ERR_BUFFER_TOO_LARGE') return tooLarge('zstd', maxSize, error);
  return corrupt('zstd', (error as Error).message, error);
}

export const zstd: Codec = {
  compress: (bytes, level = ZSTD_DEFAULT_LEVEL) => zlib().zstdCompressSync(bytes, levelOptions(level)),
  compressAsync: (bytes, level = ZSTD_DEFAULT_LEVEL) =>
    promisify(zlib().zstdCompress)(bytes, levelOptions(level)),

  decompress(bytes, maxSize) {
    try {
      return zlib().zstdDecompressSync(bytes, zstdDecompressOptions(bytes, maxSize));
    } catch (error) {
      throw toZstdError(error, maxSize);
    }
  },

  async decompressAsync(bytes, maxSize) {
    try {
      return await promisify(zlib().zstdDecompress)(bytes, zstdDecompressOptions(bytes, maxSize));
    } catch (error) {
      throw toZstdError(error, maxSize);
    }
  },

  decompressChunks: (bytes, maxSize) =>
    zlibChunks(
      zlib().createZstdDecompress({ chunkSize: ZLIB_CHUNK_SIZE, rejectGarbageAfterEnd: true }),
      bytes,
      maxSize,
      (error) => toZstdError(error, maxSize),
      () => tooLarge('zstd', maxSize),
    ),
};

// The gzip and zstd codecs, based on node:zlib.

import { promisify } from 'node:util';
import type { ZlibOptions } from 'node:zlib';
import type { Codec, CompressionError } from './codec.ts';
import { corrupt, tooLarge } from './codec.ts';
import { zlib } from './node-zlib.ts';
import { outputChunkSize } from './output-chunk-size.ts';
import { ZLIB_CHUNK_SIZE, zlibChunks } from './zlib-pieces.ts';

/** Levels match Kafka's `compression.gzip.level`: 1 to 9, or -1 for the zlib default (6). */
export const GZIP_DEFAULT_LEVEL = -1;

function gunzipOptions(bytes: Uint8Array, maxSize: number): ZlibOptions {
  return { maxOutputLength: maxSize, chunkSize: outputChunkSize(bytes.length) };
}

function toGzipError(error: unknown, maxSize: number): CompressionError {
  const code = (error as NodeJS.ErrnoException).code;
  if (code === 'ERR_BUFFER_TOO_LARGE') return tooLarge('gzip', maxSize, error);
  return corrupt('gzip', (error as Error).message, error);
}

export const gzip: Codec = {
  compress: (bytes, level = GZIP_DEFAULT_LEVEL) => zlib().gzipSync(bytes, { level }),
  compressAsync: (bytes, level = GZIP_DEFAULT_LEVEL) => promisify(zlib().gzip)(bytes, { level }),

  decompress(bytes, maxSize) {
    try {
      return zlib().gunzipSync(bytes, gunzipOptions(bytes, maxSize));
    } catch (error) {
      throw toGzipError(error, maxSize);
    }
  },

  async decompressAsync(bytes, maxSize) {
    try {
      return await promisify(zlib().gunzip)(bytes, gunzipOptions(bytes, maxSize));
    } catch (error) {
      throw toGzipError(error, maxSize);
    }
  },

  decompressChunks: (bytes, maxSize) =>
    zlibChunks(
      zlib().createGunzip({ chunkSize: ZLIB_CHUNK_SIZE }),
      bytes,
      maxSize,
      (error) => toGzipError(error, maxSize),
      () => tooLarge('gzip', maxSize),
    ),
};

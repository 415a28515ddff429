// The gzip and zstd codecs, based on node:zlib.

import type { Transform } from 'node:stream';
import { promisify } from 'node:util';
import type * as Zlib from 'node:zlib';
import type { ZlibOptions, ZstdOptions } from 'node:zlib';
import { type Codec, type CompressionError, corrupt, tooLarge } from './codec.ts';
import { NO_FLUSH, ZlibDecoder } from './zlib-decoder.ts';
import { splitZstdFrames } from './zstd-frames.ts';

let loaded: typeof Zlib | undefined;

/**
 * Loads node:zlib on first use. It costs 4 MB of memory and a few milliseconds, and most applications do not
 * need it.
 */
function zlib(): typeof Zlib {
  return (loaded ??= process.getBuiltinModule('node:zlib'));
}

// Bounds on the size of the output buffers (`chunkSize`) that node:zlib allocates. Larger buffers need fewer
// native calls. But a result keeps its entire buffer alive, so a small input must get a small buffer.
const MIN_OUTPUT_CHUNK_SIZE = 4 * 1024;
const MAX_OUTPUT_CHUNK_SIZE = 256 * 1024;
/** The typical compression ratio of text and JSON. */
const TYPICAL_RATIO = 4;

function outputChunkSize(compressedSize: number): number {
  return Math.min(Math.max(compressedSize * TYPICAL_RATIO, MIN_OUTPUT_CHUNK_SIZE), MAX_OUTPUT_CHUNK_SIZE);
}

/**
 * The size of a decompressed chunk, in bytes. It is large enough to amortize the handoff to the thread pool.
 */
const ZLIB_CHUNK_SIZE = 256 * 1024;

/**
 * Writes `bytes` to a decompression stream and yields the output. `bytes` must not change until iteration
 * ends. If the caller stops iterating early, the stream is destroyed.
 *
 * Each chunk is produced in the thread pool after the previous one has been consumed.
 *
 * @param toError converts a stream error to the error that is thrown
 * @param tooLarge creates the error for an output above `maxSize` bytes
 */
async function* zlibChunks(
  stream: Transform,
  bytes: Uint8Array,
  maxSize: number,
  toError: (error: unknown) => Error,
  tooLarge: () => Error,
): AsyncGenerator<Uint8Array, void, void> {
  stream.end(bytes);
  const chunks = stream[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>;
  let size = 0;
  try {
    for (;;) {
      let next: IteratorResult<Uint8Array>;
      try {
        next = await chunks.next();
      } catch (error) {
        throw toError(error);
      }
      if (next.done === true) return;
      size += next.value.length;
      if (size > maxSize) throw tooLarge();
      yield next.value;
    }
  } finally {
    stream.destroy();
  }
}

/**
 * -1 selects zlib's default level, which is 6. Explicit levels range from 1 to 9, as in Kafka's
 * `compression.gzip.level`.
 */
const GZIP_DEFAULT_LEVEL = -1;

function gunzipOptions(bytes: Uint8Array, maxSize: number): ZlibOptions {
  return { maxOutputLength: maxSize, chunkSize: outputChunkSize(bytes.length) };
}

function toGzipError(error: unknown, maxSize: number): CompressionError {
  const code = (error as NodeJS.ErrnoException).code;
  if (code === 'ERR_BUFFER_TOO_LARGE') return tooLarge('gzip', maxSize, error);
  return corrupt('gzip', (error as Error).message, error);
}

const Z_FINISH = 4;

const gzipDecoder = new ZlibDecoder({
  codec: 'gzip',
  createStream: () => zlib().createGunzip(),
  compress: (bytes) => zlib().gzipSync(bytes),
  split: (bytes) => [{ bytes }],
  finalFlush: Z_FINISH,
});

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

  decompressChunksSync: (bytes, maxSize) => gzipDecoder.chunks(bytes, maxSize),
};

/** zstd levels match Kafka's `compression.zstd.level`: -131072 to 22, with a default of 3. */
const ZSTD_DEFAULT_LEVEL = 3;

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

const zstdDecoder = new ZlibDecoder({
  codec: 'zstd',
  createStream: () => zlib().createZstdDecompress(),
  compress: (bytes) => zlib().zstdCompressSync(bytes),
  split: splitZstdFrames,
  finalFlush: NO_FLUSH,
});

const nodeZstd: Codec = {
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

  decompressChunksSync: (bytes, maxSize) => zstdDecoder.chunks(bytes, maxSize),
};

/** Wraps a zstd codec whose decoder handles only one complete frame. */
export function decodeFrameByFrame(codec: Codec): Codec {
  const join = (parts: readonly Uint8Array[]): Uint8Array =>
    parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  /** Returns a function that adds a part to the total size, and throws once the total exceeds `maxSize`. */
  const limitTotal = (maxSize: number): ((part: Uint8Array) => Uint8Array) => {
    let size = 0;
    return (part) => {
      size += part.length;
      if (size > maxSize) throw tooLarge('zstd', maxSize);
      return part;
    };
  };
  return {
    ...codec,
    decompress(bytes, maxSize) {
      const count = limitTotal(maxSize);
      return join(splitZstdFrames(bytes).map((frame) => count(codec.decompress(frame.bytes, maxSize))));
    },
    async decompressAsync(bytes, maxSize) {
      const count = limitTotal(maxSize);
      const parts: Uint8Array[] = [];
      for (const frame of splitZstdFrames(bytes))
        parts.push(count(await codec.decompressAsync(frame.bytes, maxSize)));
      return join(parts);
    },
    async *decompressChunks(bytes, maxSize) {
      const count = limitTotal(maxSize);
      for (const frame of splitZstdFrames(bytes))
        for await (const chunk of codec.decompressChunks(frame.bytes, maxSize)) yield count(chunk);
    },
  };
}

/** The oldest Node.js whose zstd decoder is known to read all frames and to detect truncation. */
const [COMPLETE_ZSTD_MAJOR, COMPLETE_ZSTD_MINOR] = [26, 10];
const [nodeMajor = 0, nodeMinor = 0] = process.versions.node.split('.').map(Number);
const hasCompleteZstd =
  nodeMajor > COMPLETE_ZSTD_MAJOR || (nodeMajor === COMPLETE_ZSTD_MAJOR && nodeMinor >= COMPLETE_ZSTD_MINOR);

export const zstd: Codec = hasCompleteZstd ? nodeZstd : decodeFrameByFrame(nodeZstd);

// The names, IDs and common interface of the compression codecs for record batches.
//
// Invariants, for every implementation and any input:
// - `decompress` never returns more than `maxSize` bytes, and never allocates much more.
// - `decompress` either returns a result or throws CompressionError.

/** A value of the `compression.type` config. */
export type CodecName = 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd';

/** The codec names, indexed by the ID in the batch attributes. */
export const CODEC_NAMES: readonly CodecName[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];

const CODEC_IDS: Readonly<Record<CodecName, number>> = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 };

export function codecId(name: CodecName): number {
  return CODEC_IDS[name];
}

/** Returns undefined for an unknown codec ID. */
export function codecName(id: number): CodecName | undefined {
  return CODEC_NAMES[id];
}

/** Any codec except `none`. */
export type CompressingCodec = Exclude<CodecName, 'none'>;

export interface Codec {
  /**
   * Compresses the bytes.
   *
   * @param level 1 to 9 for gzip and -131072 to 22 for zstd, as in Kafka's `compression.*.level`. Other
   *   codecs ignore it.
   */
  compress(bytes: Uint8Array, level?: number): Uint8Array;
  /**
   * @param maxSize the maximum decompressed size in bytes, at least 1
   * @throws CompressionError
   */
  decompress(bytes: Uint8Array, maxSize: number): Uint8Array;
  /**
   * Like `compress`, but runs off the event loop. The exception is the JavaScript fallback, which a codec
   * uses if its native library is unavailable. `bytes` must not change until the promise resolves.
   */
  compressAsync(bytes: Uint8Array, level?: number): Promise<Uint8Array>;
  /**
   * Like `decompress`, but does not block the event loop for long. It either runs in the thread pool or
   * yields between chunks. Rejects with CompressionError.
   */
  decompressAsync(bytes: Uint8Array, maxSize: number): Promise<Uint8Array>;
  /**
   * Decompresses in chunks, so that the full output need not be in memory. A chunk is valid only until the
   * next one is requested. Producing a chunk normally blocks the event loop for about a millisecond at most.
   * Snappy yields one chunk per block, regardless of the block's size.
   * @throws CompressionError
   */
  decompressChunks(bytes: Uint8Array, maxSize: number): AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /**
   * Like `decompressChunks`, but never uses the thread pool, and reuses buffers and contexts where possible.
   * Each step does a bounded amount of work, so a chunk can be empty. A caller that stops early must call
   * `return`. Returns undefined if the codec cannot decode this input in bounded, synchronous steps.
   * @throws CompressionError
   */
  decompressChunksSync(bytes: Uint8Array, maxSize: number): Generator<Uint8Array, void, void> | undefined;
}

/**
 * The reason for a CompressionError:
 * - `CORRUPT`: the bytes are not valid for the codec.
 * - `TOO_LARGE`: the output would exceed the limit. The remaining input was not validated.
 * - `UNSUPPORTED`: the codec is unknown or is not included in this build.
 */
export type CompressionErrorCode = 'CORRUPT' | 'TOO_LARGE' | 'UNSUPPORTED';

export class CompressionError extends Error {
  override readonly name = 'CompressionError';
  readonly code: CompressionErrorCode;
  constructor(code: CompressionErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

export function tooLarge(codec: CompressingCodec, maxSize: number, cause?: unknown): CompressionError {
  return new CompressionError(
    'TOO_LARGE',
    `${codec} data is larger than ${maxSize} bytes when decompressed`,
    {
      cause,
    },
  );
}

export function corrupt(codec: CompressingCodec, reason: string, cause?: unknown): CompressionError {
  return new CompressionError('CORRUPT', `corrupt ${codec} data: ${reason}`, { cause });
}

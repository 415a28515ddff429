// Decompresses client data for inspection. A few bytes can expand to 100 MB, so the size of the data
// determines where decompression runs:
//
// - Small input and output: inline, that is, synchronously on the event loop. A round trip to a thread would
//   take longer.
// - Anything else: on the libuv thread pool. A semaphore limits these jobs, because disk I/O also needs those
//   threads and each job holds memory.
//
// Invariants:
// - The event loop only decompresses small inputs.
// - The number of large outputs in memory never exceeds the semaphore's permits.
import {
  CompressionError,
  decompress,
  decompressAsync,
  MAX_DECOMPRESSED_SIZE,
} from '@moldau/protocol/compression';
import { FairSemaphore } from './fair-semaphore.ts';

/** Decompression is limited to two of the libuv thread pool's four threads. */
const MAX_CONCURRENT_DECOMPRESSIONS = 2;
/**
 * Data is decompressed on the event loop if both its compressed and decompressed sizes are within this limit.
 */
const MAX_INLINE_DECOMPRESSION_BYTES = 64 * 1024;

export class Decompressor {
  /** Limits concurrent jobs on the thread pool. Public for callers that decompress incrementally. */
  readonly semaphore: FairSemaphore;
  readonly maxInlineBytes: number;

  /**
   * @param maxInlineBytes the largest size to decompress on the event loop. Pass Infinity to keep all work
   *   there, as simulations require.
   */
  constructor(
    maxInlineBytes = MAX_INLINE_DECOMPRESSION_BYTES,
    semaphore = new FairSemaphore(MAX_CONCURRENT_DECOMPRESSIONS),
  ) {
    this.maxInlineBytes = maxInlineBytes;
    this.semaphore = semaphore;
  }

  /**
   * Decompresses the data and returns the result of `inspect`, which must not retain the bytes.
   *
   * @param owner the object that the job works for, usually a connection. Waiting jobs are served round-robin
   *   by owner.
   * @throws CompressionError if the data is invalid or too large
   */
  async withDecompressed<T>(
    compressed: { readonly codec: number; readonly bytes: Uint8Array; readonly maxSize?: number },
    owner: object,
    inspect: (decompressed: Uint8Array) => T | Promise<T>,
  ): Promise<T> {
    const { codec, bytes, maxSize } = compressed;
    const small = codec === 0 ? bytes : decompressSmall(codec, bytes, this.maxInlineBytes);
    if (small !== undefined) return await inspect(small);
    await this.semaphore.acquire(owner);
    try {
      return await inspect(await decompressAsync(codec, bytes, maxSize));
    } finally {
      this.semaphore.release();
    }
  }
}

/**
 * Decompresses the data synchronously. Returns undefined if the compressed or decompressed size exceeds
 * `maxBytes`.
 *
 * @throws CompressionError if the data is invalid
 */
export function decompressSmall(
  codec: number,
  bytes: Uint8Array,
  maxBytes = MAX_INLINE_DECOMPRESSION_BYTES,
): Uint8Array | undefined {
  if (bytes.length > maxBytes) return undefined;
  const limit = Math.max(1, Math.min(maxBytes, MAX_DECOMPRESSED_SIZE));
  try {
    return decompress(codec, bytes, limit);
  } catch (error) {
    const isLarge = error instanceof CompressionError && error.code === 'TOO_LARGE';
    if (isLarge && limit < MAX_DECOMPRESSED_SIZE) return undefined;
    throw error;
  }
}

// Chunked decompression. Each chunk is produced in the thread pool after the previous one has been consumed.

import type { Transform } from 'node:stream';

/** The chunk size in bytes. It is large enough to amortize the thread handoff. */
export const ZLIB_CHUNK_SIZE = 256 * 1024;

/**
 * Yields the output of `stream` for `bytes`, which must not change until iteration ends. Stopping early
 * destroys the stream.
 *
 * @param toError converts a stream error
 * @param tooLarge creates the error for an output above `maxSize` bytes
 */
export async function* zlibChunks(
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

// The LZ4 codec, in frame format.
//
// Compression uses a native library, which writes independent blocks and the correct header checksum that
// Java requires. The library supports neither Kafka's levels nor its block size. Without the library, we use
// a slower JavaScript encoder.
//
// Decompression always uses our own decoder, because the library has no output limit and does not detect a
// missing end mark.

import { setImmediate } from 'node:timers/promises';
import type { Codec } from './codec.ts';
import { decodeLz4Frame } from './lz4-frame.ts';
import { decodeLz4Chunks } from './lz4-pieces.ts';
import { encodeLz4Frame } from './lz4-writer.ts';
import { lz4Library } from './native-library.ts';

/** Frames up to this size decode in at most 2 ms, even at the maximum compression ratio. */
const SMALL_FRAME_BYTES = 16 * 1024;

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export const lz4: Codec = {
  compress: (bytes) => lz4Library()?.compressFrameSync(asBuffer(bytes)) ?? encodeLz4Frame(bytes),
  compressAsync: async (bytes) => (await lz4Library()?.compressFrame(bytes)) ?? encodeLz4Frame(bytes),
  decompress: decodeLz4Frame,
  // The decoder is JavaScript and runs on the event loop, so it yields between chunks.
  async decompressAsync(bytes, maxSize) {
    if (bytes.length <= SMALL_FRAME_BYTES) return decodeLz4Frame(bytes, maxSize);
    const chunks: Uint8Array[] = [];
    for (const chunk of decodeLz4Chunks(bytes, maxSize)) {
      chunks.push(chunk.slice());
      await setImmediate();
    }
    return Buffer.concat(chunks);
  },
  decompressChunks: decodeLz4Chunks,
};

// The output chunk size for node:zlib. Larger chunks need fewer calls. But a result that fits into one chunk
// retains the entire chunk, so a small input must get a small one.

const MIN_OUTPUT_CHUNK_SIZE = 4 * 1024;
const MAX_OUTPUT_CHUNK_SIZE = 256 * 1024;
/** The typical compression ratio of text and JSON. */
const TYPICAL_RATIO = 4;

export function outputChunkSize(compressedSize: number): number {
  return Math.min(Math.max(compressedSize * TYPICAL_RATIO, MIN_OUTPUT_CHUNK_SIZE), MAX_OUTPUT_CHUNK_SIZE);
}

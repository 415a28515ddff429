// Compression of record batches: gzip, Snappy, LZ4 and Zstandard.

export { CODEC_NAMES, codecId, codecName, type CodecName, CompressionError } from './codec.ts';
export {
  compress,
  compressAsync,
  decompress,
  decompressAsync,
  decompressChunks,
  decompressChunksSync,
  MAX_DECOMPRESSED_SIZE,
} from './compression.ts';

// Compresses and decompresses by codec name or ID. The implementations come from `#codecs`, which
// package.json maps to codecs-node.ts in Node and to codecs-browser.ts elsewhere.

import { codecs } from '#codecs';
import { type Codec, codecName, type CodecName, CompressionError } from './codec.ts';

/**
 * The default limit on the decompressed size of a batch. It is far above what producers build (the Java
 * producer buffers 32 MiB in total), and far below what a malicious 1 MiB batch could expand to.
 */
export const MAX_DECOMPRESSED_SIZE = 128 * 1024 * 1024;

/**
 * Compresses the bytes. For `none`, returns `bytes` itself.
 *
 * @throws CompressionError with code `UNSUPPORTED`
 */
export function compress(codec: CodecName, bytes: Uint8Array, level?: number): Uint8Array {
  return codec === 'none' ? bytes : getCodec(codec).compress(bytes, level);
}

/**
 * Decompresses the bytes. For `none`, returns `bytes` itself.
 *
 * @param maxSize the maximum decompressed size in bytes, at least 1
 * @throws CompressionError
 */
export function decompress(
  codec: CodecName | number,
  bytes: Uint8Array,
  maxSize = MAX_DECOMPRESSED_SIZE,
): Uint8Array {
  const name = resolveCodecName(codec);
  checkLimit(maxSize);
  return name === 'none' ? bytes : getCodec(name).decompress(bytes, maxSize);
}

/**
 * Like `compress`, but runs off the event loop. The exception is the JavaScript fallback, which a codec uses
 * if its native library is unavailable. This function is worth using for inputs above about 100 KB. `bytes`
 * must not change until the promise resolves.
 */
export async function compressAsync(
  codec: CodecName,
  bytes: Uint8Array,
  level?: number,
): Promise<Uint8Array> {
  return codec === 'none' ? bytes : await getCodec(codec).compressAsync(bytes, level);
}

/** Like `decompress`, but does not block the event loop for long. */
export async function decompressAsync(
  codec: CodecName | number,
  bytes: Uint8Array,
  maxSize = MAX_DECOMPRESSED_SIZE,
): Promise<Uint8Array> {
  const name = resolveCodecName(codec);
  checkLimit(maxSize);
  return name === 'none' ? bytes : await getCodec(name).decompressAsync(bytes, maxSize);
}

/**
 * Decompresses in chunks, for callers that read the data only once. Only a few chunks are in memory at a
 * time. A chunk is valid only until the next one is requested. Uncompressed data and raw (unframed) Snappy
 * data are yielded as a single chunk.
 * @throws CompressionError
 */
export async function* decompressChunks(
  codec: CodecName | number,
  bytes: Uint8Array,
  maxSize = MAX_DECOMPRESSED_SIZE,
): AsyncGenerator<Uint8Array, void, void> {
  const name = resolveCodecName(codec);
  checkLimit(maxSize);
  if (name === 'none') yield bytes;
  else yield* getCodec(name).decompressChunks(bytes, maxSize);
}

/**
 * The cheapest way to read compressed data once. Like `decompressChunks`, but each step is synchronous and
 * bounded, and can yield an empty chunk. A caller that stops early must call `return`.
 *
 * Returns undefined if the data cannot be decoded that way. The caller must then use another function.
 * @throws CompressionError
 */
export function decompressChunksSync(
  codec: CodecName | number,
  bytes: Uint8Array,
  maxSize = MAX_DECOMPRESSED_SIZE,
): Generator<Uint8Array, void, void> | undefined {
  const name = resolveCodecName(codec);
  checkLimit(maxSize);
  return name === 'none' ? undefined : getCodec(name).decompressChunksSync(bytes, maxSize);
}

function getCodec(codec: Exclude<CodecName, 'none'>): Codec {
  const found = codecs[codec];
  if (found === undefined) throw new CompressionError('UNSUPPORTED', `this build has no ${codec} codec`);
  return found;
}

function checkLimit(maxSize: number): void {
  if (!Number.isSafeInteger(maxSize) || maxSize < 1)
    throw new RangeError(`maxSize must be a positive integer, but is ${maxSize}`);
}

function resolveCodecName(codec: CodecName | number): CodecName {
  const name = typeof codec === 'number' ? codecName(codec) : codec;
  if (name === undefined) throw new CompressionError('UNSUPPORTED', `unknown compression codec ${codec}`);
  return name;
}

// The Snappy codec. It reads both framings that Kafka clients use, and detects them by the first bytes.
//
//   raw      one Snappy block (librdkafka, Go and Python clients)
//   xerial   magic 82 53 4e 41 50 50 59 00, int32 version, int32 minimum compatible version, then blocks of
//            int32 size and raw data. The 16-byte header may repeat between blocks (Java clients and Kafka)
//
// Like Kafka, we write the xerial framing. Every client can read it, and a reader needs only one block in
// memory at a time.
//
// If the native library is unavailable, a JavaScript codec handles the raw blocks. Their integers are
// little-endian:
//
//   size       varint: the decompressed size
//   elements   the low 2 bits of the first byte give the type
//     0  literals   upper 6 bits: length - 1. If they are 60 to 63, the next 1 to 4 bytes hold length - 1
//     1  copy       bits 2-4: length - 4. Bits 5-7 and the next byte: distance
//     2  copy       upper 6 bits: length - 1. Next 2 bytes: distance
//     3  copy       upper 6 bits: length - 1. Next 4 bytes: distance
//
// Invariants:
// - The JavaScript decoder never reads or writes outside the declared size, for any input.

import { setImmediate } from 'node:timers/promises';
import { type Codec, corrupt, tooLarge } from './codec.ts';
import { findMatches } from './matches.ts';
import { snappyLibrary } from './native-library.ts';

const MAX_COPY = 64;
const MAX_SHORT_LITERALS = 60;

const MAGIC = new Uint8Array([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00]);
const XERIAL_HEADER_SIZE = 16;
const XERIAL_VERSION = 1;
/** Snappy finds matches only within 64 KiB, so larger blocks would not compress better. */
const XERIAL_BLOCK_SIZE = 64 * 1024;
/** The maximum compression ratio: a 3-byte element can copy 64 bytes. */
const MAX_RATIO = 64 / 3;
/** A block cannot be decoded in steps. One of this size takes about 2 ms. librdkafka writes up to 1 MB. */
const MAX_SYNC_BLOCK_SIZE = 2 * 1024 * 1024;
/** The number of blocks in 128 MiB of data from the Java client. */
const MAX_SYNC_BLOCKS = 4096;
/** Makes the native library copy its output, which is cheaper than transferring native memory to V8. */
const COPY_OUTPUT = { copyOutputData: true };

/**
 * The block codec that is used when the native library is unavailable. Its async functions run on the event
 * loop and yield between blocks.
 */
const fallbackBlockCodec: BlockCodec = {
  compressSync: compressSnappyBlock,
  compress: async (bytes) => (await setImmediate(), compressSnappyBlock(bytes)),
  uncompressSync: decompressSnappyBlock,
  uncompress: async (bytes) => (await setImmediate(), decompressSnappyBlock(bytes)),
};

interface Block {
  readonly bytes: Uint8Array;
  /** The decompressed size that the block header declares. */
  readonly size: number;
}

export const snappy: Codec = {
  compress(bytes) {
    const { compressSync } = blockCodec();
    const parts = [xerialHeader()];
    for (const block of uncompressedBlocks(bytes)) {
      const compressed = compressSync(block, COPY_OUTPUT);
      parts.push(sizePrefix(compressed.length), compressed);
    }
    return Buffer.concat(parts);
  },

  async compressAsync(bytes) {
    const { compress } = blockCodec();
    const parts = [xerialHeader()];
    for (const block of uncompressedBlocks(bytes)) {
      const compressed = await compress(block, COPY_OUTPUT);
      parts.push(sizePrefix(compressed.length), compressed);
    }
    return Buffer.concat(parts);
  },

  decompress: (bytes, maxSize) => concatParts([...decompressBlocks(splitBlocks(bytes, maxSize))]),

  async decompressAsync(bytes, maxSize) {
    const { uncompress } = blockCodec();
    const parts: Uint8Array[] = [];
    for (const block of splitBlocks(bytes, maxSize)) {
      try {
        parts.push(checkedOutput(await uncompress(block.bytes, COPY_OUTPUT), block));
      } catch (error) {
        throw corrupt('snappy', (error as Error).message, error);
      }
    }
    return concatParts(parts);
  },

  async *decompressChunks(bytes, maxSize) {
    const { uncompress, uncompressSync } = blockCodec();
    for (const block of readBlocks(bytes, maxSize)) {
      try {
        const output =
          block.size > XERIAL_BLOCK_SIZE
            ? await uncompress(block.bytes, COPY_OUTPUT)
            : uncompressSync(block.bytes, COPY_OUTPUT);
        yield checkedOutput(output, block);
      } catch (error) {
        throw corrupt('snappy', (error as Error).message, error);
      }
    }
  },

  decompressChunksSync(bytes, maxSize) {
    const blocks: Block[] = [];
    for (const block of readBlocks(bytes, maxSize))
      if (block.size > MAX_SYNC_BLOCK_SIZE || blocks.push(block) > MAX_SYNC_BLOCKS) return undefined;
    return decompressBlocks(blocks);
  },
};

function writeLiterals(output: Uint8Array, out: number, literals: Uint8Array): number {
  const lengthMinusOne = literals.length - 1;
  if (lengthMinusOne < 0) return out;
  if (lengthMinusOne < MAX_SHORT_LITERALS) output[out++] = lengthMinusOne << 2;
  else {
    output[out++] = (lengthMinusOne < 256 ? 60 : 61) << 2;
    output[out++] = lengthMinusOne & 0xff;
    if (lengthMinusOne >= 256) output[out++] = lengthMinusOne >> 8;
  }
  output.set(literals, out);
  return out + literals.length;
}

/** Compresses at most 64 KiB into one raw block. */
export function compressSnappyBlock(bytes: Uint8Array): Uint8Array {
  const output = new Uint8Array(32 + bytes.length + Math.ceil(bytes.length / 6));
  let out = 0;
  let size = bytes.length;
  for (; size >= 0x80; size >>>= 7) output[out++] = (size & 0x7f) | 0x80;
  output[out++] = size;
  let literalStart = 0;
  findMatches(bytes, 0, bytes.length, bytes.length, (at, distance, length) => {
    out = writeLiterals(output, out, bytes.subarray(literalStart, at));
    literalStart = at + length;
    for (let left = length; left > 0; left -= MAX_COPY) {
      output[out++] = ((Math.min(left, MAX_COPY) - 1) << 2) | 2;
      output[out++] = distance & 0xff;
      output[out++] = distance >> 8;
    }
  });
  out = writeLiterals(output, out, bytes.subarray(literalStart));
  return output.slice(0, out);
}

/**
 * Decompresses a raw block. This function allocates the decompressed size that the block declares, so the
 * caller must validate that size first.
 * @throws Error if the block is corrupt
 */
export function decompressSnappyBlock(bytes: Uint8Array): Uint8Array {
  let at = 0;
  const readLittleEndian = (count: number): number => {
    if (count > bytes.length - at) throw new Error('truncated element');
    let value = 0;
    for (let index = 0; index < count; index++) value += bytes[at++]! * 2 ** (8 * index);
    return value;
  };
  let size = 0;
  for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7)
    size += ((byte = readLittleEndian(1)) & 0x7f) * 2 ** shift;
  const output = new Uint8Array(size);
  let out = 0;
  while (at < bytes.length) {
    const tag = bytes[at++]!;
    const elementType = tag & 3;
    const upperBits = tag >> 2;
    if (elementType === 0) {
      const length =
        1 +
        (upperBits < MAX_SHORT_LITERALS ? upperBits : readLittleEndian(upperBits - MAX_SHORT_LITERALS + 1));
      if (length > bytes.length - at || length > size - out)
        throw new Error(`invalid run of ${length} literals at position ${at}`);
      output.set(bytes.subarray(at, at + length), out);
      at += length;
      out += length;
      continue;
    }
    const length = elementType === 1 ? (upperBits & 7) + 4 : upperBits + 1;
    const distance =
      elementType === 1
        ? ((upperBits & 0x38) << 5) | readLittleEndian(1)
        : readLittleEndian(elementType === 2 ? 2 : 4);
    if (distance === 0 || distance > out || length > size - out)
      throw new Error(`invalid copy of ${length} bytes from distance ${distance} at position ${at}`);
    // Copy byte by byte, because the source can overlap the destination. That is how Snappy encodes a
    // repeating pattern.
    for (const end = out + length; out < end; out++) output[out] = output[out - distance]!;
  }
  if (out !== size) throw new Error(`decompressed to ${out} bytes, not ${size}`);
  return output;
}

/** Compresses and decompresses raw blocks. */
interface BlockCodec {
  readonly compressSync: (bytes: Uint8Array, options: typeof COPY_OUTPUT) => Uint8Array;
  readonly compress: (bytes: Uint8Array, options: typeof COPY_OUTPUT) => Promise<Uint8Array>;
  readonly uncompressSync: (bytes: Uint8Array, options: typeof COPY_OUTPUT) => string | Uint8Array;
  readonly uncompress: (bytes: Uint8Array, options: typeof COPY_OUTPUT) => Promise<string | Uint8Array>;
}

function blockCodec(): BlockCodec {
  return snappyLibrary() ?? fallbackBlockCodec;
}

function isXerial(bytes: Uint8Array, at: number): boolean {
  return bytes.length - at >= XERIAL_HEADER_SIZE && MAGIC.every((byte, index) => bytes[at + index] === byte);
}

/** Reads the size varint at the start of a raw block. */
function uncompressedSize(bytes: Uint8Array): number {
  let size = 0;
  for (let index = 0; index < 5; index++) {
    const byte = bytes[index];
    if (byte === undefined) throw corrupt('snappy', 'truncated block size');
    size += (byte & 0x7f) * 2 ** (7 * index);
    if (byte < 0x80) return size;
  }
  throw corrupt('snappy', 'the block size varint is longer than 5 bytes');
}

/**
 * Yields the blocks of the input without decompressing them. Throws once their total decompressed size
 * exceeds `maxSize`.
 */
function* readBlocks(bytes: Uint8Array, maxSize: number): Generator<Block, void, void> {
  if (!isXerial(bytes, 0)) {
    yield checkedBlock(bytes, maxSize);
    return;
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let remaining = maxSize;
  let at = 0;
  while (at < bytes.length) {
    if (isXerial(bytes, at)) {
      at += XERIAL_HEADER_SIZE;
      continue;
    }
    if (bytes.length - at < 4) throw corrupt('snappy', `truncated block length at position ${at}`);
    const size = view.getInt32(at);
    at += 4;
    if (size < 0 || size > bytes.length - at)
      throw corrupt('snappy', `invalid block length ${size} at position ${at}`);
    const block = checkedBlock(bytes.subarray(at, at + size), remaining);
    remaining -= block.size;
    yield block;
    at += size;
  }
}

/** Returns all blocks, so that an oversized input is rejected before anything is decompressed. */
function splitBlocks(bytes: Uint8Array, maxSize: number): Block[] {
  return [...readBlocks(bytes, maxSize)];
}

function checkedBlock(bytes: Uint8Array, remaining: number): Block {
  const size = uncompressedSize(bytes);
  // Reject an impossible size before the library allocates a buffer of that size.
  if (size > bytes.length * MAX_RATIO)
    throw corrupt('snappy', `${bytes.length} bytes cannot decompress to ${size} bytes`);
  if (size > remaining) throw tooLarge('snappy', remaining);
  return { bytes, size };
}

function checkedOutput(output: string | Uint8Array, block: Block): Uint8Array {
  if (typeof output === 'string' || output.length !== block.size) {
    throw corrupt('snappy', `a block declared ${block.size} bytes but decompressed to ${output.length}`);
  }
  return output;
}

function* decompressBlocks(blocks: readonly Block[]): Generator<Uint8Array, void, void> {
  const { uncompressSync } = blockCodec();
  for (const block of blocks) {
    try {
      yield checkedOutput(uncompressSync(block.bytes, COPY_OUTPUT), block);
    } catch (error) {
      throw corrupt('snappy', (error as Error).message, error);
    }
  }
}

function concatParts(parts: readonly Uint8Array[]): Uint8Array {
  const only = parts[0];
  return parts.length === 1 && only !== undefined ? only : Buffer.concat(parts);
}

function xerialHeader(): Uint8Array {
  const header = new Uint8Array(XERIAL_HEADER_SIZE);
  header.set(MAGIC);
  const view = new DataView(header.buffer);
  view.setInt32(8, XERIAL_VERSION);
  view.setInt32(12, XERIAL_VERSION);
  return header;
}

function sizePrefix(size: number): Uint8Array {
  const prefix = new Uint8Array(4);
  new DataView(prefix.buffer).setInt32(0, size);
  return prefix;
}

function* uncompressedBlocks(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += XERIAL_BLOCK_SIZE)
    yield bytes.subarray(at, at + XERIAL_BLOCK_SIZE);
}

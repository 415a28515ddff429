// The LZ4 codec, in frame format.
//
// Compression uses a native library. It writes independent blocks and a correct header checksum, both of
// which the Java client requires. The library supports neither Kafka's compression levels nor Kafka's block
// size. Without the library, we use a slower JavaScript encoder.
// Decompression always uses our own decoder, because the library has no output limit and does not detect a
// missing end mark.
//
// See lz4-frame.ts for the format.
//
// Invariants:
// - The JavaScript encoder writes independent blocks of at most 64 KiB. It stores a block that does not
//   shrink uncompressed.
// - The header checksum is correct, because the Java reader verifies it.
// - As the format requires, the last 5 bytes of a block are literals, and no match starts in the last 12.

import { setImmediate } from 'node:timers/promises';
import type { Codec } from './codec.ts';
import { decodeLz4Chunks, decodeLz4Frame } from './lz4-frame.ts';
import { findMatches } from './matches.ts';
import { lz4Library } from './native-library.ts';
import { xxh32 } from './xxh32.ts';

const BLOCK_SIZE = 64 * 1024;
/** The magic number, version 1 with independent blocks, and a block size of 64 KiB. */
const HEADER = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40];
const STORED_FLAG = 0x8000_0000;
const MIN_MATCH = 4;
const LAST_LITERALS = 5;
const MATCH_START_MARGIN = 12;

/**
 * A frame of up to this many compressed bytes decodes in at most 2 ms, even at the maximum compression ratio.
 */
const SMALL_FRAME_BYTES = 16 * 1024;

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
  decompressChunksSync: decodeLz4Chunks,
};

/** Writes the extra length bytes that follow a length of 15 in the token. */
function writeExtraLength(output: Uint8Array, out: number, rest: number): number {
  for (; rest >= 255; rest -= 255) output[out++] = 255;
  output[out++] = rest;
  return out;
}

/**
 * Writes the token and the literals of a sequence, and returns the next output position.
 *
 * @param matchLength the length of the match that follows the literals, or 0 for the last sequence
 */
function writeLiterals(output: Uint8Array, out: number, literals: Uint8Array, matchLength: number): number {
  const match = matchLength === 0 ? 0 : Math.min(matchLength - MIN_MATCH, 15);
  output[out++] = (Math.min(literals.length, 15) << 4) | match;
  if (literals.length >= 15) out = writeExtraLength(output, out, literals.length - 15);
  output.set(literals, out);
  return out + literals.length;
}

/** Compresses `input[start, end)` into one block at `output[from]`. Returns the next output position. */
function writeBlock(input: Uint8Array, start: number, end: number, output: Uint8Array, from: number): number {
  let out = from;
  let literalStart = start;
  findMatches(input, start, end - MATCH_START_MARGIN, end - LAST_LITERALS, (at, distance, length) => {
    out = writeLiterals(output, out, input.subarray(literalStart, at), length);
    output[out++] = distance & 0xff;
    output[out++] = distance >> 8;
    if (length - MIN_MATCH >= 15) out = writeExtraLength(output, out, length - MIN_MATCH - 15);
    literalStart = at + length;
  });
  return writeLiterals(output, out, input.subarray(literalStart, end), 0);
}

function writeUint32(output: Uint8Array, at: number, value: number): void {
  for (let byte = 0; byte < 4; byte++) output[at + byte] = value >>> (8 * byte);
}

/** Compresses `bytes` into one frame. */
export function encodeLz4Frame(bytes: Uint8Array): Uint8Array {
  const blocks = Math.ceil(bytes.length / BLOCK_SIZE);
  // Leave spare capacity. Each block is compressed first, and is overwritten with its uncompressed form if it
  // did not shrink. During that attempt, an incompressible block grows by one byte per 255 input bytes.
  const output = new Uint8Array(HEADER.length + 1 + blocks * 4 + 4 + bytes.length + BLOCK_SIZE / 255 + 16);
  output.set(HEADER);
  output[HEADER.length] = xxh32(output, 4, HEADER.length) >>> 8;
  let out = HEADER.length + 1;
  for (let start = 0; start < bytes.length; start += BLOCK_SIZE) {
    const end = Math.min(start + BLOCK_SIZE, bytes.length);
    const size = writeBlock(bytes, start, end, output, out + 4) - out - 4;
    const stored = size >= end - start;
    if (stored) output.set(bytes.subarray(start, end), out + 4);
    writeUint32(output, out, stored ? STORED_FLAG + end - start : size);
    out += 4 + (stored ? end - start : size);
  }
  // Write the end mark explicitly, because a discarded compression attempt might have left bytes here.
  writeUint32(output, out, 0);
  return output.slice(0, out + 4);
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

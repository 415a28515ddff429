// Decodes the LZ4 frame format, which Kafka uses for LZ4 data. Integers are little-endian.
//
//   magic        04 22 4d 18
//   FLG          bits 7-6 version (01), 5 independent blocks, 4 block checksums, 3 content size,
//                2 content checksum, 1 reserved, 0 dictionary
//   BD           bits 6-4 maximum block size: 4 = 64 KiB, 5 = 256 KiB, 6 = 1 MiB, 7 = 4 MiB. Other bits are 0
//   [size]       uint64, if FLG has the content size bit
//   HC           second byte of the xxh32 of the bytes from FLG to here
//   blocks       each: uint32 size (top bit set if stored uncompressed), data, [uint32 xxh32 of the data]
//   end mark     uint32 0
//   [checksum]   uint32 xxh32 of the content
//
// A block is a series of sequences, each with the four parts below. The last sequence ends after its
// literals.
//
//   token      4 bits of literal length, 4 bits of match length minus 4.
//              15 means that more length bytes follow, up to the first that is not 255
//   literals   copied to the output
//   offset     uint16, little-endian, at least 1: the distance back to the start of the match
//   match      copied from earlier output. It repeats if it overlaps the bytes being written
//
// We decode in JavaScript, not with a native library, because decoding must stop exactly at the output limit,
// regardless of the lengths that the block declares.
//
// Callers that read the content once can decode it in chunks, with only this in memory:
//
//   [ 64 KiB of history ][ the decoded part of the current block ... ]
//
// Invariants:
// - Allocation is bounded by `maxSize`, and by the size that the blocks could reach at LZ4's maximum
//   compression ratio of 255.
// - All checksums are verified.
// - The input must be exactly one frame, which is what Kafka writes.
// - Chunked decoding uses memory for one block (at most 4 MiB) plus the history window.
// - Decoding one chunk takes about a millisecond.

import { corrupt, tooLarge } from './codec.ts';
import { xxh32, Xxh32 } from './xxh32.ts';

const MIN_MATCH = 4;
/** Up to this many bytes, a loop is faster than `copyWithin` or `set`. */
const SHORT_COPY = 24;

/** `decodeShortSequences` copies this many bytes at a time, even if the literals or the match are shorter. */
const WIDE_COPY = 16;
/** The longest literals or match that `decodeShortSequences` handles: those with one extra length byte. */
const MAX_SHORT_LENGTH = 15 + 254 + MIN_MATCH;

const MAGIC = 0x184d2204;
const MIN_HEADER_SIZE = 7;
const CONTENT_SIZE_SIZE = 8;
/** The maximum compression ratio of an LZ4 block. */
const MAX_RATIO = 255;

/**
 * A shared buffer. Small outputs are decoded into it and then copied, which is cheaper than allocating the
 * worst-case size.
 */
const scratch = new Uint8Array(128 * 1024);

const VERSION_MASK = 0xc0;
const VERSION = 0x40;
const INDEPENDENT_FLAG = 0x20;
const BLOCK_CHECKSUM_FLAG = 0x10;
const CONTENT_SIZE_FLAG = 0x08;
const CONTENT_CHECKSUM_FLAG = 0x04;
const UNSUPPORTED_FLAGS = 0x03;
const STORED_FLAG = 0x8000_0000;

/** @throws CompressionError */
export function decodeLz4Frame(bytes: Uint8Array, maxSize: number): Uint8Array {
  const header = readLz4FrameHeader(bytes);
  const { contentSize, blockChecksums, maxBlockSize } = header;
  if (contentSize !== undefined && contentSize > maxSize) throw tooLarge('lz4', maxSize);
  const upperBound = maxLz4ContentSize(bytes, header);
  const capacity = Math.min(upperBound, maxSize, contentSize ?? maxSize);
  const isCappedByMaxSize = contentSize === undefined && maxSize < upperBound;
  const output = capacity <= scratch.length ? scratch : new Uint8Array(capacity);
  const buffers = new Lz4Buffers(bytes, output);
  let out = 0;
  let at = header.size;
  for (let blockHeader = uint32(bytes, at); blockHeader !== 0; blockHeader = uint32(bytes, at)) {
    const stored = blockHeader >= STORED_FLAG;
    const start = at + 4;
    const end = start + (stored ? blockHeader - STORED_FLAG : blockHeader);
    if (blockChecksums && xxh32(bytes, start, end) !== uint32(bytes, end)) {
      throw corrupt('lz4', `checksum mismatch in the block at position ${start}`);
    }
    if (stored) {
      if (end - start > capacity - out)
        throw isCappedByMaxSize
          ? tooLarge('lz4', maxSize)
          : corrupt('lz4', 'the content exceeds its declared size');
      output.set(bytes.subarray(start, end), out);
      out += end - start;
    } else {
      const limit = Math.min(capacity, out + maxBlockSize);
      const result = decodeLz4Block(buffers, start, end, out, limit, header.independent ? out : 0);
      if (result === 'output-full' && isCappedByMaxSize && limit - out < maxBlockSize)
        throw tooLarge('lz4', maxSize);
      if (typeof result === 'string') throw corrupt('lz4', `invalid block at position ${start}`);
      out = result;
    }
    at = end + (blockChecksums ? 4 : 0);
  }
  if (contentSize !== undefined && contentSize !== out)
    throw corrupt('lz4', `expected ${contentSize} bytes of content, found ${out}`);
  if (header.contentChecksum && xxh32(output, 0, out) !== uint32(bytes, at + 4)) {
    throw corrupt('lz4', 'content checksum mismatch');
  }
  // Decoded records are views of this buffer and keep all of it alive. Copy the output if much of the buffer
  // is unused.
  return output === scratch || capacity - out > out / 4 ? output.slice(0, out) : output.subarray(0, out);
}

/** The input and the output of a frame, as bytes and as views for reading and writing whole words. */
class Lz4Buffers {
  readonly input: Uint8Array;
  readonly output: Uint8Array;
  readonly inputView: DataView;
  readonly outputView: DataView;
  /** The input position at which `decodeShortSequences` stopped. */
  stoppedAt = 0;

  constructor(input: Uint8Array, output: Uint8Array) {
    this.input = input;
    this.output = output;
    this.inputView = new DataView(input.buffer, input.byteOffset, input.length);
    this.outputView = new DataView(output.buffer, output.byteOffset, output.length);
  }
}

/**
 * The hot loop. Decodes sequences as long as they are short, valid, and not near `end` or `limit`. It leaves
 * every other sequence, and all error reporting, to `decodeLz4Block`. Returns the output position, and stores
 * the input position in `buffers.stoppedAt`.
 *
 * Copies are rounded up to WIDE_COPY bytes, which avoids most branches. The next sequence overwrites the
 * excess.
 */
function decodeShortSequences(
  buffers: Lz4Buffers,
  at: number,
  end: number,
  out: number,
  limit: number,
  historyStart: number,
): number {
  const { inputView: input, outputView: output } = buffers;
  const lastAt = end - 2 * WIDE_COPY;
  const lastOut = limit - 2 * MAX_SHORT_LENGTH - WIDE_COPY;
  while (at < lastAt && out < lastOut) {
    const token = input.getUint8(at);
    let literalsAt = at + 1;
    let literalCount = token >> 4;
    if (literalCount === 15) {
      literalCount += input.getUint8(literalsAt++);
      if (literalCount === 15 + 255 || literalsAt + literalCount >= lastAt) break;
    }
    let next = literalsAt + literalCount;
    const offset = input.getUint16(next, true);
    next += 2;
    let length = (token & 15) + MIN_MATCH;
    if (length === 15 + MIN_MATCH) {
      length += input.getUint8(next++);
      if (length > MAX_SHORT_LENGTH) break;
    }
    const matchAt = out + literalCount;
    // A word can be copied only if the match is at least one word back.
    if (offset < 4 || offset > matchAt - historyStart) break;
    for (let from = literalsAt; out < matchAt; from += WIDE_COPY, out += WIDE_COPY)
      copyWide(input, from, output, out);
    out = matchAt + length;
    let to = matchAt;
    do copyWide(output, to - offset, output, to);
    while ((to += WIDE_COPY) < out);
    at = next;
  }
  buffers.stoppedAt = at;
  return out;
}

function copyWide(source: DataView, from: number, target: DataView, to: number): void {
  target.setInt32(to, source.getInt32(from, true), true);
  target.setInt32(to + 4, source.getInt32(from + 4, true), true);
  target.setInt32(to + 8, source.getInt32(from + 8, true), true);
  target.setInt32(to + 12, source.getInt32(from + 12, true), true);
}

/** The reason why a block cannot be decoded. */
type Lz4BlockFailure = 'corrupt' | 'output-full';

/** Receives the input position when decodeLz4Block() returns early, so that the caller can resume there. */
interface Lz4Pause {
  /** The start of the next sequence, or the end of the block when decoding is complete. */
  at: number;
}

/**
 * Decodes `input[at, end)` into the output, starting at `start`. Returns the output position after the last
 * written byte, or the reason for a failure. It never writes past `limit`, and never copies a match from
 * before `historyStart`.
 *
 * If `pause` is given, returns early once the output reaches `pauseAt`, and stores the input position in
 * `pause`.
 */
function decodeLz4Block(
  buffers: Lz4Buffers,
  at: number,
  end: number,
  start: number,
  limit: number,
  historyStart: number,
  pause?: Lz4Pause,
  pauseAt = Infinity,
): number | Lz4BlockFailure {
  const { input, output } = buffers;
  const shortLimit = pauseAt < limit ? pauseAt : limit;
  let out = start;
  while (at < end) {
    out = decodeShortSequences(buffers, at, end, out, shortLimit, historyStart);
    at = buffers.stoppedAt;
    const token = input[at++]!;
    let literalCount = token >> 4;
    if (literalCount === 15) {
      let byte = 255;
      while (byte === 255) {
        if (at >= end) return 'corrupt';
        byte = input[at++]!;
        literalCount += byte;
      }
    }
    if (literalCount > end - at) return 'corrupt';
    if (literalCount > limit - out) return 'output-full';
    if (literalCount <= SHORT_COPY)
      for (let copied = 0; copied < literalCount; copied++) output[out++] = input[at++]!;
    else {
      output.set(input.subarray(at, at + literalCount), out);
      out += literalCount;
      at += literalCount;
    }
    if (at === end) {
      if (pause !== undefined) pause.at = at;
      return out;
    }

    if (end - at < 2) return 'corrupt';
    const offset = input[at]! | (input[at + 1]! << 8);
    at += 2;
    if (offset === 0 || offset > out - historyStart) return 'corrupt';
    let length = (token & 15) + MIN_MATCH;
    if (length === 15 + MIN_MATCH) {
      let byte = 255;
      while (byte === 255) {
        if (at >= end) return 'corrupt';
        byte = input[at++]!;
        length += byte;
      }
    }
    if (length > limit - out) return 'output-full';
    out = copyMatch(output, out, offset, length);
    if (out >= pauseAt && pause !== undefined && at < end) {
      pause.at = at;
      return out;
    }
  }
  // A block must end with literals (possibly zero of them), not with a match.
  return 'corrupt';
}

function copyMatch(output: Uint8Array, out: number, offset: number, length: number): number {
  if (length <= SHORT_COPY) {
    for (let from = out - offset, last = out + length; out < last;) output[out++] = output[from++]!;
    return out;
  }
  // Each iteration doubles the amount that the next one can copy.
  const from = out - offset;
  const last = out + length;
  while (out < last) {
    const size = Math.min(out - from, last - out);
    output.copyWithin(out, from, from + size);
    out += size;
  }
  return out;
}

interface Lz4FrameHeader {
  readonly independent: boolean;
  readonly blockChecksums: boolean;
  readonly contentChecksum: boolean;
  readonly contentSize: number | undefined;
  readonly maxBlockSize: number;
  readonly size: number;
}

function uint32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

/** @throws CompressionError */
function readLz4FrameHeader(bytes: Uint8Array): Lz4FrameHeader {
  if (bytes.length < MIN_HEADER_SIZE) throw corrupt('lz4', 'truncated frame header');
  if (uint32(bytes, 0) !== MAGIC) throw corrupt('lz4', 'invalid magic number');
  const flags = bytes[4]!;
  const descriptor = bytes[5]!;
  if ((flags & VERSION_MASK) !== VERSION || (flags & UNSUPPORTED_FLAGS) !== 0) {
    throw corrupt('lz4', `unsupported frame flags 0x${flags.toString(16)}`);
  }
  const sizeCode = descriptor >> 4;
  if (sizeCode < 4 || sizeCode > 7 || (descriptor & 0x0f) !== 0) {
    throw corrupt('lz4', `invalid block descriptor 0x${descriptor.toString(16)}`);
  }
  const hasContentSize = (flags & CONTENT_SIZE_FLAG) !== 0;
  const size = MIN_HEADER_SIZE + (hasContentSize ? CONTENT_SIZE_SIZE : 0);
  if (bytes.length < size) throw corrupt('lz4', 'truncated frame header');
  if (((xxh32(bytes, 4, size - 1) >>> 8) & 0xff) !== bytes[size - 1])
    throw corrupt('lz4', 'frame header checksum mismatch');
  return {
    independent: (flags & INDEPENDENT_FLAG) !== 0,
    blockChecksums: (flags & BLOCK_CHECKSUM_FLAG) !== 0,
    contentChecksum: (flags & CONTENT_CHECKSUM_FLAG) !== 0,
    contentSize: hasContentSize ? uint32(bytes, 6) + uint32(bytes, 10) * 2 ** 32 : undefined,
    maxBlockSize: 2 ** (8 + 2 * sizeCode),
    size,
  };
}

/** Checks that the blocks exactly fill the frame. Returns an upper bound on the decompressed size. */
function maxLz4ContentSize(bytes: Uint8Array, header: Lz4FrameHeader): number {
  const checksumSize = header.blockChecksums ? 4 : 0;
  let upperBound = 0;
  let at = header.size;
  for (;;) {
    if (bytes.length - at < 4) throw corrupt('lz4', 'missing end mark');
    const blockHeader = uint32(bytes, at);
    at += 4;
    if (blockHeader === 0) break;
    const stored = blockHeader >= STORED_FLAG;
    const size = stored ? blockHeader - STORED_FLAG : blockHeader;
    if (size > header.maxBlockSize || size + checksumSize > bytes.length - at) {
      throw corrupt('lz4', `invalid block size ${size} at position ${at}`);
    }
    upperBound += stored ? size : Math.min(header.maxBlockSize, size * MAX_RATIO);
    at += size + checksumSize;
  }
  const expectedEnd = at + (header.contentChecksum ? 4 : 0);
  if (bytes.length !== expectedEnd)
    throw corrupt(
      'lz4',
      `the frame should be ${expectedEnd} bytes long, but the input has ${bytes.length} bytes`,
    );
  return upperBound;
}

/** The maximum match distance, in bytes. */
const WINDOW_SIZE = 64 * 1024;
const CHUNK_SIZE = 256 * 1024;

/** The output buffer of the last frame that was decoded to its end. The next frame reuses it. */
let idleOutput: Uint8Array | undefined;

/**
 * Decodes a frame in chunks. Each chunk is a view that is valid only until the next one is requested.
 *
 * @throws CompressionError
 */
export function* decodeLz4Chunks(bytes: Uint8Array, maxSize: number): Generator<Uint8Array, void, void> {
  const header = readLz4FrameHeader(bytes);
  const { contentSize, blockChecksums, independent, maxBlockSize } = header;
  if (contentSize !== undefined && contentSize > maxSize) throw tooLarge('lz4', maxSize);
  const capacity = WINDOW_SIZE + Math.min(maxBlockSize, maxLz4ContentSize(bytes, header));
  const output =
    idleOutput !== undefined && idleOutput.length >= capacity ? idleOutput : new Uint8Array(capacity);
  idleOutput = undefined;
  const buffers = new Lz4Buffers(bytes, output);
  const hash = header.contentChecksum ? new Xxh32() : undefined;
  const pause = { at: 0 };
  let total = 0;
  /** The number of bytes from earlier blocks at the start of `output`. */
  let historySize = 0;
  let at = header.size;
  for (let blockHeader = uint32(bytes, at); blockHeader !== 0; blockHeader = uint32(bytes, at)) {
    const start = at + 4;
    const end = start + (blockHeader >= STORED_FLAG ? blockHeader - STORED_FLAG : blockHeader);
    if (blockChecksums && xxh32(bytes, start, end) !== uint32(bytes, end))
      throw corrupt('lz4', `checksum mismatch in the block at position ${start}`);
    let out = historySize;
    for (pause.at = start; pause.at < end;) {
      const from = out;
      if (blockHeader >= STORED_FLAG) {
        const size = Math.min(CHUNK_SIZE, end - pause.at);
        output.set(bytes.subarray(pause.at, pause.at + size), out);
        out += size;
        pause.at += size;
      } else {
        const limit = Math.min(output.length, historySize + maxBlockSize);
        const result = decodeLz4Block(buffers, pause.at, end, out, limit, 0, pause, out + CHUNK_SIZE);
        if (typeof result === 'string') throw corrupt('lz4', `invalid block at position ${start}`);
        out = result;
      }
      total += out - from;
      if (total > maxSize) throw tooLarge('lz4', maxSize);
      hash?.update(output, from, out);
      if (out > from) yield output.subarray(from, out);
    }
    const kept = independent ? 0 : Math.min(WINDOW_SIZE, out);
    output.copyWithin(0, out - kept, out);
    historySize = kept;
    at = end + (blockChecksums ? 4 : 0);
  }
  if (contentSize !== undefined && contentSize !== total)
    throw corrupt('lz4', `expected ${contentSize} bytes of content, found ${total}`);
  if (hash !== undefined && hash.digest() !== uint32(bytes, at + 4))
    throw corrupt('lz4', 'content checksum mismatch');
  idleOutput = output;
}

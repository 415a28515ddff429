// Splits zstd data into its frames without decompressing it (RFC 8878, section 3.1).
//
//   frame:            magic (4) | descriptor (1) | header (1 to 13) | block... | checksum (0 or 4)
//   block:            last (1 bit), type (2 bits), size (21 bits) | content
//   skippable frame:  magic (4) | size (4) | content
//
// Older Node.js versions, such as 22, need this. Their decoder stops after the first frame, and returns
// partial output for a truncated frame. It reports an error in neither case. The synchronous decoder in
// zlib-decoder.ts uses it on every version.
//
// Invariant: the input consists entirely of complete frames, or it is rejected.

import { corrupt } from './codec.ts';

const FRAME_MAGIC = 0xfd2fb528;
/** The lowest four bits of a skippable frame's magic number are arbitrary. */
const SKIPPABLE_MAGIC = 0x184d2a50;
const SINGLE_SEGMENT_FLAG = 0x20;
const CHECKSUM_FLAG = 0x04;
/** The content of a run-length block is one byte. Its size field is the number of repetitions. */
const RUN_LENGTH_BLOCK = 1;
const COMPRESSED_BLOCK = 2;
/** A block decompresses to at most this many bytes, and to at most the window size. */
const MAX_BLOCK_BYTES = 128 * 1024;

/** Each frame needs a new decoder, which is expensive. Kafka's clients write one frame per batch. */
export const MAX_ZSTD_FRAMES = 1024;

export interface ZstdFrame {
  readonly bytes: Uint8Array;
  readonly headerLength: number;
  /** The decompressed size, if the header declares it. */
  readonly contentSize: number | undefined;
  /** True if the content can be larger than the window that the header declares. */
  readonly canExceedWindow: boolean;
}

/**
 * Returns views of the frames in `bytes`, without the skippable frames.
 * @throws CompressionError if the data is empty or truncated, has trailing bytes, or has more than
 *   MAX_ZSTD_FRAMES frames
 */
export function splitZstdFrames(bytes: Uint8Array): ZstdFrame[] {
  const frames: ZstdFrame[] = [];
  let at = 0;

  const skip = (length: number): void => {
    at += length;
    if (at > bytes.length) throw corrupt('zstd', 'the data ends in the middle of a frame');
  };
  const readLittleEndian = (length: number): number => {
    skip(length);
    let value = 0;
    for (let index = 1; index <= length; index++) value = value * 256 + bytes[at - index]!;
    return value;
  };

  do {
    const start = at;
    const magic = readLittleEndian(4);
    if (magic >>> 4 === SKIPPABLE_MAGIC >>> 4) {
      skip(readLittleEndian(4));
      continue;
    }
    if (magic !== FRAME_MAGIC) throw corrupt('zstd', `no frame starts at byte ${start}`);
    const descriptor = readLittleEndian(1);
    const isSingleSegment = (descriptor & SINGLE_SEGMENT_FLAG) !== 0;
    // The window of a single-segment frame is its whole content.
    const windowSize = isSingleSegment ? Infinity : toWindowSize(readLittleEndian(1));
    const dictionaryIdBytes = [0, 1, 2, 4][descriptor & 3]!;
    const contentSizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][descriptor >>> 6]!;
    skip(dictionaryIdBytes);
    const contentSize =
      contentSizeBytes === 0
        ? undefined
        : readLittleEndian(contentSizeBytes) + (contentSizeBytes === 2 ? 256 : 0);
    const headerLength = at - start;
    let blocks = 0;
    for (let isLast = false; !isLast; blocks++) {
      const header = readLittleEndian(3);
      isLast = (header & 1) === 1;
      const [type, size] = [(header >>> 1) & 3, header >>> 3];
      // libzstd accepts such a block in a stream, but not in the one-shot mode that librdkafka uses.
      if (type === COMPRESSED_BLOCK && size === 0) throw corrupt('zstd', 'a compressed block is empty');
      skip(type === RUN_LENGTH_BLOCK ? 1 : size);
    }
    if ((descriptor & CHECKSUM_FLAG) !== 0) skip(4);
    const canExceedWindow = blocks * Math.min(windowSize, MAX_BLOCK_BYTES) > windowSize;
    if (
      frames.push({ bytes: bytes.subarray(start, at), headerLength, contentSize, canExceedWindow }) >
      MAX_ZSTD_FRAMES
    )
      throw corrupt('zstd', `the data has more than ${MAX_ZSTD_FRAMES} frames`);
  } while (at < bytes.length);
  return frames;
}

/** Decodes a window descriptor: 5 bits of exponent, 3 bits of mantissa. */
function toWindowSize(descriptor: number): number {
  return 2 ** (10 + (descriptor >>> 3)) * (1 + (descriptor & 7) / 8);
}

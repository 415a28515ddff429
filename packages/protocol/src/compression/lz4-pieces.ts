// Chunked decoding, for a single pass over content that need not be in memory all at the same time.
//
//   [ 64 KiB of history ][ the decoded part of the current block ... ]
//
// Invariants:
// - Memory use is one block (at most 4 MiB) plus the history window.
// - Decoding one chunk takes about a millisecond.

import { corrupt, tooLarge } from './codec.ts';
import { decodeLz4Block } from './lz4-block.ts';
import { maxLz4ContentSize, readLz4FrameHeader, STORED_FLAG, uint32 } from './lz4-frame.ts';
import { xxh32, Xxh32 } from './xxh32.ts';

/** The maximum match distance, in bytes. */
const WINDOW_SIZE = 64 * 1024;
const CHUNK_SIZE = 256 * 1024;

/**
 * Decodes a frame in chunks. Each chunk is a view that is valid only until the next one is requested.
 *
 * @throws CompressionError
 */
export function* decodeLz4Chunks(bytes: Uint8Array, maxSize: number): Generator<Uint8Array, void, void> {
  const header = readLz4FrameHeader(bytes);
  const { contentSize, blockChecksums, independent, maxBlockSize } = header;
  if (contentSize !== undefined && contentSize > maxSize) throw tooLarge('lz4', maxSize);
  const upperBound = maxLz4ContentSize(bytes, header);
  const output = new Uint8Array(WINDOW_SIZE + Math.min(maxBlockSize, upperBound));
  const hash = header.contentChecksum ? new Xxh32() : undefined;
  const pause = { at: 0 };
  let total = 0;
  /** The number of bytes from earlier blocks at the start of `output`. */
  let history = 0;
  let at = header.size;
  for (let word = uint32(bytes, at); word !== 0; word = uint32(bytes, at)) {
    const start = at + 4;
    const end = start + (word >= STORED_FLAG ? word - STORED_FLAG : word);
    if (blockChecksums && xxh32(bytes, start, end) !== uint32(bytes, end))
      throw corrupt('lz4', `checksum mismatch in the block at position ${start}`);
    let out = history;
    for (pause.at = start; pause.at < end;) {
      const from = out;
      if (word >= STORED_FLAG) {
        const size = Math.min(CHUNK_SIZE, end - pause.at);
        output.set(bytes.subarray(pause.at, pause.at + size), out);
        out += size;
        pause.at += size;
      } else {
        const limit = Math.min(output.length, history + maxBlockSize);
        const historyStart = independent ? history : 0;
        const result = decodeLz4Block(
          bytes,
          pause.at,
          end,
          output,
          out,
          limit,
          historyStart,
          pause,
          out + CHUNK_SIZE,
        );
        if (typeof result === 'string') throw corrupt('lz4', `invalid block at position ${start}`);
        out = result;
      }
      total += out - from;
      if (total > maxSize) throw tooLarge('lz4', maxSize);
      hash?.update(output, from, out);
      if (out > from) yield output.subarray(from, out);
    }
    const kept = Math.min(WINDOW_SIZE, out);
    output.copyWithin(0, out - kept, out);
    history = kept;
    at = end + (blockChecksums ? 4 : 0);
  }
  if (contentSize !== undefined && contentSize !== total)
    throw corrupt('lz4', `expected ${contentSize} bytes of content, found ${total}`);
  if (hash !== undefined && hash.digest() !== uint32(bytes, at + 4))
    throw corrupt('lz4', 'content checksum mismatch');
}

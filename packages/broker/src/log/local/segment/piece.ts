// Reads a chunk of verified batches from a segment.
//
// Invariants: only verified batches are returned. The CRC does not cover the base offset, so that is checked
// against the previous batch or the index.
import {
  RECORD_BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffset,
} from '@moldau/protocol/records/batch-header.ts';

import type { BatchChunk } from '../../piece.ts';
import type { PoolAllocation, BufferPool } from '../../reused-memory.ts';
import { hasValidCrc, plausibleBatchSize } from '../../batch-check.ts';
import type { Segment } from './segment.ts';
import { corruptFileError, type ScanPosition } from './segment-scan.ts';
import type { LocalLogConfig } from '../settings.ts';

export interface SegmentChunk extends BatchChunk {
  readonly segment: Segment;
  /** The file position after the last batch. */
  readonly filePosition: number;
}

type ReadConfig = Pick<LocalLogConfig, 'readAheadBytes' | 'verifyReads'>;

/**
 * Reads from `from` until it has a chunk that starts with the batch containing `offset`, or with the first
 * batch after a compaction gap. Returns undefined if the segment ends first.
 * @throws DiskError, or LogError `CORRUPT`
 */
export async function readChunk(
  segment: Segment,
  from: ScanPosition,
  offset: number,
  config: ReadConfig,
  memory: BufferPool,
): Promise<SegmentChunk | undefined> {
  const parser = new ChunkParser(segment, from, offset, config.verifyReads);
  let length = config.readAheadBytes;
  for (;;) {
    const end = Math.min(parser.position + length, segment.written.size);
    if (end <= parser.position) return undefined;
    const allocation = memory.allocate(end - parser.position);
    const bytes = allocation?.bytes ?? Buffer.allocUnsafeSlow(end - parser.position);
    const bytesRead = await segment.log.read(bytes, parser.position);
    if (bytesRead < bytes.length)
      throw corruptFileError(segment.log, parser.position + bytesRead, 'the file is truncated');
    const chunk = parser.parse(bytes, allocation);
    if (chunk !== undefined) return chunk;
    allocation?.release();
    length = Math.max(parser.neededBytes, config.readAheadBytes);
  }
}

class ChunkParser {
  position: number;
  /** The read size needed for the batch at `position`, if known. */
  neededBytes = 0;
  readonly #segment: Segment;
  readonly #offset: number;
  readonly #verify: boolean;
  #lastOffset: number | undefined;
  #baseOffset: number | undefined;

  constructor(segment: Segment, from: ScanPosition, offset: number, verify: boolean) {
    this.#segment = segment;
    this.position = from.position;
    this.#lastOffset = from.lastOffset;
    this.#baseOffset = from.baseOffset;
    this.#offset = offset;
    this.#verify = verify;
  }

  /**
   * Parses the bytes read at `position`. Returns undefined if more must be read from the updated `position`.
   */
  parse(bytes: Uint8Array, memory: PoolAllocation | undefined): SegmentChunk | undefined {
    const segment = this.#segment;
    const first = this.position;
    const starts: number[] = [];
    const baseOffsets: number[] = [];
    let lastOffset = -1;
    let at = 0;
    this.neededBytes = 0;
    while (at < bytes.length) {
      // End the chunk before a corrupt batch, so that the preceding batches are still served. The next read
      // reports the corruption.
      const size = this.#sizeAt(bytes, at, first, starts.length > 0);
      if (size === undefined) break;
      if (batchLastOffset(bytes, at) >= this.#offset) {
        if (this.#verify && !hasValidCrc(bytes, at)) {
          if (starts.length > 0) break;
          throw corruptFileError(segment.log, first + at, 'batch checksum mismatch');
        }
        starts.push(at);
        baseOffsets.push(batchBaseOffset(bytes, at));
      }
      lastOffset = batchLastOffset(bytes, at);
      at += size;
      this.#baseOffset = lastOffset + 1;
      this.#lastOffset = undefined;
    }
    this.position = first + at;
    if (starts.length === 0) return undefined;
    return {
      segment,
      bytes,
      starts,
      baseOffsets,
      lastOffset,
      byteLength: at,
      filePosition: this.position,
      memory,
    };
  }

  /**
   * Validates the batch at `at`, except for its CRC, and returns its size. Returns undefined if the batch is
   * incomplete, or is invalid but follows valid batches.
   */
  #sizeAt(bytes: Uint8Array, at: number, first: number, afterValidBatch: boolean): number | undefined {
    const segment = this.#segment;
    const remaining = segment.written.size - first - at;
    if (bytes.length - at < RECORD_BATCH_OVERHEAD && remaining >= RECORD_BATCH_OVERHEAD) {
      this.neededBytes = RECORD_BATCH_OVERHEAD;
      return undefined;
    }
    const size = plausibleBatchSize(bytes, at, this.#baseOffset ?? segment.baseOffset);
    if (size === undefined || size > remaining || !segment.follows(this.#baseOffset, batchBaseOffset(bytes, at))) {
      if (afterValidBatch) return undefined;
      throw corruptFileError(segment.log, first + at, 'invalid batch header');
    }
    if (this.#lastOffset !== undefined && batchLastOffset(bytes, at) !== this.#lastOffset) {
      throw corruptFileError(segment.log, first + at, 'the batch does not match the index');
    }
    if (at + size > bytes.length) {
      this.neededBytes = size;
      return undefined;
    }
    return size;
  }
}

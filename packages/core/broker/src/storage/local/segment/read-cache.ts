// Loads chunks (runs of consecutive batches) from segments into a ChunkCache. A sequential consumer finds its
// next batches there without a system call, and the following chunk is prefetched.
//
// Invariants:
// - A chunk holds complete, verified batches of one segment.
// - Concurrent readers of one offset cause one read and one verification.
// - Cached chunks total at most `readCacheBytes`, apart from the chunk just read. Prefetched chunks use at
//   most half of `readCacheBytes`.
import {
  BATCH_LAST_OFFSET_DELTA_AT,
  BATCH_LENGTH_AT,
  BATCH_MAGIC,
  BATCH_MAGIC_AT,
  batchBaseOffset,
  batchLastOffset,
  BatchVerifier,
  LOG_OVERHEAD,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { plausibleBatchSize } from '../../batches.ts';
import { BufferPool, type PoolAllocation } from '../../buffer-pool.ts';
import { type BatchChunk, ChunkCache, ReadAhead } from '../../chunk.ts';
import { LogError } from '../../partition-log.ts';
import type { LocalLogConfig } from '../config.ts';
import { corruptFileError, type ScanPosition } from './segment-scan.ts';
import type { Segment } from './segment.ts';

export interface SegmentChunk extends BatchChunk {
  readonly segment: Segment;
  /** The chunk holds all batches of the segment from this offset to `lastOffset`. */
  readonly fromOffset: number;
  /** The file position after the last batch. */
  readonly filePosition: number;
}

/**
 * The number of finished segments whose indexes stay in memory. A 1 GB segment has about 5 MB of indexes by
 * default.
 */
const MAX_INDEXED_SEGMENTS = 8;

export class ReadCache {
  readonly #config: LocalLogConfig;
  readonly #memory: BufferPool;
  readonly #cache: ChunkCache<Segment, SegmentChunk>;
  readonly #ahead: ReadAhead<Segment, SegmentChunk>;
  /** The loads in progress, by offset. */
  readonly #loading = new Map<Segment, Map<number, Promise<SegmentChunk | undefined>>>();
  /** Segments whose indexes were loaded for reads, least recently used first. */
  readonly #indexed = new Set<Segment>();

  constructor(config: LocalLogConfig) {
    this.#config = config;
    // A response releases many chunks at once. A buffer that the pool drops stays until a full collection.
    this.#memory = new BufferPool(config.readCacheBytes);
    this.#cache = new ChunkCache(config.readCacheBytes);
    this.#ahead = new ReadAhead(config);
  }

  get bytes(): number {
    return this.#cache.bytes;
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(segment: Segment, offset: number): SegmentChunk | undefined {
    for (const chunk of this.#cache.chunks(segment))
      if (offset >= chunk.fromOffset && offset <= chunk.lastOffset) return this.#cache.touch(segment, chunk);
    return undefined;
  }

  /**
   * Reads the chunk that contains `offset`, or the first chunk after a compaction gap. Returns undefined if
   * the segment ends first. The caller must release the chunk's buffer after use.
   */
  async load(segment: Segment, offset: number): Promise<SegmentChunk | undefined> {
    const pending = this.#loading.get(segment)?.get(offset);
    if (pending !== undefined) {
      // A failure or an empty result can be outdated, so this reader then tries for itself.
      const chunk = await pending.catch(() => undefined);
      if (chunk === undefined || !this.#cache.chunks(segment).includes(chunk))
        return this.#load(segment, offset);
      chunk.memory?.retain();
      return chunk;
    }
    const loads = this.#loading.get(segment) ?? new Map<number, Promise<SegmentChunk | undefined>>();
    const load = this.#load(segment, offset);
    this.#loading.set(segment, loads.set(offset, load));
    try {
      return await load;
    } finally {
      loads.delete(offset);
      if (loads.size === 0) this.#loading.delete(segment);
    }
  }

  /** Prefetches the chunk after `chunk`. */
  readAhead(chunk: SegmentChunk): void {
    const { segment, filePosition } = chunk;
    const offset = chunk.lastOffset + 1;
    if (filePosition >= segment.written.size || this.find(segment, offset) !== undefined) return;
    if (this.#loading.get(segment)?.has(offset) === true) return;
    this.#ahead.prefetch(segment, offset, () => this.#read(segment, positionAfter(chunk), offset));
  }

  invalidate(segment: Segment): void {
    this.#cache.invalidate(segment);
    this.#ahead.drop(segment);
    this.#indexed.delete(segment);
  }

  async #load(segment: Segment, offset: number): Promise<SegmentChunk | undefined> {
    const previous = this.#cache.chunks(segment).find((chunk) => chunk.lastOffset + 1 === offset);
    const ahead = this.#ahead.take(segment, offset);
    let chunk = ahead && (await ahead);
    chunk ??=
      previous === undefined
        ? await this.#search(segment, offset)
        : await this.#read(segment, positionAfter(previous), offset);
    return chunk && this.#cache.insert(segment, chunk);
  }

  async #search(segment: Segment, offset: number): Promise<SegmentChunk | undefined> {
    const position = await segment.indexes.locateUnverified(offset);
    this.#touchIndexes(segment);
    try {
      return await this.#read(segment, position, offset);
    } catch (error) {
      if (!(error instanceof LogError) || position.position === 0) throw error;
      // The index may be corrupt, so rebuild it from the `.log` file. If that fails too, report the original
      // error.
      try {
        await segment.indexes.rebuild();
      } catch {
        throw error;
      }
      return this.#read(segment, await segment.indexes.locateUnverified(offset), offset);
    }
  }

  #read(segment: Segment, from: ScanPosition, offset: number): Promise<SegmentChunk | undefined> {
    return readChunk(segment, from, offset, this.#config, this.#memory);
  }

  #touchIndexes(segment: Segment): void {
    this.#indexed.delete(segment);
    this.#indexed.add(segment);
    for (const oldest of this.#indexed) {
      if (this.#indexed.size <= MAX_INDEXED_SEGMENTS) break;
      this.#indexed.delete(oldest);
      oldest.dropIndexes();
    }
  }
}

type ReadConfig = Pick<LocalLogConfig, 'readAheadBytes'>;

/**
 * Reads one chunk, scanning the segment from position `from`. The chunk starts with the batch that contains
 * `offset`, or with the next batch if compaction has removed that offset. Returns undefined if the segment
 * has no such batch.
 *
 * Only verified batches are returned. The CRC does not cover the base offset, so the base offset is checked
 * against the previous batch or the index.
 * @throws DiskError, or LogError `CORRUPT`
 */
async function readChunk(
  segment: Segment,
  from: ScanPosition,
  offset: number,
  config: ReadConfig,
  memory: BufferPool,
): Promise<SegmentChunk | undefined> {
  const parser = new ChunkParser(segment, from, offset);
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
  #lastOffset: number | undefined;
  #baseOffset: number | undefined;

  constructor(segment: Segment, from: ScanPosition, offset: number) {
    this.#segment = segment;
    this.position = from.position;
    this.#lastOffset = from.lastOffset;
    this.#baseOffset = from.baseOffset;
    this.#offset = offset;
  }

  /**
   * Parses the bytes read at `position`. Returns undefined if more must be read from the updated `position`.
   */
  parse(bytes: Uint8Array, memory: PoolAllocation | undefined): SegmentChunk | undefined {
    const segment = this.#segment;
    const readPosition = this.position;
    const starts: number[] = [];
    const verifier = new BatchVerifier(bytes);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let at = 0;
    this.neededBytes = 0;
    while (at < bytes.length) {
      // End the chunk before a corrupt batch, so that the preceding batches are still served. The next read
      // reports the corruption.
      const size = this.#sizeAt(bytes, at, readPosition, starts.length > 0);
      if (size === undefined) break;
      const lastOffset = batchLastOffset(bytes, at);
      let intactEnd = at;
      if (lastOffset >= this.#offset) {
        intactEnd = verifier.intactEnd(at);
        if (intactEnd === at) {
          if (starts.length > 0) break;
          throw corruptFileError(segment.log, readPosition + at, 'batch checksum mismatch');
        }
        starts.push(at);
      }
      this.#baseOffset = lastOffset + 1;
      this.#lastOffset = undefined;
      at = this.#addConsecutive(view, at + size, intactEnd, starts);
    }
    this.position = readPosition + at;
    if (starts.length === 0) return undefined;
    return {
      segment,
      bytes,
      starts,
      fromOffset: Math.min(this.#offset, batchBaseOffset(bytes, starts[0]!)),
      lastOffset: this.#baseOffset! - 1,
      byteLength: at,
      filePosition: this.position,
      memory,
    };
  }

  /**
   * Adds the batches in [start, end), whose lengths and CRCs are verified, as long as each continues the
   * offsets of the previous one. Returns the position of the next batch, which `#sizeAt` must validate.
   * Nearly all small batches take this path. A DataView is several times as fast as the header accessors.
   */
  #addConsecutive(view: DataView, start: number, end: number, starts: number[]): number {
    let expected = this.#baseOffset!;
    let at = start;
    while (at < end) {
      const baseOffset = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4);
      const delta = view.getInt32(at + BATCH_LAST_OFFSET_DELTA_AT);
      if (baseOffset !== expected || delta < 0 || view.getInt8(at + BATCH_MAGIC_AT) !== BATCH_MAGIC) break;
      starts.push(at);
      expected += delta + 1;
      at += LOG_OVERHEAD + view.getInt32(at + BATCH_LENGTH_AT);
    }
    this.#baseOffset = expected;
    return at;
  }

  /**
   * Validates the batch at `at`, except for its CRC, and returns its size. Returns undefined if the batch is
   * incomplete, or is invalid but follows valid batches.
   */
  #sizeAt(bytes: Uint8Array, at: number, readPosition: number, afterValidBatch: boolean): number | undefined {
    const segment = this.#segment;
    const remaining = segment.written.size - readPosition - at;
    if (bytes.length - at < RECORD_BATCH_OVERHEAD && remaining >= RECORD_BATCH_OVERHEAD) {
      this.neededBytes = RECORD_BATCH_OVERHEAD;
      return undefined;
    }
    const size = plausibleBatchSize(bytes, at, this.#baseOffset ?? segment.baseOffset);
    if (
      size === undefined ||
      size > remaining ||
      !segment.isValidBaseOffset(this.#baseOffset, batchBaseOffset(bytes, at))
    ) {
      if (afterValidBatch) return undefined;
      throw corruptFileError(segment.log, readPosition + at, 'invalid batch header');
    }
    if (this.#lastOffset !== undefined && batchLastOffset(bytes, at) !== this.#lastOffset) {
      throw corruptFileError(segment.log, readPosition + at, 'the batch does not match the index');
    }
    if (at + size > bytes.length) {
      this.neededBytes = size;
      return undefined;
    }
    return size;
  }
}

/** Returns the scan position directly after `chunk`. */
function positionAfter(chunk: SegmentChunk): ScanPosition {
  return { position: chunk.filePosition, lastOffset: undefined, baseOffset: chunk.lastOffset + 1 };
}

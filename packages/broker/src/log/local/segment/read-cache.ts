// An LRU cache of chunks read from segments. A sequential consumer finds its next batches here without a
// system call, and the following chunk is prefetched.
//
// Invariants:
// - A chunk holds complete, verified batches of one segment.
// - Cached chunks total at most `readCacheBytes`, apart from the chunk just read. Read-ahead uses at most
//   half as much.
import { LogError } from '../../partition-log.ts';
import { ReadAhead } from '../../pieces-ahead.ts';
import { BufferPool } from '../../reused-memory.ts';
import { readChunk, type SegmentChunk } from './piece.ts';
import type { Segment } from './segment.ts';
import type { ScanPosition } from './segment-scan.ts';
import type { LocalLogConfig } from '../settings.ts';

/**
 * The number of finished segments whose indexes stay in memory. A 1 GB segment has about 5 MB of indexes by
 * default.
 */
const MAX_INDEXED_SEGMENTS = 8;

export class ReadCache {
  readonly #config: LocalLogConfig;
  readonly #memory: BufferPool;
  /** Least recently used first. */
  readonly #chunks = new Set<SegmentChunk>();
  readonly #bySegment = new Map<Segment, SegmentChunk[]>();
  readonly #ahead: ReadAhead<Segment, SegmentChunk>;
  /** Segments whose indexes were loaded for reads, least recently used first. */
  readonly #indexed = new Set<Segment>();
  #bytes = 0;

  constructor(config: LocalLogConfig) {
    this.#config = config;
    this.#memory = new BufferPool(config.readCacheBytes / 4);
    this.#ahead = new ReadAhead(config);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(segment: Segment, offset: number): SegmentChunk | undefined {
    const chunks = this.#bySegment.get(segment);
    if (chunks === undefined) return undefined;
    for (const chunk of chunks) {
      if (offset >= chunk.baseOffsets[0]! && offset <= chunk.lastOffset) {
        this.#chunks.delete(chunk);
        this.#chunks.add(chunk);
        return chunk;
      }
    }
    return undefined;
  }

  /**
   * Reads the chunk that contains `offset`, or the first chunk after a compaction gap. Returns undefined if
   * the segment ends first. The caller must release the chunk's buffer after use.
   */
  async load(segment: Segment, offset: number): Promise<SegmentChunk | undefined> {
    const chunks = this.#bySegment.get(segment);
    const previous = chunks?.find((chunk) => chunk.lastOffset + 1 === offset);
    const ahead = previous && this.#ahead.take(segment, previous.filePosition);
    if (ahead !== undefined) {
      const chunk = await ahead;
      if (chunk !== undefined && chunk.lastOffset >= offset) return this.#insertAndRetain(chunk);
      chunk?.memory?.release();
    }
    const chunk =
      previous === undefined
        ? await this.#search(segment, offset)
        : await this.#read(segment, positionAfter(previous), offset);
    return chunk === undefined ? undefined : this.#insertAndRetain(chunk);
  }

  /** Prefetches the chunk after `chunk`. */
  readAhead(chunk: SegmentChunk): void {
    const { segment, filePosition, lastOffset } = chunk;
    if (filePosition >= segment.written.size || this.find(segment, lastOffset + 1) !== undefined) return;
    this.#ahead.prefetch(segment, filePosition, () => this.#read(segment, positionAfter(chunk), lastOffset + 1));
  }

  invalidate(segment: Segment): void {
    // Iterate over a copy, because `#drop` modifies the list.
    for (const chunk of this.#bySegment.get(segment)?.slice() ?? []) this.#drop(chunk);
    this.#ahead.drop(segment);
    this.#indexed.delete(segment);
  }

  async #search(segment: Segment, offset: number): Promise<SegmentChunk | undefined> {
    const position = await segment.indexes.locate(offset);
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
      return this.#read(segment, await segment.indexes.locate(offset), offset);
    }
  }

  #read(segment: Segment, from: ScanPosition, offset: number): Promise<SegmentChunk | undefined> {
    return readChunk(segment, from, offset, this.#config, this.#memory);
  }

  #insertAndRetain(chunk: SegmentChunk): SegmentChunk {
    chunk.memory?.retain();
    this.#chunks.add(chunk);
    const chunks = this.#bySegment.get(chunk.segment);
    if (chunks === undefined) this.#bySegment.set(chunk.segment, [chunk]);
    else chunks.push(chunk);
    this.#bytes += chunk.bytes.length;
    for (const oldest of this.#chunks) {
      if (this.#bytes <= this.#config.readCacheBytes || oldest === chunk) break;
      this.#drop(oldest);
    }
    return chunk;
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

  #drop(chunk: SegmentChunk): void {
    if (!this.#chunks.delete(chunk)) return;
    chunk.memory?.release();
    this.#bytes -= chunk.bytes.length;
    const chunks = this.#bySegment.get(chunk.segment)!;
    if (chunks.length === 1) this.#bySegment.delete(chunk.segment);
    else chunks.splice(chunks.indexOf(chunk), 1);
  }
}

/** Returns the position of the next chunk. */
function positionAfter(chunk: SegmentChunk): ScanPosition {
  return { position: chunk.filePosition, lastOffset: undefined, baseOffset: chunk.lastOffset + 1 };
}

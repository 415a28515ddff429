// An LRU cache of chunks read from segments. A sequential consumer finds its next batches here without a
// system call, and the following chunk is prefetched.
//
// Invariants:
// - A chunk holds complete, verified batches of one segment.
// - Cached chunks total at most `readCacheBytes`, apart from the chunk just read. Read-ahead uses at most
//   half as much.
import { LogError } from '../../partition-log.ts';
import { PiecesAhead } from '../../pieces-ahead.ts';
import { ReusedMemory } from '../../reused-memory.ts';
import { readPiece, type Piece } from './piece.ts';
import type { Segment } from './segment.ts';
import type { Located } from './segment-scan.ts';
import type { LocalLogSettings } from '../settings.ts';

/**
 * The number of finished segments whose indexes stay in memory. A 1 GB segment has about 5 MB of indexes by
 * default.
 */
const MAX_INDEXED_SEGMENTS = 8;

export class ReadCache {
  readonly #settings: LocalLogSettings;
  readonly #memory: ReusedMemory;
  /** Least recently used first. */
  readonly #pieces = new Set<Piece>();
  readonly #bySegment = new Map<Segment, Piece[]>();
  readonly #ahead: PiecesAhead<Segment, Piece>;
  /** Segments whose indexes were loaded for reads, least recently used first. */
  readonly #indexed = new Set<Segment>();
  #bytes = 0;

  constructor(settings: LocalLogSettings) {
    this.#settings = settings;
    this.#memory = new ReusedMemory(settings.readCacheBytes / 4);
    this.#ahead = new PiecesAhead(settings);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(segment: Segment, offset: number): Piece | undefined {
    const pieces = this.#bySegment.get(segment);
    if (pieces === undefined) return undefined;
    for (const piece of pieces) {
      if (offset >= piece.baseOffsets[0]! && offset <= piece.lastOffset) {
        this.#pieces.delete(piece);
        this.#pieces.add(piece);
        return piece;
      }
    }
    return undefined;
  }

  /**
   * Reads the chunk that contains `offset`, or the first chunk after a compaction gap. Returns undefined if
   * the segment ends first. The caller must release the chunk's buffer after use.
   */
  async load(segment: Segment, offset: number): Promise<Piece | undefined> {
    const pieces = this.#bySegment.get(segment);
    const before = pieces?.find((piece) => piece.lastOffset + 1 === offset);
    const ahead = before && this.#ahead.take(segment, before.filePosition);
    if (ahead !== undefined) {
      const piece = await ahead;
      if (piece !== undefined && piece.lastOffset >= offset) return this.#keepForCaller(piece);
      piece?.memory?.release();
    }
    const piece =
      before === undefined
        ? await this.#search(segment, offset)
        : await this.#read(segment, behind(before), offset);
    return piece === undefined ? undefined : this.#keepForCaller(piece);
  }

  /** Prefetches the chunk after `chunk`. */
  readAhead(piece: Piece): void {
    const { segment, filePosition, lastOffset } = piece;
    if (filePosition >= segment.written.size || this.find(segment, lastOffset + 1) !== undefined) return;
    this.#ahead.begin(segment, filePosition, () => this.#read(segment, behind(piece), lastOffset + 1));
  }

  forget(segment: Segment): void {
    // Iterate over a copy, because `#drop` modifies the list.
    for (const piece of this.#bySegment.get(segment)?.slice() ?? []) this.#drop(piece);
    this.#ahead.drop(segment);
    this.#indexed.delete(segment);
  }

  async #search(segment: Segment, offset: number): Promise<Piece | undefined> {
    const located = await segment.indexes.locate(offset);
    this.#usedIndexes(segment);
    try {
      return await this.#read(segment, located, offset);
    } catch (error) {
      if (!(error instanceof LogError) || located.position === 0) throw error;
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

  #read(segment: Segment, from: Located, offset: number): Promise<Piece | undefined> {
    return readPiece(segment, from, offset, this.#settings, this.#memory);
  }

  #keepForCaller(piece: Piece): Piece {
    piece.memory?.retain();
    this.#pieces.add(piece);
    const pieces = this.#bySegment.get(piece.segment);
    if (pieces === undefined) this.#bySegment.set(piece.segment, [piece]);
    else pieces.push(piece);
    this.#bytes += piece.bytes.length;
    for (const oldest of this.#pieces) {
      if (this.#bytes <= this.#settings.readCacheBytes || oldest === piece) break;
      this.#drop(oldest);
    }
    return piece;
  }

  #usedIndexes(segment: Segment): void {
    this.#indexed.delete(segment);
    this.#indexed.add(segment);
    for (const oldest of this.#indexed) {
      if (this.#indexed.size <= MAX_INDEXED_SEGMENTS) break;
      this.#indexed.delete(oldest);
      oldest.dropIndexes();
    }
  }

  #drop(piece: Piece): void {
    if (!this.#pieces.delete(piece)) return;
    piece.memory?.release();
    this.#bytes -= piece.bytes.length;
    const pieces = this.#bySegment.get(piece.segment)!;
    if (pieces.length === 1) this.#bySegment.delete(piece.segment);
    else pieces.splice(pieces.indexOf(piece), 1);
  }
}

/** Returns the position of the next chunk. */
function behind(piece: Piece): Located {
  return { position: piece.filePosition, lastOffset: undefined, baseOffset: piece.lastOffset + 1 };
}

// An LRU cache of chunks read from PostgreSQL and object storage. When a consumer reaches the end of a chunk,
// the next chunk is prefetched. Reads at the tail of the log bypass the cache.
//
// Invariants: cached chunks total at most `readCacheBytes`, apart from the chunk just read. Read-ahead uses
// at most half as much.
import { PiecesAhead } from '../pieces-ahead.ts';
import type { SharedLogSettings } from './settings.ts';
import type { StoredBatches, StoredPiece } from './stored-batches.ts';

/** The minimum size charged per chunk. Followed partitions add small chunks up to 50 times a second. */
const LEAST_BYTES = 4 * 1024;

/** The maximum number of concurrent `prefetch` reads. */
export const MAX_EXPECTED = 16;

const weightOf = ({ bytes }: StoredPiece): number => Math.max(bytes.length, LEAST_BYTES);

/** The log that a chunk belongs to. */
export interface PieceOwner {
  readonly number: number;
}

export class ReadCache {
  readonly #stored: Pick<StoredBatches, 'read'>;
  readonly #maxBytes: number;
  /** Least recently used first. */
  readonly #pieces = new Map<StoredPiece, PieceOwner>();
  readonly #byOwner = new Map<PieceOwner, StoredPiece[]>();
  readonly #ahead: PiecesAhead<PieceOwner, StoredPiece>;
  /** Counts the invalidations per log. A read that overlaps an invalidation is stale and must be repeated. */
  readonly #forgotten = new WeakMap<PieceOwner, number>();
  readonly #expected = new Map<PieceOwner, { readonly offset: number; readonly arrived: Promise<void> }>();
  #bytes = 0;

  constructor(
    stored: Pick<StoredBatches, 'read'>,
    settings: Pick<SharedLogSettings, 'readCacheBytes' | 'readAheadBytes'>,
  ) {
    this.#stored = stored;
    this.#maxBytes = settings.readCacheBytes;
    this.#ahead = new PiecesAhead(settings);
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(owner: PieceOwner, offset: number): StoredPiece | undefined {
    const piece = this.#byOwner
      .get(owner)
      // Most consumers read near the end.
      ?.findLast(({ fromOffset, toOffset }) => offset >= fromOffset && offset < toOffset);
    if (piece !== undefined) {
      this.#pieces.delete(piece);
      this.#pieces.set(piece, owner);
    }
    return piece;
  }

  /**
   * Reads the chunk that contains `offset`, or returns undefined if nothing is stored there. The caller must
   * release the chunk's buffer after use.
   * @throws LogError `CORRUPT` or `IO`
   */
  async load(owner: PieceOwner, offset: number): Promise<StoredPiece | undefined> {
    const expected = this.#expected.get(owner);
    if (expected?.offset !== offset) return this.#load(owner, offset);
    await expected.arrived;
    const piece = this.find(owner, offset);
    piece?.memory?.retain();
    return piece ?? this.#load(owner, offset);
  }

  /** Starts loading a chunk that is about to be requested. */
  expect(owner: PieceOwner, offset: number): void {
    if (this.#expected.size >= MAX_EXPECTED || this.#expected.has(owner)) return;
    if (this.find(owner, offset) !== undefined) return;
    const arrived = this.#load(owner, offset)
      .then((piece) => piece?.memory?.release())
      .finally(() => this.#expected.delete(owner));
    // A `load` that waits for this promise reports the error. A later `load` repeats the read.
    arrived.catch(() => {});
    this.#expected.set(owner, { offset, arrived });
  }

  async #load(owner: PieceOwner, offset: number): Promise<StoredPiece | undefined> {
    for (;;) {
      const forgotten = this.#forgotten.get(owner);
      const piece = await this.#read(owner, offset);
      if (forgotten === this.#forgotten.get(owner)) return piece && this.#keepForCaller(owner, piece);
      piece?.memory?.release();
    }
  }

  async #read(owner: PieceOwner, offset: number): Promise<StoredPiece | undefined> {
    const ahead = await this.#ahead.take(owner, offset);
    const before = this.#byOwner.get(owner)?.findLast(({ toOffset }) => toOffset === offset);
    return ahead ?? this.#stored.read(owner.number, offset, before);
  }

  /** Prefetches the chunk after `chunk`, if it starts below `endOffset`. */
  readAhead(owner: PieceOwner, piece: StoredPiece, endOffset: number): void {
    const offset = piece.toOffset;
    if (offset >= endOffset || this.find(owner, offset) !== undefined) return;
    this.#ahead.begin(owner, offset, () => this.#stored.read(owner.number, offset, piece));
  }

  forget(owner: PieceOwner): void {
    this.#forgotten.set(owner, (this.#forgotten.get(owner) ?? 0) + 1);
    // Iterate over a copy, because `#drop` modifies the list.
    for (const piece of this.#byOwner.get(owner)?.slice() ?? []) this.#drop(piece);
    this.#ahead.drop(owner);
  }

  #keepForCaller(owner: PieceOwner, piece: StoredPiece): StoredPiece {
    piece.memory?.retain();
    this.#pieces.set(piece, owner);
    const pieces = this.#byOwner.get(owner);
    if (pieces === undefined) this.#byOwner.set(owner, [piece]);
    else pieces.push(piece);
    this.#bytes += weightOf(piece);
    for (const [oldest] of this.#pieces) {
      if (this.#bytes <= this.#maxBytes || oldest === piece) break;
      this.#drop(oldest);
    }
    return piece;
  }

  #drop(piece: StoredPiece): void {
    const owner = this.#pieces.get(piece);
    if (owner === undefined) return;
    this.#pieces.delete(piece);
    piece.memory?.release();
    this.#bytes -= weightOf(piece);
    const pieces = this.#byOwner.get(owner)!;
    if (pieces.length === 1) this.#byOwner.delete(owner);
    else pieces.splice(pieces.indexOf(piece), 1);
  }
}

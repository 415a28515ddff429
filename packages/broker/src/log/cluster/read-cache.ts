// What was read of rows and objects lately, in pieces of whole batches. A consumer that reads on finds the next batches here; the piece behind the one that it
// has read to the end is fetched ahead of it.
//
// Must stay true: all pieces together stay below `readCacheBytes` (but for the one just read), those read ahead below half of it; whoever reads at the tail
// never comes here.
import { PiecesAhead } from '../pieces-ahead.ts';
import type { SharedLogSettings } from './settings.ts';
import type { StoredBatches, StoredPiece } from './stored-batches.ts';

/** What a piece counts at least: those of partitions that are followed are small, and come 50 times a second. */
const LEAST_BYTES = 4 * 1024;

/** So many pieces that will be asked for are on their way at a time. */
export const MAX_EXPECTED = 16;

const weightOf = ({ bytes }: StoredPiece): number => Math.max(bytes.length, LEAST_BYTES);

/** Whose batches they are. */
export interface PieceOwner {
  readonly number: number;
}

export class ReadCache {
  readonly #stored: Pick<StoredBatches, 'read'>;
  readonly #maxBytes: number;
  /** In order of use, the least recent first. */
  readonly #pieces = new Map<StoredPiece, PieceOwner>();
  readonly #byOwner = new Map<PieceOwner, StoredPiece[]>();
  readonly #ahead: PiecesAhead<PieceOwner, StoredPiece>;
  /** How often: what was on its way meanwhile is as old as what was here. */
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

  /** The piece that has `offset`, if it is here. */
  find(owner: PieceOwner, offset: number): StoredPiece | undefined {
    const piece = this.#byOwner
      .get(owner)
      // Most readers are near the end.
      ?.findLast(({ fromOffset, toOffset }) => offset >= fromOffset && offset < toOffset);
    if (piece !== undefined) {
      this.#pieces.delete(piece);
      this.#pieces.set(piece, owner);
    }
    return piece;
  }

  /**
   * Reads the piece that has `offset`; undefined when nothing is stored there. It is held for the caller, who releases its memory after the last look: the
   * cache may have dropped it by then. @throws LogError (rejects) CORRUPT, IO
   */
  async load(owner: PieceOwner, offset: number): Promise<StoredPiece | undefined> {
    const expected = this.#expected.get(owner);
    if (expected?.offset !== offset) return this.#load(owner, offset);
    await expected.arrived;
    const piece = this.find(owner, offset);
    piece?.memory?.retain();
    return piece ?? this.#load(owner, offset);
  }

  /** Begins to read what somebody is about to ask for. */
  expect(owner: PieceOwner, offset: number): void {
    if (this.#expected.size >= MAX_EXPECTED || this.#expected.has(owner)) return;
    if (this.find(owner, offset) !== undefined) return;
    const arrived = this.#load(owner, offset)
      .then((piece) => piece?.memory?.release())
      .finally(() => this.#expected.delete(owner));
    // A failure is his who waits for it, or is met again.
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

  /** The piece has been read to its end: fetches what follows, below `endOffset`. */
  readAhead(owner: PieceOwner, piece: StoredPiece, endOffset: number): void {
    const offset = piece.toOffset;
    if (offset >= endOffset || this.find(owner, offset) !== undefined) return;
    this.#ahead.begin(owner, offset, () => this.#stored.read(owner.number, offset, piece));
  }

  forget(owner: PieceOwner): void {
    this.#forgotten.set(owner, (this.#forgotten.get(owner) ?? 0) + 1);
    // Each leaves the list meanwhile.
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

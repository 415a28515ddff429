// Pieces that are read before they are asked for: one at most of each log or segment.
//
// With many partitions the next piece of each would be more than a cache is for all of them. They are read in turn, so the oldest piece is the one that is asked
// for next: if it gave way to each new one, all would be read twice. It does so only now and then, as its reader may have left.
//
// Must stay true: together they take half as much as the cache at most; the memory of a piece that nobody takes is let go of.
import type { Batches } from './piece.ts';

/** So at most one piece in so many is read in vain. */
const OLDEST_GIVES_WAY_EVERY = 32;

export class PiecesAhead<Source, Piece extends Batches> {
  readonly #max: number;
  /** The oldest first. */
  readonly #pieces = new Map<Source, { readonly at: number; readonly piece: Promise<Piece | undefined> }>();
  #refused = 0;

  constructor(settings: { readonly readCacheBytes: number; readonly readAheadBytes: number }) {
    this.#max = Math.max(1, Math.floor(settings.readCacheBytes / settings.readAheadBytes / 2));
  }

  /** Reads what begins `at`, if there is a place for it. A failure is met again by who needs the piece. */
  begin(source: Source, at: number, read: () => Promise<Piece | undefined>): void {
    if (this.#pieces.get(source)?.at === at) return;
    this.drop(source);
    if (this.#findPlace()) this.#pieces.set(source, { at, piece: read().catch(() => undefined) });
  }

  /** What begins `at`, for the first who asks. He holds its memory. */
  take(source: Source, at: number): Promise<Piece | undefined> | undefined {
    const ahead = this.#pieces.get(source);
    if (ahead?.at !== at) return undefined;
    this.#pieces.delete(source);
    return ahead.piece;
  }

  drop(source: Source): void {
    void this.#pieces.get(source)?.piece.then((piece) => piece?.memory?.release());
    this.#pieces.delete(source);
  }

  #findPlace(): boolean {
    if (this.#pieces.size < this.#max) return true;
    this.#refused = (this.#refused + 1) % OLDEST_GIVES_WAY_EVERY;
    if (this.#refused > 0) return false;
    const [oldest] = this.#pieces.keys();
    this.drop(oldest!);
    return true;
  }
}

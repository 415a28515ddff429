// Read-ahead: prefetches at most one chunk per log or segment.
//
// With many partitions, the next chunks of all of them may not fit in memory. Consumers read partitions
// round-robin, so the oldest prefetched chunk is the next one needed. Always evicting it would cause every
// chunk to be read twice. It is therefore evicted only occasionally, in case its consumer has stopped.
//
// Invariants:
// - Prefetched chunks use at most half the size of the read cache.
// - The buffer of a dropped chunk is released.
import type { Batches } from './piece.ts';

/** When full, only every Nth prefetch evicts a chunk. This limits wasted reads to one in N. */
const OLDEST_GIVES_WAY_EVERY = 32;

export class PiecesAhead<Source, Piece extends Batches> {
  readonly #max: number;
  /** Oldest first. */
  readonly #pieces = new Map<Source, { readonly at: number; readonly piece: Promise<Piece | undefined> }>();
  #refused = 0;

  constructor(settings: { readonly readCacheBytes: number; readonly readAheadBytes: number }) {
    this.#max = Math.max(1, Math.floor(settings.readCacheBytes / settings.readAheadBytes / 2));
  }

  /**
   * Prefetches the chunk at `at` if a slot is available. Errors are ignored, because the actual read will
   * report them.
   */
  begin(source: Source, at: number, read: () => Promise<Piece | undefined>): void {
    if (this.#pieces.get(source)?.at === at) return;
    this.drop(source);
    if (this.#findPlace()) this.#pieces.set(source, { at, piece: read().catch(() => undefined) });
  }

  /** Removes and returns the prefetched chunk at `at`, if any. The caller takes over its buffer reference. */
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

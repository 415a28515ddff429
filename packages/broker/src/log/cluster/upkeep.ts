// What keeps the cluster engine small: rows that are replaced by fewer, objects that nobody needs any more, topics that were deleted.
//
//   object   intent --never committed--> doomed --removed from the store--> removed --an hour later, once more--> no row
//            used --no row names it-----> doomed ...
//
// Must stay true:
//   - batches are replaced all together or not at all, and only by the partition's leader; a merged row never takes the place of a compacted one;
//   - an object is doomed only when no commit can name it any more: its intent is taken away, or it was used and each row that named it has gone. Rows name an
//     object from the commit on that takes its intent, never later;
//   - readers that found a row just before it went have a while to read its object.
import type { Owned, RowPlace, Span } from './sequencer.ts';

/** So many merged rows before the first unmerged one are looked at ... */
export const MERGED_BEFORE = 16;
/** ... and so many rows of a partition in all. */
export const MAX_UNMERGED = 1000;

/** The rows of a partition that begin at this offset or later. */
export interface RowsFrom {
  readonly number: number;
  readonly fromOffset: number;
}

export interface Upkeep {
  /**
   * Rows of these partitions that were not merged yet, and a few merged ones before, by partition and offset. All methods: @throws DatabaseError (rejects)
   */
  unmerged(partitions: readonly RowsFrom[]): Promise<readonly UnmergedRow[]>;
  /** The bytes of rows that have them, in the order of what was asked. */
  inlineBytes(
    rows: readonly { readonly number: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]>;
  /** Puts one row in place of several, for each partition. Merged rows have the same batches. It may be asked again: what was done is not done twice. */
  replace(replacement: Replacement): Promise<ReplaceOutcome>;
  /** Takes away what can never count, or does not any more. Resolves to how many objects. */
  doom(limits: DoomLimits): Promise<number>;
  /**
   * Objects to remove from the store.
   *
   * @param nowMs the grace period must have ended by this time (ms since the Unix epoch), and also by the
   *   database's clock
   */
  doomed(limits: DoomLimits, nowMs: number): Promise<readonly string[]>;
  /** They were removed: notes it, or forgets those that were removed long after the first time. */
  removed(objects: readonly string[], limits: DoomLimits): Promise<void>;
  /** Takes away the next rows of deleted topics. False when there is none left. */
  purge(maxRows: number): Promise<boolean>;
  /** Partitions of deleted topics that have no rows now. A merge that was under way may still leave one. */
  emptied(): Promise<readonly number[]>;
  /** They had none for a while, and are taken away. */
  forget(partitions: readonly number[]): Promise<void>;
}

export interface UnmergedRow extends Span {
  readonly number: number;
  readonly object: string | undefined;
  readonly position: number;
}

export interface Replacement {
  readonly rows: readonly ReplacingRow[];
  /** The bytes of all rows that lie in no object. */
  readonly inline: readonly Uint8Array[];
  /** The object of all others, noted before; undefined when there is none. */
  readonly object: string | undefined;
  /** For compacted rows, of one partition: the markers of aborted transactions that readers must go on being told of. */
  readonly abortMarkers?: readonly number[];
}

export interface ReplacingRow extends Owned, Span, RowPlace {
  /** So many rows lie from its base offset to its next one. */
  readonly replaces: number;
  readonly parts: Uint8Array | undefined;
}

/**
 * - `done`     the new rows are there, but for partitions that are led elsewhere: nothing was changed of those
 * - `lost`     the object cannot be used (any more); nothing was changed
 */
export type ReplaceOutcome = 'done' | 'lost';

export interface DoomLimits {
  /** An intent is taken away when it is so old. */
  readonly intentMs: number;
  /** A used object that no row names, or a doomed one, goes after so long. */
  readonly graceMs: number;
  /** What was removed is removed once more after so long. */
  readonly againMs: number;
}

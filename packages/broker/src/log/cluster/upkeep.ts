// The database interface for background maintenance: merging, compaction and garbage collection.
//
// Object states ('doomed' means marked for deletion):
//
//   'intent' --never committed--> 'doomed' --deleted--> 'removed' --deleted again an hour later--> no row
//   'used'   --unreferenced-----> 'doomed'
//
// Invariants:
// - Rows are replaced atomically, and only by the partition's leader. A merged row never replaces a compacted
//   row.
// - An object is marked for deletion only when no commit can reference it: either its intent is revoked, or
//   all rows that referenced it are deleted. References are created only by the commit that consumes the
//   intent.
// - A reader that found a row just before it was deleted has a grace period to read the object.
import type { OwnedPartition, RowLocation, Span } from './sequencer.ts';

/** How many merged rows before the first unmerged row `listUnmerged` returns. */
export const MERGED_LOOKBACK = 16;
/** The maximum number of rows per partition that `listUnmerged` returns. */
export const MAX_UNMERGED = 1000;

/** Selects the rows of a partition that start at or after `fromOffset`. */
export interface RowQuery {
  readonly logId: number;
  readonly fromOffset: number;
}

/** All methods may reject with DatabaseError. */
export interface Maintenance {
  /**
   * Returns the unmerged rows of the partitions and a few preceding merged rows, sorted by log ID and offset.
   */
  listUnmerged(partitions: readonly RowQuery[]): Promise<readonly UnmergedRow[]>;
  /** Returns the bytes of the requested inline rows, in request order. */
  inlineBytes(
    rows: readonly { readonly logId: number; readonly baseOffset: number }[],
  ): Promise<readonly Uint8Array[]>;
  /** Replaces several rows with one row in each partition. Safe to retry. */
  replace(replacement: Replacement): Promise<ReplaceOutcome>;
  /** Marks expired intents and unreferenced objects for deletion. Returns the number of objects marked. */
  markForDeletion(limits: GcLimits): Promise<number>;
  /**
   * Returns the objects that are due to be deleted from object storage.
   *
   * @param nowMs the grace period must have ended by this time (ms since the Unix epoch), and also by the
   *   database's clock
   */
  listDeletable(limits: GcLimits, nowMs: number): Promise<readonly string[]>;
  /** Records that the objects were deleted. After an object's second deletion, its row is dropped. */
  markRemoved(objects: readonly string[], limits: GcLimits): Promise<void>;
  /** Deletes up to `maxRows` rows of deleted topics. Returns false if there were none. */
  purge(maxRows: number): Promise<boolean>;
  /** Returns the partitions of deleted topics that have no rows. An in-flight merge may still add one. */
  listPurged(): Promise<readonly number[]>;
  /** Drops deleted partitions that have stayed empty. */
  dropPartitions(partitions: readonly number[]): Promise<void>;
}

export interface UnmergedRow extends Span {
  readonly logId: number;
  readonly object: string | undefined;
  readonly position: number;
}

export interface Replacement {
  readonly rows: readonly ReplacingRow[];
  /** The bytes of the inline rows. */
  readonly inline: readonly Uint8Array[];
  /** The reserved object that holds the other rows, if any. */
  readonly object: string | undefined;
  /** For compaction, which covers a single partition: the abort markers that consumers still need. */
  readonly abortMarkers?: readonly number[];
}

export interface ReplacingRow extends OwnedPartition, Span, RowLocation {
  /** The expected number of existing rows in its offset range. */
  readonly replaces: number;
  readonly parts: Uint8Array | undefined;
}

/**
 * - `done`: the rows were replaced, except in partitions whose leader has changed.
 * - `lost`: the object has no valid intent or the rows have changed. Nothing was replaced.
 */
export type ReplaceOutcome = 'done' | 'lost';

export interface GcLimits {
  /** An intent is revoked at this age. */
  readonly intentMs: number;
  /** The minimum age before an unreferenced object is marked, and before a marked object is deleted. */
  readonly graceMs: number;
  /** A deleted object is deleted again after this time. */
  readonly redeleteMs: number;
}

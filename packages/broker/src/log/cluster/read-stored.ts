// Serves reads of one partition from rows and objects, through the read cache.
//
// Invariants: a read stops at the first batch that does not fit. If it skipped to a later batch, the consumer
// would mistake the gap for compaction and lose data.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import { NOTHING, sliceOf } from '../piece.ts';
import type { PieceOwner, ReadCache } from './read-cache.ts';
import type { StoredPiece } from './stored-batches.ts';

export interface StoredLog extends PieceOwner {
  /** Offsets below this are no longer read and may have been deleted. */
  readonly firstOffset: number;
  /** Offsets from here on are in the in-memory tail or do not exist yet. */
  readonly storedEnd: number;
}

/**
 * Returns synchronously on a cache hit. `offset` must be below `limits.upToOffset`.
 * @throws LogError `CORRUPT` or `IO`
 */
export function readStored(
  cache: ReadCache,
  log: StoredLog,
  offset: number,
  limits: ReadLimits,
): LogSlice | Promise<LogSlice> {
  const piece = cache.find(log, offset);
  if (piece === undefined) return loadSlice(cache, log, offset, limits);
  const { slice, complete } = sliceOf(piece, offset, limits);
  if (complete) cache.readAhead(log, piece, log.storedEnd);
  return hasBatchFrom(piece, offset) ? slice : loadSlice(cache, log, piece.toOffset, limits);
}

/** Starts prefetching at `offset`. Returns false if the offset is outside the stored range. */
export function expectStored(cache: ReadCache, log: StoredLog, offset: number): boolean {
  const isStored = offset >= log.firstOffset && offset < log.storedEnd;
  if (isStored) cache.expect(log, offset);
  return isStored;
}

async function loadSlice(
  cache: ReadCache,
  log: StoredLog,
  from: number,
  limits: ReadLimits,
): Promise<LogSlice> {
  let offset = from;
  while (offset < limits.upToOffset) {
    const known = cache.find(log, offset);
    const piece = known ?? (await load(cache, log, offset));
    if (piece === undefined) return NOTHING;
    const { slice, complete } = sliceOf(piece, offset, limits);
    if (complete) cache.readAhead(log, piece, log.storedEnd);
    const isFound = hasBatchFrom(piece, offset);
    if (known === undefined) piece.memory?.release();
    if (isFound) return slice;
    offset = piece.toOffset;
  }
  return NOTHING;
}

/** Compaction may have removed the last offsets of a chunk. */
function hasBatchFrom({ bytes, starts }: StoredPiece, offset: number): boolean {
  const last = starts.at(-1);
  return last !== undefined && batchLastOffset(bytes, last) >= offset;
}

async function load(cache: ReadCache, log: StoredLog, offset: number): Promise<StoredPiece | undefined> {
  try {
    return await cache.load(log, offset);
  } catch (error) {
    // Retention deleted the rows during the read.
    if (error instanceof LogError && offset < log.firstOffset) return undefined;
    throw error;
  }
}

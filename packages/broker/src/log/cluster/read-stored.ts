// Reads a part of one partition that is in rows and objects, by way of the cache.
//
// Must stay true: a batch that does not fit ends the read. Whoever got a later one instead would take the gap for one of compaction, and never come back.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import { NOTHING, sliceOf } from '../piece.ts';
import type { PieceOwner, ReadCache } from './read-cache.ts';
import type { StoredPiece } from './stored-batches.ts';

export interface StoredLog extends PieceOwner {
  /** What lies before is not read any more, and may be gone. */
  readonly firstOffset: number;
  /** What lies from here on is in memory, or not there yet. */
  readonly storedEnd: number;
}

/** At once when the cache has it. `offset` lies below `limits.upToOffset`. @throws LogError (rejects) CORRUPT, IO */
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

/** Begins to read what will be asked for. False: it does not lie in rows and objects. */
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

/** Compaction may have left nothing of the last offsets of a piece. */
function hasBatchFrom({ bytes, starts }: StoredPiece, offset: number): boolean {
  const last = starts.at(-1);
  return last !== undefined && batchLastOffset(bytes, last) >= offset;
}

async function load(cache: ReadCache, log: StoredLog, offset: number): Promise<StoredPiece | undefined> {
  try {
    return await cache.load(log, offset);
  } catch (error) {
    // Retention took the rows away under the reader.
    if (error instanceof LogError && offset < log.firstOffset) return undefined;
    throw error;
  }
}

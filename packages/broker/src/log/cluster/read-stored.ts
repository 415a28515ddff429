// Serves reads of one partition from rows and objects, through the read cache.
//
// Invariants: a read stops at the first batch that does not fit. If it skipped to a later batch, the consumer
// would mistake the gap for compaction and lose data.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import { EMPTY_SLICE, sliceChunk } from '../piece.ts';
import type { ChunkOwner, ReadCache } from './read-cache.ts';
import type { StoredChunk } from './stored-batches.ts';

export interface StoredLog extends ChunkOwner {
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
  const chunk = cache.find(log, offset);
  if (chunk === undefined) return loadSlice(cache, log, offset, limits);
  const { slice, complete } = sliceChunk(chunk, offset, limits);
  if (complete) cache.readAhead(log, chunk, log.storedEnd);
  return hasBatchFrom(chunk, offset) ? slice : loadSlice(cache, log, chunk.toOffset, limits);
}

/** Starts prefetching at `offset`. Returns false if the offset is outside the stored range. */
export function prefetchStored(cache: ReadCache, log: StoredLog, offset: number): boolean {
  const isStored = offset >= log.firstOffset && offset < log.storedEnd;
  if (isStored) cache.prefetch(log, offset);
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
    const cached = cache.find(log, offset);
    const chunk = cached ?? (await loadChunk(cache, log, offset));
    if (chunk === undefined) return EMPTY_SLICE;
    const { slice, complete } = sliceChunk(chunk, offset, limits);
    if (complete) cache.readAhead(log, chunk, log.storedEnd);
    const isFound = hasBatchFrom(chunk, offset);
    if (cached === undefined) chunk.memory?.release();
    if (isFound) return slice;
    offset = chunk.toOffset;
  }
  return EMPTY_SLICE;
}

/** Compaction may have removed the last offsets of a chunk. */
function hasBatchFrom({ bytes, starts }: StoredChunk, offset: number): boolean {
  const last = starts.at(-1);
  return last !== undefined && batchLastOffset(bytes, last) >= offset;
}

async function loadChunk(cache: ReadCache, log: StoredLog, offset: number): Promise<StoredChunk | undefined> {
  try {
    return await cache.load(log, offset);
  } catch (error) {
    // Retention deleted the rows during the read.
    if (error instanceof LogError && offset < log.firstOffset) return undefined;
    throw error;
  }
}

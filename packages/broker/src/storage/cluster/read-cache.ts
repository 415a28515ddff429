// Loads chunks from PostgreSQL and object storage into a ChunkCache. When a consumer reaches the end of one,
// the next chunk is prefetched. Reads at the tail of the log bypass the cache.
//
// Invariants: cached chunks total at most `readCacheBytes`, apart from the chunk just read. Read-ahead uses
// at most half as much.
import { batchLastOffset } from '@moldau/protocol/records';
import { ChunkCache, EMPTY_SLICE, ReadAhead, sliceChunk } from '../chunk.ts';
import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import type { ClusterLogConfig } from './config.ts';
import type { StoredBatches, StoredChunk } from './stored-batches.ts';

/** The minimum size charged per chunk. Followed partitions add small chunks up to 50 times a second. */
const MIN_CHUNK_WEIGHT = 4 * 1024;

/** The maximum number of concurrent `prefetch` reads. */
export const MAX_PREFETCHES = 16;

/** The log that a chunk belongs to. */
export interface ChunkOwner {
  readonly logId: number;
}

export class ReadCache {
  readonly #stored: Pick<StoredBatches, 'read'>;
  readonly #cache: ChunkCache<ChunkOwner, StoredChunk>;
  readonly #ahead: ReadAhead<ChunkOwner, StoredChunk>;
  /** Counts the invalidations per log. A read that overlaps an invalidation is stale and must be repeated. */
  readonly #invalidations = new WeakMap<ChunkOwner, number>();
  readonly #prefetches = new Map<ChunkOwner, { readonly offset: number; readonly loaded: Promise<void> }>();

  constructor(
    stored: Pick<StoredBatches, 'read'>,
    config: Pick<ClusterLogConfig, 'readCacheBytes' | 'readAheadBytes'>,
  ) {
    this.#stored = stored;
    this.#cache = new ChunkCache(config.readCacheBytes, MIN_CHUNK_WEIGHT);
    this.#ahead = new ReadAhead(config);
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(owner: ChunkOwner, offset: number): StoredChunk | undefined {
    const chunk = this.#cache
      .chunks(owner)
      // Most consumers read near the end.
      .findLast(({ fromOffset, toOffset }) => offset >= fromOffset && offset < toOffset);
    return chunk && this.#cache.touch(owner, chunk);
  }

  /**
   * Reads the chunk that contains `offset`, or returns undefined if nothing is stored there. The caller must
   * release the chunk's buffer after use.
   * @throws LogError `CORRUPT` or `IO`
   */
  async load(owner: ChunkOwner, offset: number): Promise<StoredChunk | undefined> {
    const pending = this.#prefetches.get(owner);
    if (pending?.offset !== offset) return this.#load(owner, offset);
    await pending.loaded;
    const chunk = this.find(owner, offset);
    chunk?.memory?.retain();
    return chunk ?? this.#load(owner, offset);
  }

  /** Starts loading a chunk that is about to be requested. */
  prefetch(owner: ChunkOwner, offset: number): void {
    if (this.#prefetches.size >= MAX_PREFETCHES || this.#prefetches.has(owner)) return;
    if (this.find(owner, offset) !== undefined) return;
    const loaded = this.#load(owner, offset)
      .then((chunk) => chunk?.memory?.release())
      .finally(() => this.#prefetches.delete(owner));
    // A `load` that waits for this promise reports the error. A later `load` repeats the read.
    loaded.catch(() => {});
    this.#prefetches.set(owner, { offset, loaded });
  }

  async #load(owner: ChunkOwner, offset: number): Promise<StoredChunk | undefined> {
    for (;;) {
      const invalidations = this.#invalidations.get(owner);
      const chunk = await this.#read(owner, offset);
      if (invalidations === this.#invalidations.get(owner)) return chunk && this.#cache.insert(owner, chunk);
      chunk?.memory?.release();
    }
  }

  async #read(owner: ChunkOwner, offset: number): Promise<StoredChunk | undefined> {
    const ahead = await this.#ahead.take(owner, offset);
    const previous = this.#cache.chunks(owner).findLast(({ toOffset }) => toOffset === offset);
    return ahead ?? this.#stored.read(owner.logId, offset, previous);
  }

  /** Prefetches the chunk after `chunk`, if it starts below `endOffset`. */
  readAhead(owner: ChunkOwner, chunk: StoredChunk, endOffset: number): void {
    const offset = chunk.toOffset;
    if (offset >= endOffset || this.find(owner, offset) !== undefined) return;
    this.#ahead.prefetch(owner, offset, () => this.#stored.read(owner.logId, offset, chunk));
  }

  invalidate(owner: ChunkOwner): void {
    this.#invalidations.set(owner, (this.#invalidations.get(owner) ?? 0) + 1);
    this.#cache.invalidate(owner);
    this.#ahead.drop(owner);
  }
}

// Serves reads of one partition from rows and objects, through the read cache.
//
// Invariants: a read stops at the first batch that does not fit. If it skipped to a later batch, the consumer
// would mistake the gap for compaction and lose data.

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

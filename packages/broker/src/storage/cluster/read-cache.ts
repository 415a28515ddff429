// Caches stored batches for reads. Batches are loaded from PostgreSQL and object storage in chunks. A chunk
// is a sequence of consecutive, verified batches in one buffer. When a consumer reaches the end of a chunk,
// the next chunk is prefetched. The leader serves its newest batches from memory, without this cache.
//
// Invariants:
// - Cached chunks total at most `readCacheBytes`, apart from the chunk just read.
// - Read-ahead uses at most half of `readCacheBytes` in addition.
import { batchLastOffset } from '@moldau/protocol/records';
import { ChunkCache, EMPTY_SLICE, ReadAhead, sliceChunk } from '../chunk.ts';
import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import type { ClusterLogConfig } from './config.ts';
import type { StoredBatches, StoredChunk } from './stored-batches.ts';

/**
 * A smaller chunk counts as this many bytes towards the cache limit, which bounds the number of chunks.
 * Without this minimum, small chunks could accumulate, because follower fetching adds up to 50 of them per
 * second for each partition.
 */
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

  get bytes(): number {
    return this.#cache.bytes;
  }

  /** Returns the cached chunk that contains `offset`, if any. */
  find(owner: ChunkOwner, offset: number): StoredChunk | undefined {
    const chunk = this.#cache
      .chunks(owner)
      // Search from the newest chunk, because most consumers read near the end of the log.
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

  /**
   * Starts loading the chunk that contains `offset`, because a read is about to request it. Does nothing if
   * the chunk is cached, if the log already has a prefetch in flight, or if `MAX_PREFETCHES` has been
   * reached.
   */
  prefetch(owner: ChunkOwner, offset: number): void {
    if (this.#prefetches.size >= MAX_PREFETCHES || this.#prefetches.has(owner)) return;
    if (this.find(owner, offset) !== undefined) return;
    const loaded = this.#load(owner, offset)
      .then((chunk) => chunk?.memory?.release())
      .finally(() => this.#prefetches.delete(owner));
    // Ignore the error here. A `load` that is waiting for this promise reports it, and a later `load` repeats
    // the read.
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

  /**
   * Prefetches the chunk that follows `chunk`, provided that the following chunk starts below `endOffset`.
   */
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

// The functions below serve reads of one partition from PostgreSQL and object storage, through the read
// cache.
//
// Invariant: a read stops at the first batch that does not fit. If the read skipped to a later batch, the
// consumer would mistake the gap for compaction and lose data.

export interface StoredLog extends ChunkOwner {
  /** The first readable offset. */
  readonly firstOffset: number;
  /**
   * The end of the offset range that is read from PostgreSQL or object storage. Offsets at or after this one
   * are served from memory or do not exist yet.
   */
  readonly storedEnd: number;
}

/**
 * Reads batches starting at `offset`, which must be below `limits.upToOffset`. Returns synchronously on a
 * cache hit.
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

/**
 * Returns true if the chunk has a batch that ends at or after `offset`. A chunk can cover `offset` and still
 * have no such batch, because compaction can remove the last offsets of the chunk's range.
 */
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

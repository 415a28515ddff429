// The read cache of both storage engines. A chunk is a sequence of consecutive, verified batches in one
// buffer. `ChunkCache` stores chunks, `sliceChunk` returns parts of a chunk to readers, and `ReadAhead`
// prefetches the next chunks.
//
// Invariants:
// - An engine verifies a chunk before it inserts the chunk into the cache.
// - Prefetched chunks use at most half the size of the read cache.
// - The buffer of a dropped chunk is released.
import { batchLastOffset } from '@moldau/protocol/records';
import type { PoolAllocation } from './buffer-pool.ts';
import type { LogSlice, ReadLimits } from './partition-log.ts';

export interface BatchChunk {
  readonly bytes: Uint8Array;
  /** The position of each batch in `bytes`. */
  readonly starts: readonly number[];
  readonly baseOffsets: readonly number[];
  readonly lastOffset: number;
  /** The position in `bytes` after the last batch. */
  readonly byteLength: number;
  /** The pooled buffer that backs `bytes`, if any. The owner of the chunk holds one reference. */
  readonly memory: PoolAllocation | undefined;
}

export const EMPTY_SLICE: LogSlice = { buffers: [], byteLength: 0 };

/**
 * Returns the chunk's batches that fit the limits, starting with the batch that contains `offset`. A
 * non-empty slice holds a reference to the chunk's pooled buffer, and the reader must release that reference.
 * `complete` is true if the slice reaches the end of the chunk.
 */
export function sliceChunk(
  chunk: BatchChunk,
  offset: number,
  limits: ReadLimits,
): { slice: LogSlice; complete: boolean } {
  const { starts, baseOffsets } = chunk;
  let first = 0;
  let high = starts.length;
  while (first < high) {
    const middle = (first + high) >>> 1;
    if (batchLastOffset(chunk.bytes, starts[middle]!) < offset) first = middle + 1;
    else high = middle;
  }
  if (first === starts.length || baseOffsets[first]! >= limits.upToOffset)
    return { slice: EMPTY_SLICE, complete: false };
  const from = starts[first]!;
  let next = first;
  let end = from;
  while (next < starts.length && baseOffsets[next]! < limits.upToOffset) {
    const batchEnd = next + 1 < starts.length ? starts[next + 1]! : chunk.byteLength;
    if (batchEnd - from > limits.maxBytes && !(next === first && limits.atLeastOneBatch)) break;
    end = batchEnd;
    next += 1;
  }
  if (end === from) return { slice: EMPTY_SLICE, complete: false };
  chunk.memory?.retain();
  const memory = chunk.memory === undefined ? undefined : [chunk.memory];
  return {
    slice: { buffers: [chunk.bytes.subarray(from, end)], byteLength: end - from, memory },
    complete: next === starts.length,
  };
}

const NO_CHUNKS: readonly never[] = [];

/**
 * An LRU cache of chunks, grouped by source (a log or a segment). The total size is at most `maxBytes`,
 * except that the most recently inserted chunk is kept even if it alone exceeds the limit. The cache holds
 * one buffer reference for each chunk.
 */
export class ChunkCache<Source, Chunk extends BatchChunk> {
  readonly #maxBytes: number;
  readonly #minChunkBytes: number;
  /** Maps each cached chunk to its source, least recently used first. */
  readonly #sources = new Map<Chunk, Source>();
  readonly #bySource = new Map<Source, Chunk[]>();
  #bytes = 0;

  /** @param minChunkBytes smaller chunks count as this size towards `maxBytes` */
  constructor(maxBytes: number, minChunkBytes = 0) {
    this.#maxBytes = maxBytes;
    this.#minChunkBytes = minChunkBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the cached chunks of the source, in insertion order. */
  chunks(source: Source): readonly Chunk[] {
    return this.#bySource.get(source) ?? NO_CHUNKS;
  }

  /** Marks a cached chunk as the most recently used, and returns it. */
  touch(source: Source, chunk: Chunk): Chunk {
    this.#sources.delete(chunk);
    this.#sources.set(chunk, source);
    return chunk;
  }

  /** Adds a chunk and returns it. The caller keeps its own buffer reference and must release it. */
  insert(source: Source, chunk: Chunk): Chunk {
    chunk.memory?.retain();
    this.#sources.set(chunk, source);
    const chunks = this.#bySource.get(source);
    if (chunks === undefined) this.#bySource.set(source, [chunk]);
    else chunks.push(chunk);
    this.#bytes += this.#weight(chunk);
    for (const [oldest, oldestSource] of this.#sources) {
      if (this.#bytes <= this.#maxBytes || oldest === chunk) break;
      this.#evict(oldestSource, oldest);
    }
    return chunk;
  }

  /** Evicts the least recently used chunks until the total size is at most `maxBytes`. */
  shrinkTo(maxBytes: number): void {
    for (const [oldest, source] of this.#sources) {
      if (this.#bytes <= maxBytes) break;
      this.#evict(source, oldest);
    }
  }

  invalidate(source: Source): void {
    // Iterate over a copy, because `#evict` modifies the list.
    for (const chunk of this.chunks(source).slice()) this.#evict(source, chunk);
  }

  #weight(chunk: Chunk): number {
    return Math.max(chunk.bytes.length, this.#minChunkBytes);
  }

  #evict(source: Source, chunk: Chunk): void {
    this.#sources.delete(chunk);
    chunk.memory?.release();
    this.#bytes -= this.#weight(chunk);
    const chunks = this.#bySource.get(source)!;
    if (chunks.length === 1) this.#bySource.delete(source);
    else chunks.splice(chunks.indexOf(chunk), 1);
  }
}

/**
 * When the maximum number of chunks has been prefetched, only one in this many prefetches evicts the oldest
 * chunk. The other prefetches are skipped, which limits the number of wasted reads.
 */
const EVICT_OLDEST_EVERY = 32;

/**
 * Prefetches at most one chunk per log or segment.
 *
 * With many partitions, there might not be enough memory to prefetch a chunk for each partition. Consumers
 * read partitions round-robin, so the oldest prefetched chunk is the next one needed. Always evicting the
 * oldest chunk would cause every chunk to be read twice. The oldest chunk is still evicted occasionally, in
 * case its consumer has stopped reading.
 */
export class ReadAhead<Source, Chunk extends BatchChunk> {
  readonly #maxChunks: number;
  /** The prefetched chunk of each source, oldest first. */
  readonly #chunks = new Map<
    Source,
    { readonly position: number; readonly chunk: Promise<Chunk | undefined> }
  >();
  #skipped = 0;

  constructor(config: { readonly readCacheBytes: number; readonly readAheadBytes: number }) {
    this.#maxChunks = Math.max(1, Math.floor(config.readCacheBytes / config.readAheadBytes / 2));
  }

  /**
   * Prefetches the chunk that starts at `position`. The prefetch is usually skipped if the maximum number of
   * chunks has been prefetched. Errors are ignored, because the actual read will report them.
   */
  prefetch(source: Source, position: number, read: () => Promise<Chunk | undefined>): void {
    if (this.#chunks.get(source)?.position === position) return;
    this.drop(source);
    if (this.#makeSlotAvailable())
      this.#chunks.set(source, { position, chunk: read().catch(() => undefined) });
  }

  /**
   * Removes and returns the prefetched chunk that starts at `position`, if any. The caller takes over its
   * buffer reference.
   */
  take(source: Source, position: number): Promise<Chunk | undefined> | undefined {
    const prefetched = this.#chunks.get(source);
    if (prefetched?.position !== position) return undefined;
    this.#chunks.delete(source);
    return prefetched.chunk;
  }

  drop(source: Source): void {
    void this.#chunks.get(source)?.chunk.then((chunk) => chunk?.memory?.release());
    this.#chunks.delete(source);
  }

  #makeSlotAvailable(): boolean {
    if (this.#chunks.size < this.#maxChunks) return true;
    this.#skipped = (this.#skipped + 1) % EVICT_OLDEST_EVERY;
    if (this.#skipped > 0) return false;
    const [oldest] = this.#chunks.keys();
    this.drop(oldest!);
    return true;
  }
}

// The read cache of both storage engines. A chunk is a sequence of consecutive, verified batches in one
// buffer. `ChunkCache` stores chunks, `sliceChunk` returns parts of a chunk to readers, and `ReadAhead`
// prefetches the next chunks.
//
// Invariants:
// - An engine verifies a chunk before it inserts the chunk into the cache.
// - Prefetched chunks use at most half the size of the read cache.
// - The buffer of a dropped chunk is released.
import { binarySearch } from '@moldau/primitives';
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records';
import type { PoolAllocation } from './buffer-pool.ts';
import type { LogSlice, ReadLimits } from './partition-log.ts';

export interface BatchChunk {
  readonly bytes: Uint8Array;
  /** The position of each batch in `bytes`. */
  readonly starts: readonly number[];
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
  const { bytes, starts } = chunk;
  const first = binarySearch(0, starts.length, (i) => batchLastOffset(bytes, starts[i]!) < offset);
  const from = starts[first] ?? chunk.byteLength;
  const next = binarySearch(first, starts.length, (i) => {
    if (batchBaseOffset(bytes, starts[i]!) >= limits.upToOffset) return false;
    if (i === first && limits.atLeastOneBatch) return true;
    return (starts[i + 1] ?? chunk.byteLength) - from <= limits.maxBytes;
  });
  if (next === first) return { slice: EMPTY_SLICE, complete: false };
  const end = starts[next] ?? chunk.byteLength;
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
 * Prefetches chunks of logs or segments. Readers at the same offset of a source get one prefetch, and readers
 * at different offsets keep their own.
 *
 * With many partitions, there might not be enough memory to prefetch a chunk for each partition. Consumers
 * read partitions round-robin, so the oldest prefetched chunk is the next one needed. Always evicting the
 * oldest chunk would cause every chunk to be read twice. The oldest chunk is still evicted occasionally, in
 * case its consumer has stopped reading.
 */
export class ReadAhead<Source, Chunk extends BatchChunk> {
  readonly #maxChunks: number;
  /** Oldest first. */
  readonly #chunks: {
    readonly source: Source;
    readonly offset: number;
    readonly chunk: Promise<Chunk | undefined>;
  }[] = [];
  #skipped = 0;

  constructor(config: { readonly readCacheBytes: number; readonly readAheadBytes: number }) {
    this.#maxChunks = Math.max(1, Math.floor(config.readCacheBytes / config.readAheadBytes / 2));
  }

  /**
   * Prefetches the chunk that starts at `offset`. The prefetch is usually skipped if the maximum number of
   * chunks has been prefetched. Errors are ignored, because the actual read will report them.
   */
  prefetch(source: Source, offset: number, read: () => Promise<Chunk | undefined>): void {
    if (this.#indexOf(source, offset) < 0 && this.#makeSlotAvailable())
      this.#chunks.push({ source, offset, chunk: read().catch(() => undefined) });
  }

  /**
   * Removes and returns the prefetched chunk that starts at `offset`, if any. The caller takes over its
   * buffer reference.
   */
  take(source: Source, offset: number): Promise<Chunk | undefined> | undefined {
    const index = this.#indexOf(source, offset);
    return index < 0 ? undefined : this.#chunks.splice(index, 1)[0]!.chunk;
  }

  drop(source: Source): void {
    for (let i = this.#chunks.length - 1; i >= 0; i--) if (this.#chunks[i]!.source === source) this.#evict(i);
  }

  #indexOf(source: Source, offset: number): number {
    return this.#chunks.findIndex((each) => each.source === source && each.offset === offset);
  }

  #evict(index: number): void {
    void this.#chunks.splice(index, 1)[0]!.chunk.then((chunk) => chunk?.memory?.release());
  }

  #makeSlotAvailable(): boolean {
    if (this.#chunks.length < this.#maxChunks) return true;
    this.#skipped = (this.#skipped + 1) % EVICT_OLDEST_EVERY;
    if (this.#skipped > 0) return false;
    this.#evict(0);
    return true;
  }
}

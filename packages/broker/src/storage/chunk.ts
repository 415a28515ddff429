// A chunk is a run of verified batches in one buffer. Read caches store chunks and return slices of them to
// readers.
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';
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
 * Returns the batches of the chunk from `offset` on, within the limits, and retains their buffer for the
 * reader. `complete` is true if the slice reaches the end of the chunk.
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

// Read-ahead: prefetches at most one chunk per log or segment.
//
// With many partitions, the next chunks of all of them may not fit in memory. Consumers read partitions
// round-robin, so the oldest prefetched chunk is the next one needed. Always evicting it would cause every
// chunk to be read twice. It is therefore evicted only occasionally, in case its consumer has stopped.
//
// Invariants:
// - Prefetched chunks use at most half the size of the read cache.
// - The buffer of a dropped chunk is released.

/** When full, only every Nth prefetch evicts a chunk. This limits wasted reads to one in N. */
const EVICT_OLDEST_EVERY = 32;

export class ReadAhead<Source, Chunk extends BatchChunk> {
  readonly #max: number;
  /** Oldest first. */
  readonly #chunks = new Map<Source, { readonly at: number; readonly chunk: Promise<Chunk | undefined> }>();
  #skipped = 0;

  constructor(config: { readonly readCacheBytes: number; readonly readAheadBytes: number }) {
    this.#max = Math.max(1, Math.floor(config.readCacheBytes / config.readAheadBytes / 2));
  }

  /**
   * Prefetches the chunk at `at` if a slot is available. Errors are ignored, because the actual read will
   * report them.
   */
  prefetch(source: Source, at: number, read: () => Promise<Chunk | undefined>): void {
    if (this.#chunks.get(source)?.at === at) return;
    this.drop(source);
    if (this.#makeSlotAvailable()) this.#chunks.set(source, { at, chunk: read().catch(() => undefined) });
  }

  /** Removes and returns the prefetched chunk at `at`, if any. The caller takes over its buffer reference. */
  take(source: Source, at: number): Promise<Chunk | undefined> | undefined {
    const prefetched = this.#chunks.get(source);
    if (prefetched?.at !== at) return undefined;
    this.#chunks.delete(source);
    return prefetched.chunk;
  }

  drop(source: Source): void {
    void this.#chunks.get(source)?.chunk.then((chunk) => chunk?.memory?.release());
    this.#chunks.delete(source);
  }

  #makeSlotAvailable(): boolean {
    if (this.#chunks.size < this.#max) return true;
    this.#skipped = (this.#skipped + 1) % EVICT_OLDEST_EVERY;
    if (this.#skipped > 0) return false;
    const [oldest] = this.#chunks.keys();
    this.drop(oldest!);
    return true;
  }
}

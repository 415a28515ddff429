// Serves reads of batches that are stored in PostgreSQL and object storage. A chunk is a sequence of
// consecutive, verified batches in one buffer. Each position at which a log is being read has a stream, which
// reads ahead (read/). The chunks that a stream has delivered stay in an LRU cache for other readers. The
// leader serves its newest batches from memory, without this cache.
//
// Invariants:
// - The streams and the cached chunks together use at most `readCacheBytes`, apart from the chunk just read.
//   Only the cached chunks are evicted to make room, so one reader does not evict another's unread data.
// - A read stops at the first batch that does not fit. If the read skipped to a later batch, the consumer
//   would mistake the gap for compaction and lose data.
import { InternalLimit } from '@moldau/primitives';
import { batchLastOffset } from '@moldau/protocol/records';
import type { PooledBuffer } from '../buffer-pool.ts';
import { ChunkCache, EMPTY_SLICE, sliceChunk } from '../chunk.ts';
import { LogError, type LogSlice, type ReadLimits } from '../partition-log.ts';
import { type ClusterLogConfig, READ_LIMITS } from './config.ts';
import type { OpenStream, ReadScheduler } from './read/read-scheduler.ts';
import type { StoredChunk, StreamSource } from './read/read-stream.ts';

/**
 * A smaller chunk counts as this many bytes towards the cache limit, which bounds the number of chunks.
 * Without this minimum, small chunks could accumulate, because follower fetching adds one for each commit.
 */
const MIN_CHUNK_WEIGHT = new InternalLimit('cluster.chunk-weight', 8 * 1024, [1]);

/** A read adds no further chunk beyond this size, because verification blocks the event loop. */
const MAX_READ_BYTES = new InternalLimit('cluster.read-bytes', 4 * 1024 * 1024, [1, 2000]);

export interface StoredLog extends StreamSource {
  /** The first readable offset. */
  readonly firstOffset: number;
  /**
   * The end of the offset range that is read from PostgreSQL or object storage. Offsets at or after this one
   * are served from memory or do not exist yet.
   */
  readonly storedEnd: number;
}

export class ReadCache {
  readonly #scheduler: ReadScheduler;
  readonly #cache: ChunkCache<StoredLog, StoredChunk>;
  readonly #streams = new Map<StoredLog, Set<OpenStream>>();
  /** The memory that the streams left for cached chunks when the scheduler last planned. */
  #spareBytes: number;

  constructor(scheduler: ReadScheduler, { readCacheBytes }: Pick<ClusterLogConfig, 'readCacheBytes'>) {
    this.#scheduler = scheduler;
    this.#cache = new ChunkCache(readCacheBytes, MIN_CHUNK_WEIGHT.value);
    this.#spareBytes = readCacheBytes;
    scheduler.onMemoryNeeded = (bytes) => {
      this.#spareBytes = readCacheBytes - bytes;
      this.#cache.shrinkTo(this.#spareBytes);
    };
  }

  get bytes(): number {
    return this.#cache.bytes + this.#scheduler.bytes;
  }

  /**
   * Reads batches starting at `offset`, which must be below `limits.upToOffset`. Returns synchronously if the
   * first batch is in memory. The result ends before the first batch that is not in memory.
   * @throws LogError `CORRUPT` or `IO`
   */
  read(log: StoredLog, offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    const result = this.#readAvailable(log, offset, limits);
    return typeof result === 'number' ? this.#waitAndRead(log, result, limits) : result;
  }

  /**
   * Returns the chunk that contains `offset`, or undefined if nothing is stored there. The caller must
   * release the chunk's buffer after use.
   * @throws LogError `CORRUPT` or `IO`
   */
  async load(log: StoredLog, offset: number): Promise<StoredChunk | undefined> {
    for (;;) {
      const stream = this.#findStream(log, offset, true);
      const chunk = this.#findChunk(log, stream, offset);
      if (chunk !== undefined) {
        chunk.memory?.retain();
        if (stream?.state.chunk === chunk) this.#scheduler.release(stream);
        return chunk;
      }
      if (!(await this.#scheduler.wait(stream ?? this.#open(log, offset)))) return undefined;
    }
  }

  /** See `PartitionLog.prefetch`. */
  prefetch(log: StoredLog, offset: number, reader: object): boolean {
    if (offset < log.firstOffset || offset >= log.storedEnd || this.#scheduler.isStopped) return false;
    const stream = this.#findStream(log, offset, true);
    if (stream !== undefined && (offset < stream.state.offset || this.#scheduler.isReady(stream)))
      return false;
    if (this.#findCached(log, offset) !== undefined) return false;
    if (stream === undefined) this.#limitStreams(log, this.#open(log, offset, reader));
    return true;
  }

  /** Closes the reader's least recently used stream of the log if the reader has too many. */
  #limitStreams(log: StoredLog, { reader }: OpenStream): void {
    const own = [...this.#streams.get(log)!].filter((stream) => stream.reader === reader);
    if (own.length <= READ_LIMITS.streamsPerReaderAndLog.value) return;
    const oldest = own.filter(({ isAwaited }) => !isAwaited).sort((a, b) => a.usedMs - b.usedMs)[0]!;
    this.#scheduler.close(oldest);
  }

  /** Drops all data of the log. A read that is in progress starts again. */
  invalidate(log: StoredLog): void {
    this.#cache.invalidate(log);
    for (const stream of this.#streams.get(log) ?? []) this.#scheduler.close(stream);
  }

  async #waitAndRead(log: StoredLog, from: number, limits: ReadLimits): Promise<LogSlice> {
    for (let offset = from; ;) {
      try {
        const stream = this.#findStream(log, offset, true) ?? this.#open(log, offset);
        if (!(await this.#scheduler.wait(stream))) return EMPTY_SLICE;
      } catch (error) {
        // Retention deleted the rows during the read.
        if (error instanceof LogError && offset < log.firstOffset) return EMPTY_SLICE;
        throw error;
      }
      const result = this.#readAvailable(log, offset, limits);
      if (typeof result !== 'number') return result;
      offset = result;
    }
  }

  /** Returns the batches that are in memory. If the first batch is not, returns the offset to wait for. */
  #readAvailable(log: StoredLog, from: number, limits: ReadLimits): LogSlice | number {
    const buffers: Uint8Array[] = [];
    const memory: PooledBuffer[] = [];
    let byteLength = 0;
    for (let offset = from; offset < limits.upToOffset && byteLength < MAX_READ_BYTES.value;) {
      const isFirst = byteLength === 0;
      const stream = this.#findStream(log, offset, isFirst);
      const chunk = this.#findChunk(log, stream, offset);
      if (chunk === undefined) {
        if (isFirst) return offset;
        break;
      }
      if (hasBatchFrom(chunk, offset)) {
        const { slice, complete } = sliceChunk(chunk, offset, {
          maxBytes: limits.maxBytes - byteLength,
          atLeastOneBatch: limits.atLeastOneBatch && isFirst,
          upToOffset: limits.upToOffset,
        });
        buffers.push(...slice.buffers);
        memory.push(...(slice.memory ?? []));
        byteLength += slice.byteLength;
        if (!complete) break;
      }
      if (stream?.state.chunk === chunk) this.#scheduler.release(stream);
      offset = chunk.toOffset;
    }
    return byteLength === 0 ? EMPTY_SLICE : { buffers, byteLength, memory };
  }

  /** Returns the chunk that contains `offset`, if it is in memory. */
  #findChunk(log: StoredLog, stream: OpenStream | undefined, offset: number): StoredChunk | undefined {
    if (stream !== undefined && offset < stream.state.offset) return stream.state.chunk;
    const chunk = stream && this.#scheduler.poll(stream);
    if (chunk === undefined) return this.#findCached(log, offset);
    // One turn of the event loop can add many chunks before the scheduler plans again.
    this.#cache.shrinkTo(this.#spareBytes);
    return this.#cache.insert(log, chunk);
  }

  /** @param startsRead false if the read has already found batches before `offset` */
  #findStream(log: StoredLog, offset: number, startsRead: boolean): OpenStream | undefined {
    for (const stream of this.#streams.get(log) ?? []) {
      if (!stream.state.covers(offset)) continue;
      if (startsRead) stream.state.startRead(offset);
      this.#scheduler.use(stream);
      return stream;
    }
    return undefined;
  }

  #findCached(log: StoredLog, offset: number): StoredChunk | undefined {
    const chunk = this.#cache
      .chunks(log)
      // Search from the newest chunk, because most consumers read near the end of the log.
      .findLast(({ fromOffset, toOffset }) => offset >= fromOffset && offset < toOffset);
    return chunk && this.#cache.touch(log, chunk);
  }

  #open(log: StoredLog, offset: number, reader?: object): OpenStream {
    const streams = this.#streams.get(log) ?? new Set();
    const stream = this.#scheduler.open(log, offset, reader, () => {
      streams.delete(stream);
      if (streams.size === 0) this.#streams.delete(log);
    });
    this.#streams.set(log, streams.add(stream));
    return stream;
  }
}

/**
 * Returns true if the chunk has a batch that ends at or after `offset`. A chunk can cover `offset` and still
 * have no such batch, because compaction can remove the last offsets of the chunk's range.
 */
function hasBatchFrom({ bytes, starts }: StoredChunk, offset: number): boolean {
  const last = starts.at(-1);
  return last !== undefined && batchLastOffset(bytes, last) >= offset;
}

// Reads and verifies batches that are no longer in memory. Each row of the PostgreSQL table `batches`
// describes consecutive batches of one partition. Their bytes are either in the row itself ("inline") or in
// object storage. One read returns a chunk, which is a single buffer with the batches of one or more rows.
//
//   rows    [inline][inline][ in object a ][ in object b ..................... ]
//   chunk    ^------ one read, from several objects concurrently -----^ `rest`: the next chunk starts here
//
// Invariants:
// - Only verified batches are returned. A batch's checksum incorporates its object ID and partition
//   (bound-checksum.ts), and its offsets must be consistent with the row and the previous batch.
// - Bytes that fail verification are dropped from the block cache and fetched again.
import {
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import { type ObjectRange, type ObjectStore, ObjectStoreError } from '@moldau/runtime';
import { hasValidCrc, plausibleBatchSize } from '../batches.ts';
import { BufferPool, type PoolAllocation } from '../buffer-pool.ts';
import type { BatchChunk } from '../chunk.ts';
import type { LeaderEpochCache } from '../leader-epoch-cache.ts';
import { LogError, type LogObserver, type StorageLogger } from '../partition-log.ts';
import { DatabaseError } from '../postgres/database.ts';
import { maskSeed, toggleMask } from './bound-checksum.ts';
import { type ClusterLogConfig, DEFAULT_CLUSTER_LOG_CONFIG } from './config.ts';
import { objectKey } from './object-ids.ts';
import type { OutageTracker } from './outage-tracker.ts';
import { findPart } from './row-parts.ts';
import type { OpenedPartition, RowLocation, Sequencer, Span, StoredRow } from './sequencer/sequencer.ts';

// ObjectBlockCache caches objects in blocks of 1 MB. One object can hold batches of a thousand partitions. A
// new leader, or a consumer of all those partitions, reads many small ranges of the object in quick
// succession.
//   object   |  block 0  |  block 1  |  block 2  |
//                 [p7]   [p8   ]          small ranges use the cache; large ranges bypass it
//
// Invariants:
// - The cached blocks total at most `objectBlockBytes`.
// - Reads return copies, so a small read never pins a block in memory.
// - The cache cannot verify a whole block, because each range must be checked against its partition's row.
//   The caller therefore verifies every read, and evicts the block at the first failure.

const BLOCK_BYTES = 1024 * 1024;
/** Ranges of at least this size bypass the block cache, because reading them directly is cheaper. */
const LARGE_BYTES = BLOCK_BYTES / 4;

export class ObjectBlockCache {
  readonly #objects: Pick<ObjectStore, 'get'>;
  /** The maximum number of cached blocks. */
  readonly capacity: number;
  /** The cached blocks, keyed by block index and object key, least recently used first. */
  readonly #blocks = new Map<string, Promise<Uint8Array>>();

  constructor(objects: Pick<ObjectStore, 'get'>, config: Pick<ClusterLogConfig, 'objectBlockBytes'>) {
    this.#objects = objects;
    this.capacity = Math.floor(config.objectBlockBytes / BLOCK_BYTES);
  }

  /**
   * Fills `into` and returns the number of bytes read. Do not reuse `into` after an error, because requests
   * that are still in flight can write to it.
   * @throws ObjectStoreError
   */
  async read(key: string, start: number, into: Uint8Array): Promise<number> {
    const { length } = into;
    if (length >= LARGE_BYTES || this.capacity < 2) return this.#readLarge(key, start, into);
    const first = Math.floor(start / BLOCK_BYTES);
    const last = Math.floor((start + length - 1) / BLOCK_BYTES);
    const block = await this.#block(key, first);
    const at = start - first * BLOCK_BYTES;
    const found = block.subarray(at, at + length);
    into.set(found);
    if (first === last) return found.length;
    const next = (await this.#block(key, last)).subarray(0, length - found.length);
    into.set(next, found.length);
    return found.length + next.length;
  }

  /** Drops the blocks that hold this range. Called when data in the range has failed verification. */
  evict(key: string, start: number, length: number): void {
    const last = Math.floor((start + length - 1) / BLOCK_BYTES);
    for (let index = Math.floor(start / BLOCK_BYTES); index <= last; index++)
      this.#blocks.delete(`${index} ${key}`);
  }

  /**
   * Reads a large range without the cache. Uses concurrent requests, because a single request cannot saturate
   * the network.
   */
  async #readLarge(key: string, start: number, into: Uint8Array): Promise<number> {
    const reads: Promise<Uint8Array>[] = [];
    for (let at = 0; at < into.length; at += BLOCK_BYTES) {
      const part = into.subarray(at, at + BLOCK_BYTES);
      reads.push(this.#objects.get(key, { start: start + at, length: part.length, into: part }));
    }
    return (await Promise.all(reads)).reduce((sum, { length }) => sum + length, 0);
  }

  #block(key: string, index: number): Promise<Uint8Array> {
    const blockKey = `${index} ${key}`;
    const cached = this.#blocks.get(blockKey);
    this.#blocks.delete(blockKey);
    const block = cached ?? this.#objects.get(key, { start: index * BLOCK_BYTES, length: BLOCK_BYTES });
    this.#blocks.set(blockKey, block);
    if (cached === undefined) {
      // Do not cache failures.
      block.catch(() => {
        if (this.#blocks.get(blockKey) === block) this.#blocks.delete(blockKey);
      });
      for (const [oldest] of this.#blocks) {
        if (this.#blocks.size <= this.capacity) break;
        this.#blocks.delete(oldest);
      }
    }
    return block;
  }
}

/** The maximum number of rows per query. */
const MAX_ROWS = 1000;
/**
 * The maximum number of rows that one read fetches concurrently. That number is also limited to a quarter of
 * the block cache's capacity, counted in blocks. These limits keep one read from evicting the blocks that
 * reads of other partitions are likely to need.
 */
const MAX_ROWS_PER_READ = 32;

export interface StoredChunk extends BatchChunk {
  /** The chunk holds all batches of the log in [fromOffset, toOffset). */
  readonly fromOffset: number;
  readonly toOffset: number;
  /** The position at which the next read continues, if the chunk's last row was only partly read. */
  readonly rest: RowCursor | undefined;
}

/** A position within a row: the byte position and base offset of the next batch. */
interface RowCursor {
  readonly row: StoredRow;
  readonly position: number;
  readonly offset: number;
}

export interface StoredBatchesDeps {
  readonly sequencer: Sequencer;
  readonly objects: ObjectStore;
  readonly logger?: StorageLogger | undefined;
  /** Tracks whether the object store is reachable. */
  readonly outage?: OutageTracker;
  readonly config: Pick<
    ClusterLogConfig,
    'firstReadBytes' | 'readAheadBytes' | 'readCacheBytes' | 'objectBlockBytes' | 'readAttempts'
  >;
}

export class StoredBatches {
  readonly #deps: StoredBatchesDeps;
  readonly #blocks: ObjectBlockCache;
  readonly #maxRowsPerRead: number;
  readonly #memory: BufferPool;

  constructor(deps: StoredBatchesDeps) {
    this.#deps = deps;
    this.#blocks = new ObjectBlockCache({ get: (key, range) => this.#get(key, range) }, deps.config);
    this.#maxRowsPerRead = Math.max(1, Math.min(MAX_ROWS_PER_READ, Math.floor(this.#blocks.capacity / 4)));
    this.#memory = new BufferPool(deps.config.readCacheBytes / 4);
  }

  /**
   * Reads the chunk at or after `offset`, or returns undefined if nothing is stored there. The caller owns a
   * reference to the chunk's buffer.
   * @param previous the chunk that ends at `offset`, if known
   * @throws LogError `CORRUPT` or `IO`
   */
  async read(logId: number, offset: number, previous?: StoredChunk): Promise<StoredChunk | undefined> {
    const { firstReadBytes, readAheadBytes, readAttempts } = this.#deps.config;
    const wantedBytes = previous === undefined ? firstReadBytes : readAheadBytes;
    let rest = previous?.rest;
    for (let attempt = 1; ; attempt++) {
      try {
        const cursors = await this.#cursorsFrom(logId, offset, rest, wantedBytes);
        return cursors.length === 0 ? undefined : await this.#readChunk(logId, cursors, offset, wantedBytes);
      } catch (error) {
        const isMissing = error instanceof ObjectStoreError && error.code === 'NOT_FOUND';
        const isCorrupt = error instanceof CorruptRowError;
        if (!(isMissing || isCorrupt) || attempt >= readAttempts) throw readError(logId, offset, error);
        if (isCorrupt) logBadRead(this.#deps.logger, logId, attempt, error);
        rest = undefined;
      }
    }
  }

  /**
   * Returns cursors for enough rows to read `wantedBytes` from `offset`. If `rest` is given, it is the first
   * cursor.
   */
  async #cursorsFrom(
    logId: number,
    offset: number,
    rest: RowCursor | undefined,
    wantedBytes: number,
  ): Promise<RowCursor[]> {
    if (rest === undefined) return this.#find(logId, offset, wantedBytes);
    const remaining = rest.row.length - rest.position;
    if (remaining >= wantedBytes) return [rest];
    const { nextOffset } = rest.row;
    const next = await this.#find(logId, nextOffset, wantedBytes - remaining);
    // Use the following rows only if they start where this row ends. A background merge might have combined
    // this row with the next one.
    return next[0]?.row.baseOffset === nextOffset ? [rest, ...next] : [rest];
  }

  async #find(logId: number, offset: number, maxBytes: number): Promise<RowCursor[]> {
    const limits = { maxRows: MAX_ROWS, maxBytes };
    const rows = await this.#deps.sequencer.rows(logId, offset, limits);
    const [first] = rows;
    if (first !== undefined && first.baseOffset > offset) {
      throw new LogError(
        'CORRUPT',
        `Log ${logId} has a gap: no data is stored for offsets ${offset} to ${first.baseOffset - 1}.`,
      );
    }
    return rows.map((row) => {
      const part = row.baseOffset < offset ? findPart(row.parts, offset) : undefined;
      return { row, position: part?.position ?? 0, offset: part?.offset ?? row.baseOffset };
    });
  }

  /**
   * Reads from the cursors until a chunk contains a batch at or after `offset`, and returns that chunk.
   * Returns undefined if no rows are left.
   */
  async #readChunk(
    logId: number,
    cursors: readonly RowCursor[],
    offset: number,
    initialBytes: number,
  ): Promise<StoredChunk | undefined> {
    let remaining = cursors;
    let wantedBytes = initialBytes;
    while (remaining.length > 0) {
      const chunk = await this.#readVerified(logId, remaining, wantedBytes, offset);
      if (chunk.starts.length > 0) return chunk;
      chunk.memory?.release();
      const { rest } = chunk;
      // No complete batch was read, so the next batch is larger than the read size.
      if (rest !== undefined && rest.row === remaining[0]!.row && rest.position === remaining[0]!.position)
        wantedBytes *= 2;
      // Continue with the next row if this row is exhausted. Compaction can remove the last offsets of a row.
      remaining = rest === undefined ? await this.#find(logId, chunk.toOffset, wantedBytes) : [rest];
    }
    return undefined;
  }

  /** Reads these rows concurrently, up to `wantedBytes` in total, and verifies their batches. */
  async #readVerified(
    logId: number,
    cursors: readonly RowCursor[],
    wantedBytes: number,
    offset: number,
  ): Promise<StoredChunk> {
    const ranges: ReadRange[] = [];
    let length = 0;
    for (const part of cursors) {
      if (length >= wantedBytes || ranges.length === this.#maxRowsPerRead) break;
      const size = Math.min(part.row.length - part.position, wantedBytes - length);
      ranges.push({ ...part, bufferPosition: length, size });
      length += size;
    }
    const memory = this.#memory.allocate(length);
    const bytes = memory?.bytes ?? Buffer.allocUnsafeSlow(length);
    try {
      // If one read fails, the others might still be writing to the buffer. The buffer is therefore not
      // returned to the pool after an error.
      await Promise.all(
        ranges.map((part) =>
          this.#readRange(part, bytes.subarray(part.bufferPosition, part.bufferPosition + part.size)),
        ),
      );
      return buildChunk(logId, { ranges, bytes, memory }, offset);
    } catch (error) {
      // Evict the blocks of all ranges. Verification stops at the first failure, so none of the blocks is
      // known to be good.
      for (const { row, position, size } of error instanceof CorruptRowError ? ranges : []) {
        if (row.object !== undefined)
          this.#blocks.evict(objectKey(row.object), row.position + position, size);
      }
      throw error;
    }
  }

  async #get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    const { objects, outage } = this.#deps;
    try {
      const bytes = await objects.get(key, range);
      outage?.recordSuccess();
      return bytes;
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code !== 'NOT_FOUND') outage?.recordFailure(error);
      throw error;
    }
  }

  async #readRange({ row, position }: ReadRange, into: Uint8Array): Promise<void> {
    if (row.bytes !== undefined) {
      into.set(row.bytes.subarray(position, position + into.length));
      return;
    }
    const length = await this.#blocks.read(objectKey(row.object!), row.position + position, into);
    if (length < into.length) throw corruptRowError(row, position + length, 'the object is truncated');
  }
}

interface ReadRange extends RowCursor {
  /** The position of this range in the chunk's buffer. */
  readonly bufferPosition: number;
  readonly size: number;
}

interface FetchedRanges {
  readonly ranges: readonly ReadRange[];
  readonly bytes: Uint8Array;
  readonly memory: PoolAllocation | undefined;
}

/** Verifies the bytes and builds a chunk. Batches that end below `offset` are omitted. */
function buildChunk(logId: number, { ranges, bytes, memory }: FetchedRanges, offset: number): StoredChunk {
  const [first] = ranges;
  const starts: number[] = [];
  const baseOffsets: number[] = [];
  let at = 0;
  let next = first!.offset;
  let rest: RowCursor | undefined;
  for (const { row, position, bufferPosition: rangeStart, size: rangeSize } of ranges) {
    const end = rangeStart + rangeSize;
    const seed = maskSeed(row.object, logId);
    while (at < end) {
      const size = verifyBatch(bytes, at, end, next, row, position + at - rangeStart, seed);
      if (size === undefined) break;
      next = batchLastOffset(bytes, at) + 1;
      if (next > offset) {
        starts.push(at);
        baseOffsets.push(batchBaseOffset(bytes, at));
      }
      at += size;
    }
    const reached = position + at - rangeStart;
    if (reached < row.length) {
      // Only the last row can be partly read.
      rest = { row, position: reached, offset: next };
      break;
    }
    next = row.nextOffset;
  }
  const fromOffset = Math.min(baseOffsets[0] ?? next, offset);
  return {
    bytes,
    starts,
    baseOffsets,
    lastOffset: next - 1,
    byteLength: at,
    memory,
    fromOffset,
    toOffset: next,
    rest,
  };
}

/**
 * Returns the verified bytes of a whole row. If verification fails, fetches the bytes from the object again,
 * up to `readAttempts` attempts in total.
 *
 * @param fetched the row's bytes, if the caller has them already. Required for an inline row.
 * @throws LogError `CORRUPT`, or ObjectStoreError
 */
export async function fetchVerifiedRow(
  { objects, logger }: Pick<StoredBatchesDeps, 'objects' | 'logger'>,
  logId: number,
  row: Span & RowLocation,
  fetched?: Uint8Array,
): Promise<{ readonly bytes: Uint8Array; readonly starts: readonly number[] }> {
  const fetch = (): Promise<Uint8Array> =>
    objects.get(objectKey(row.object!), { start: row.position, length: row.length });
  let bytes = fetched ?? (await fetch());
  for (let attempt = 1; ; attempt++) {
    try {
      return { bytes, starts: verifyRow(logId, row, bytes) };
    } catch (error) {
      if (
        !(error instanceof CorruptRowError) ||
        row.object === undefined ||
        attempt >= DEFAULT_CLUSTER_LOG_CONFIG.readAttempts
      )
        throw error;
      logBadRead(logger, logId, attempt, error);
    }
    bytes = await fetch();
  }
}

/**
 * Verifies the bytes of a whole row and returns the position of each batch. Stored checksums incorporate the
 * object ID (bound-checksum.ts). This function converts them back to Kafka's CRCs in place, so call it only
 * once for the same bytes.
 * @throws LogError CORRUPT
 */
export function verifyRow(logId: number, row: Span & RowLocation, bytes: Uint8Array): readonly number[] {
  if (bytes.length < row.length) throw corruptRowError(row, bytes.length, 'the data is truncated');
  const starts: number[] = [];
  const seed = maskSeed(row.object, logId);
  let next = row.baseOffset;
  for (let at = 0; at < row.length;) {
    const size = verifyBatch(bytes, at, row.length, next, row, at, seed);
    // `bytes` holds the whole row, so an incomplete batch means corruption.
    if (size === undefined) throw corruptRowError(row, at, 'invalid batch header');
    starts.push(at);
    next = batchLastOffset(bytes, at) + 1;
    at += size;
  }
  return starts;
}

/**
 * Verifies one batch and returns its size, or undefined if the batch extends past `end`.
 * @throws LogError `CORRUPT`
 */
function verifyBatch(
  bytes: Uint8Array,
  at: number,
  end: number,
  expectedOffset: number,
  row: Span & RowLocation,
  position: number,
  seed: number | undefined,
): number | undefined {
  const reachesRowEnd = position + end - at >= row.length;
  const size = plausibleBatchSize(bytes.subarray(0, end), at, expectedOffset);
  if (size === undefined) {
    if (!reachesRowEnd && end - at < RECORD_BATCH_OVERHEAD) return undefined;
    throw corruptRowError(row, position, 'invalid batch header');
  }
  const baseOffset = batchBaseOffset(bytes, at);
  // Level 2 marks a compacted row, which may have gaps between its batches.
  const isExpectedOffset = row.level === 2 ? baseOffset >= expectedOffset : baseOffset === expectedOffset;
  if (!isExpectedOffset || batchLastOffset(bytes, at) >= row.nextOffset)
    throw corruptRowError(row, position, 'unexpected batch offsets');
  if (at + size > end) {
    if (position + size <= row.length) return undefined;
    throw corruptRowError(row, position, 'the batch extends past the end of the row');
  }
  if (seed !== undefined) toggleMask(bytes, at, seed);
  if (!hasValidCrc(bytes, at)) throw corruptRowError(row, position, 'batch checksum mismatch');
  return size;
}

/** A read failed verification. Either the stored data is corrupt, or it was corrupted in transit. */
class CorruptRowError extends LogError {}

function logBadRead(logger: StorageLogger | undefined, partition: number, attempt: number, err: Error): void {
  logger?.warn(
    { event: 'storage.bad_read', partition, attempt, err },
    'read failed verification, will retry',
  );
}

function corruptRowError(row: Span & RowLocation, position: number, reason: string): LogError {
  const location = row.object === undefined ? 'the inline row' : `object ${objectKey(row.object)}`;
  const at = row.position + position;
  return new CorruptRowError(
    'CORRUPT',
    `Offsets ${row.baseOffset} to ${row.nextOffset - 1} are corrupt at byte ${at} of ${location}: ${reason}.`,
  );
}

function readError(logId: number, offset: number, error: unknown): unknown {
  if (!(error instanceof ObjectStoreError || error instanceof DatabaseError)) return error;
  return new LogError('IO', `Cannot read log ${logId} at offset ${offset}: ${error.message}`, {
    cause: error,
  });
}

/**
 * Rebuilds a partition's state when the partition is opened. Restores the latest producer snapshot, and
 * replays the batches after that snapshot. Returns the number of bytes read.
 *
 * @throws LogError `CORRUPT` or `IO`
 */
export async function replay(
  stored: StoredBatches,
  log: { readonly epochs: LeaderEpochCache },
  opened: OpenedPartition,
  observer: LogObserver,
): Promise<number> {
  const { logId, startOffset, nextOffset, snapshot } = opened;
  let offset = startOffset;
  if (snapshot !== undefined && observer.restore(snapshot.content, snapshot.offset)) {
    offset = Math.max(offset, snapshot.offset);
  } else {
    observer.restore(undefined, startOffset);
    log.epochs.truncateFromEnd(startOffset);
  }
  let bytes = 0;
  let previous: StoredChunk | undefined;
  while (offset < nextOffset) {
    const chunk = await stored.read(logId, offset, previous);
    if (chunk === undefined)
      throw new LogError(
        'CORRUPT',
        `Log ${logId} has no data from offset ${offset} on, but its end offset is ${nextOffset}.`,
      );
    for (const at of chunk.starts) {
      // A follower can see batches committed after it opened the log. It replays those when it catches up.
      if (batchBaseOffset(chunk.bytes, at) >= nextOffset) break;
      log.epochs.assign(batchLeaderEpoch(chunk.bytes, at), batchBaseOffset(chunk.bytes, at));
      observer.replay(chunk.bytes, at);
    }
    bytes += chunk.byteLength;
    offset = chunk.toOffset;
    previous = chunk;
  }
  return bytes;
}

// Resolves a ListOffsets timestamp, or one of its special values, to an offset.
//
// The log finds the batch through its indexes, and this module scans that batch for the record. A few KB of
// compressed data can hold millions of records, so a large batch is decompressed off the event loop and
// scanned in time slices.
import type { CooperativeScheduler } from '@moldau/primitives';
import { CompressionError } from '@moldau/protocol/compression';
import { ErrorCode } from '@moldau/protocol';
import {
  batchBaseOffset,
  batchCodecId,
  batchIsControl,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchNextOffset,
  batchRecordCount,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
  RecordError,
} from '@moldau/protocol/records';
import type { Decompressor } from '../resources/decompressor.ts';
import type { FoundBatch } from '../storage/partition-log.ts';
import type { Partition } from './partition.ts';

/** The high watermark, or the last stable offset for read_committed. */
export const LATEST_TIMESTAMP = -1;
/** The log start offset. */
export const EARLIEST_TIMESTAMP = -2;
/** The record with the largest timestamp (KIP-734). */
export const MAX_TIMESTAMP = -3;
/** The first local offset (KIP-405). Moldau treats all offsets as local. */
export const EARLIEST_LOCAL_TIMESTAMP = -4;
/** The last offset in tiered storage (KIP-1005). Moldau has no tiered storage, so the result is always -1. */
export const LATEST_TIERED_TIMESTAMP = -5;
/**
 * The first offset pending upload to tiered storage (KIP-1023). Moldau has no tiered storage, so the result
 * is always -1.
 */
export const EARLIEST_PENDING_UPLOAD_TIMESTAMP = -6;

/** Timestamps from this value downwards encode an offset. Kafka's special values are far above it. */
const NEXT_RECORD_TIMESTAMP = -1000;
/** The maximum number of markers and empty batches that one search for the next record skips. */
const MAX_SKIPPED_BATCHES = 16;

/**
 * Returns the special timestamp that finds the first record at or after `offset`. This is Moldau's extension
 * for measuring consumer lag, and only brokers may use it.
 */
export const nextRecordTimestamp = (offset: number): number => NEXT_RECORD_TIMESTAMP - offset;

export const isNextRecordTimestamp = (timestamp: number): boolean => timestamp <= NEXT_RECORD_TIMESTAMP;

export interface FoundOffset {
  readonly error: ErrorCode;
  /** The offset that was found, or -1 if there is none. */
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

/**
 * The dependencies of a search. `owner` (usually a connection) identifies the requester, so that work is
 * scheduled fairly.
 */
export interface SearchContext {
  readonly scheduler: CooperativeScheduler;
  readonly decompression: Decompressor;
  readonly owner: object;
}

/** The number of records scanned between chances to yield to the event loop. */
const RECORDS_PER_YIELD = 2048;

const NOT_FOUND: FoundOffset = { error: ErrorCode.NONE, offset: -1, timestamp: -1, leaderEpoch: -1 };

/**
 * Finds the offset for `timestamp`, which is in milliseconds since the Unix epoch or one of the special
 * values.
 */
export async function findOffset(
  partition: Partition,
  timestamp: number,
  readCommitted: boolean,
  leaderEpoch: number,
  context: SearchContext,
): Promise<FoundOffset> {
  const log = partition.log;
  const end = readCommitted ? partition.lastStableOffset : partition.highWatermark;
  switch (timestamp) {
    case LATEST_TIMESTAMP:
      return { ...NOT_FOUND, offset: end, leaderEpoch: log.latestEpoch ?? leaderEpoch };
    case EARLIEST_TIMESTAMP:
    case EARLIEST_LOCAL_TIMESTAMP:
      return { ...NOT_FOUND, offset: partition.logStartOffset, leaderEpoch: log.latestEpoch ?? leaderEpoch };
    case MAX_TIMESTAMP:
      return ifBefore(end, await findLargest(partition, context));
    case LATEST_TIERED_TIMESTAMP:
    case EARLIEST_PENDING_UPLOAD_TIMESTAMP:
      return NOT_FOUND;
    default:
      if (isNextRecordTimestamp(timestamp))
        return findNextRecord(partition, NEXT_RECORD_TIMESTAMP - timestamp);
      if (timestamp < 0) return { ...NOT_FOUND, error: ErrorCode.UNSUPPORTED_VERSION };
      return ifBefore(end, await findFirst(partition, timestamp, context));
  }
}

const ifBefore = (end: number, found: FoundOffset): FoundOffset => (found.offset < end ? found : NOT_FOUND);

/**
 * Finds the first record whose timestamp is `timestamp` or later. A batch's max timestamp can belong to a
 * record that DeleteRecords or compaction has removed, so a candidate batch may have no match.
 */
async function findFirst(
  partition: Partition,
  timestamp: number,
  context: SearchContext,
): Promise<FoundOffset> {
  for (let from = 0; ;) {
    const batch = await partition.log.findByTimestamp(timestamp, from);
    if (batch === undefined) return NOT_FOUND;
    const found = await searchBatch(batch.bytes, timestamp, partition.logStartOffset, context);
    if (found.timestamp >= timestamp) return found;
    from = batchNextOffset(batch.bytes, 0);
    await context.scheduler.yieldIfNeeded(context.owner);
  }
}

/**
 * Finds the first offset at or after `from` that is in a data batch, with that batch's max timestamp. If
 * there is none, returns the offset at which the search ended, with timestamp -1. Reads only batch headers.
 */
async function findNextRecord(partition: Partition, from: number): Promise<FoundOffset> {
  const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: partition.highWatermark };
  let offset = Math.max(from, partition.logStartOffset);
  for (let skipped = 0; skipped < MAX_SKIPPED_BATCHES && offset < limits.upToOffset; skipped++) {
    const { buffers, memory = [] } = await partition.read(Math.max(offset, partition.logStartOffset), limits);
    try {
      const [batch] = buffers;
      if (batch === undefined) return { ...NOT_FOUND, offset: limits.upToOffset };
      if (!batchIsControl(batch, 0) && batchRecordCount(batch, 0) > 0) {
        const timestamp = Math.max(0, batchMaxTimestamp(batch, 0));
        return { ...NOT_FOUND, offset: Math.max(offset, batchBaseOffset(batch, 0)), timestamp };
      }
      offset = batchNextOffset(batch, 0);
    } finally {
      for (const buffer of memory) buffer.release();
    }
  }
  return { ...NOT_FOUND, offset };
}

/** Finds the first record with the largest timestamp, ignoring records before the log start offset. */
async function findLargest(partition: Partition, context: SearchContext): Promise<FoundOffset> {
  const start = partition.logStartOffset;
  const search = async (batch: FoundBatch | undefined): Promise<FoundOffset> =>
    batch === undefined
      ? NOT_FOUND
      : searchBatch(batch.bytes, batchMaxTimestamp(batch.bytes, 0), start, context);
  const first = await partition.log.findMaxTimestamp();
  const found = await search(first);
  if (first === undefined || first.baseOffset >= start) return found;
  // The log start offset is inside this batch, so the batch's max timestamp may belong to a deleted record.
  const later = await search(await partition.log.findMaxTimestamp(batchNextOffset(first.bytes, 0)));
  return later.timestamp > found.timestamp ? later : found;
}

/**
 * Finds the batch's first record whose timestamp is `timestamp` or later. If there is none, returns the
 * record with the batch's largest timestamp (the first such record, if several have it). Records before
 * offset `start` are ignored.
 */
async function searchBatch(
  batch: Uint8Array,
  timestamp: number,
  start: number,
  { scheduler, decompression, owner }: SearchContext,
): Promise<FoundOffset> {
  // An empty batch can declare a codec but have no payload to decompress.
  if (batchRecordCount(batch, 0) === 0) return NOT_FOUND;
  const bytes = batch.subarray(RECORD_BATCH_OVERHEAD, batchSizeInBytes(batch, 0));
  const compressed = { codec: batchCodecId(batch, 0), bytes };
  const found = { error: ErrorCode.NONE, leaderEpoch: batchLeaderEpoch(batch, 0), offset: -1, timestamp: -1 };
  try {
    await decompression.withDecompressed(compressed, owner, async (records) => {
      const cursor = new RecordCursor(batch, 0, records, 0, records.length);
      for (let count = 1; found.timestamp < timestamp && cursor.nextTimestamp(); count++) {
        if (cursor.offset >= start && cursor.timestamp > found.timestamp) {
          found.offset = cursor.offset;
          found.timestamp = cursor.timestamp;
        }
        if (count % RECORDS_PER_YIELD === 0) await scheduler.yieldIfNeeded(owner);
      }
    });
  } catch (error) {
    if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
    // The records are unreadable, which is possible because imported batches are stored without
    // validating their records. Fall back to the batch header.
    found.offset = Math.max(start, batchBaseOffset(batch, 0));
    found.timestamp = batchMaxTimestamp(batch, 0);
  }
  return found.offset < 0 ? NOT_FOUND : found;
}

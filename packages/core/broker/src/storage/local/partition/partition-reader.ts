// Reads one partition, by offset or by timestamp. Batches in the tail (the newest batches, held in memory)
// and in the read cache are returned synchronously. Other batches are read from segments in chunks (runs of
// consecutive batches). A read by offset that finds corruption takes the partition offline.
//
// In a lookup by timestamp, the time index gives a starting position, and then batch headers are compared.
// The caller decodes the batch to find the record.
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records';
import { recordsMaxTimestamp } from '../../batches.ts';
import { EMPTY_SLICE, sliceChunk } from '../../chunk.ts';
import {
  type AppendedBatch,
  type FoundBatch,
  LogError,
  type LogSlice,
  type ReadLimits,
} from '../../partition-log.ts';
import { readTail } from '../../tail.ts';
import type { SegmentChunk } from '../segment/read-cache.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import type { Segment } from '../segment/segment.ts';
import { isCorruption } from './corruption.ts';
import type { LogState } from './log-state.ts';

/**
 * Reads durable batches, starting with the batch that contains `offset`.
 * @throws LogError `OFFLINE` or `IO`, either synchronously or as a rejection
 */
export function readLog(log: LogState, offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
  if (log.offlineError !== undefined) throw log.offlineError;
  const upTo = Math.min(limits.upToOffset, log.durableEndOffset);
  if (offset >= upTo) return EMPTY_SLICE;
  const bounded = upTo === limits.upToOffset ? limits : { ...limits, upToOffset: upTo };
  const index = log.tail.find(offset);
  if (index !== undefined) return readTail(log.tail, index, bounded);
  const segment = log.segments.find(offset);
  const chunk = segment === undefined ? undefined : log.context.cache.find(segment, offset);
  if (chunk === undefined) return readOrTakeOffline(log, offset, bounded);
  return sliceAndReadAhead(log, chunk, offset, bounded);
}

function sliceAndReadAhead(log: LogState, chunk: SegmentChunk, offset: number, limits: ReadLimits): LogSlice {
  const { slice, complete } = sliceChunk(chunk, offset, limits);
  if (!complete) return slice;
  const readAhead = (): void => {
    if (!log.closed && !chunk.segment.deleted && !chunk.segment.replaced) log.context.cache.readAhead(chunk);
  };
  if (limits.defersReadAhead === true)
    return { ...slice, memory: [...(slice.memory ?? []), { retain: () => {}, release: readAhead }] };
  readAhead();
  return slice;
}

async function readOrTakeOffline(log: LogState, offset: number, limits: ReadLimits): Promise<LogSlice> {
  try {
    return await readSegments(log, offset, limits);
  } catch (error) {
    if (!isCorruption(error)) throw readError(log, error);
  }
  // Retry the read under the I/O mutex, to rule out a race with a file rename. A false alarm would be costly,
  // because an offline partition stays offline until an operator repairs it.
  return log.io.run(async () => {
    if (log.offlineError !== undefined) throw log.offlineError;
    try {
      return await readSegments(log, offset, limits);
    } catch (error) {
      if (!isCorruption(error) || log.closed) throw readError(log, error);
      const offlineError = log.takeOffline(error);
      // Record the offline state in a checkpoint, because startup does not read old segments and would miss
      // the corruption. A checkpoint error can be ignored here, because the log store handles it.
      log.markDirty();
      log.context.awaitCheckpoint(log.member).catch(() => {});
      throw offlineError;
    }
  });
}

export function readError({ directory }: LogState, cause: unknown): LogError {
  if (cause instanceof LogError) return cause;
  return new LogError('IO', `Cannot read ${directory}: ${(cause as Error).message}`, { cause });
}

async function readSegments(log: LogState, offset: number, limits: ReadLimits): Promise<LogSlice> {
  await log.segments.load();
  for (;;) {
    const slice = await readKnownSegments(log, offset, limits);
    // An offline log is closed too, but an empty result would mean that it has no such batch.
    if (slice === EMPTY_SLICE && log.offlineError !== undefined) throw log.offlineError;
    if (slice !== undefined) return slice;
  }
}

/**
 * Reads from the segments that are already loaded. Returns undefined if the read must be retried, because
 * compaction replaced a segment or batches were evicted from the tail.
 */
async function readKnownSegments(
  log: LogState,
  offset: number,
  limits: ReadLimits,
): Promise<LogSlice | undefined> {
  const { evicted } = log.tail;
  const [oldest] = log.segments.known;
  if (oldest !== undefined && oldest.baseOffset > offset && oldest.written.size > 0 && !oldest.compacted)
    throwOnGap(log, offset, oldest);
  for (
    let segment = log.segments.find(offset);
    segment !== undefined;
    segment = log.segments.after(segment)
  ) {
    try {
      const cached = log.context.cache.find(segment, offset);
      const chunk = cached ?? (await log.context.cache.load(segment, offset));
      if (chunk !== undefined) {
        const slice = sliceAndReadAhead(log, chunk, offset, limits);
        if (cached === undefined) chunk.memory?.release();
        return slice;
      }
      // The replacement can include the next segment, which `after` would then skip.
      if (segment.replaced) return undefined;
      const next = log.segments.after(segment);
      if (next !== undefined && next.written.size > 0 && !segment.compacted && !segment.deleted)
        throwOnGap(log, offset, next);
    } catch (error) {
      if (segment.replaced && !log.closed) return undefined;
      // The error is expected if retention deleted the segment or the log was closed during the read.
      if (segment.deleted || offset < log.startOffset || log.closed) return EMPTY_SLICE;
      throw error;
    }
  }
  // No segment has a batch at or after `offset`, so continue in the tail. This happens if compaction left a
  // gap at the end of a segment and the next batch is not flushed yet.
  if (log.closed) return EMPTY_SLICE;
  if (log.tail.evicted !== evicted) return undefined;
  return evicted === log.tail.end ? EMPTY_SLICE : readTail(log.tail, evicted, limits);
}

/**
 * Throws `CORRUPT` for a gap in an uncompacted log, which means that a segment file is missing. Reading past
 * the gap would silently skip records.
 */
function throwOnGap(log: LogState, offset: number, next: Segment): void {
  if (offset < log.startOffset || log.closed) return;
  throw new LogError(
    'CORRUPT',
    `${log.directory} has no segment for the offsets from ${offset} to ${next.baseOffset - 1}: a file is missing.`,
  );
}

/**
 * Returns the first batch that has a record whose timestamp is at least `timestamp`. Ignores batches that end
 * before the log start offset or `fromOffset`.
 */
export async function findByTimestamp(
  log: LogState,
  timestamp: number,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  const start = (): number => Math.max(log.startOffset, fromOffset);
  // Capture the unflushed batches first, because they may be flushed while the segments are searched.
  const tail = unflushedBatches(log);
  for (const segment of await log.segments.load()) {
    if (segment.deleted || segment.written.size === 0) continue;
    try {
      if ((await segment.largestTimestamp()).timestamp < timestamp) continue;
      const found = await findInSegment(segment, timestamp, start());
      if (found !== undefined) return found;
    } catch (error) {
      // Compaction replaced the segment, so start over.
      if (segment.replaced) return findByTimestamp(log, timestamp, fromOffset);
      if (!segment.deleted) throw error;
    }
  }
  const batch = tail.find((batch) => batch.maxTimestamp >= timestamp && batch.lastOffset >= start());
  return batch === undefined ? undefined : { bytes: batch.bytes, baseOffset: batch.baseOffset };
}

/**
 * Returns the first batch with the largest timestamp. Ignores batches that end before the log start offset or
 * `fromOffset`.
 */
export async function findMaxTimestamp(log: LogState, fromOffset: number): Promise<FoundBatch | undefined> {
  const start = (): number => Math.max(log.startOffset, fromOffset);
  const tail = unflushedBatches(log);
  let best = { timestamp: -1, offset: -1 };
  for (const segment of await log.segments.load()) {
    const largest = await findLargestTimestamp(segment, start());
    if (largest === undefined) return findMaxTimestamp(log, fromOffset);
    if (largest.timestamp > best.timestamp) best = largest;
  }
  for (const batch of tail) {
    if (batch.maxTimestamp > best.timestamp && batch.lastOffset >= start())
      best = { timestamp: batch.maxTimestamp, offset: batch.lastOffset };
  }
  if (best.offset < 0) return undefined;
  const { buffers } = await readLog(log, best.offset, {
    maxBytes: 1,
    atLeastOneBatch: true,
    upToOffset: log.durableEndOffset,
  });
  const bytes = buffers[0];
  return bytes === undefined ? undefined : { bytes, baseOffset: batchBaseOffset(bytes, 0) };
}

/**
 * Returns the segment's largest timestamp at or after `startOffset`, or undefined if the segment is no longer
 * part of the log.
 */
async function findLargestTimestamp(
  segment: Segment,
  startOffset: number,
): Promise<{ readonly timestamp: number; readonly offset: number } | undefined> {
  try {
    const overall = await segment.largestTimestamp();
    if (overall.offset >= startOffset || overall.timestamp < 0) return overall;
    let largest = { timestamp: -1, offset: -1 };
    await scanSegment(segment, {
      from: await segment.indexes.locate(startOffset),
      verify: false,
      onBatch: (bytes, at) => {
        const batch = { timestamp: recordsMaxTimestamp(bytes, at), offset: batchLastOffset(bytes, at) };
        if (batch.offset >= startOffset && batch.timestamp > largest.timestamp) largest = batch;
        return true;
      },
    });
    return largest;
  } catch (error) {
    if (segment.deleted || segment.replaced) return undefined;
    throw error;
  }
}

function unflushedBatches(log: LogState): AppendedBatch[] {
  const batches: AppendedBatch[] = [];
  for (let i = log.tail.written; i < log.tail.durable; i++) {
    const batch = log.tail.at(i);
    // This reference to the batch's buffer is never released, because the caller of the timestamp lookup
    // decodes the batch at an unknown later time.
    batch.memory?.retain();
    batches.push(batch);
  }
  return batches;
}

async function findInSegment(
  segment: Segment,
  timestamp: number,
  startOffset: number,
): Promise<FoundBatch | undefined> {
  let found: { position: number; size: number } | undefined;
  await scanSegment(segment, {
    from: await segment.indexes.locateTime(timestamp),
    verify: false,
    onBatch: (bytes, at, position, size) => {
      if (recordsMaxTimestamp(bytes, at) < timestamp || batchLastOffset(bytes, at) < startOffset) return true;
      found = { position, size };
      return false;
    },
  });
  if (found === undefined) return undefined;
  const bytes = new Uint8Array(found.size);
  await segment.log.read(bytes, found.position);
  return { bytes, baseOffset: batchBaseOffset(bytes, 0) };
}

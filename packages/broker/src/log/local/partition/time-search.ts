// Timestamp lookups. The time index gives a starting position, then batch headers are compared. The caller
// decodes the batch to find the record.
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

import type { AppendedBatch, FoundBatch } from '../../partition-log.ts';
import { recordsMaxTimestamp } from '../../batch-check.ts';
import type { LogState } from './log-state.ts';
import { readLog } from './partition-reader.ts';
import type { Segment } from '../segment/segment.ts';
import { scanSegment } from '../segment/segment-scan.ts';

/**
 * Returns the first batch at or after the log start and `fromOffset` that has a record with at least this
 * timestamp.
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
      throw error;
    }
  }
  const batch = tail.find((batch) => batch.maxTimestamp >= timestamp && batch.lastOffset >= start());
  return batch === undefined ? undefined : { bytes: batch.bytes, baseOffset: batch.baseOffset };
}

/** Returns the first batch with the largest timestamp, at or after the log start and `fromOffset`. */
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
 * Returns the segment's largest timestamp from `startOffset` on, or undefined if compaction has replaced the
 * segment.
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
    if (segment.replaced) return undefined;
    throw error;
  }
}

function unflushedBatches(log: LogState): AppendedBatch[] {
  const batches: AppendedBatch[] = [];
  for (let i = log.tail.written; i < log.tail.durable; i++) {
    const batch = log.tail.at(i);
    // Never released, because the caller decodes the batch at an unknown later time.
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

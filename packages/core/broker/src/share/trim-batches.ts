// Removes the records that a member has not acquired from the batches of its response. A worker with slow
// jobs acquires one record at a time, and would otherwise download the producer's whole batch for each.
//
// A trimmed batch looks like a compacted one: it keeps its offset range, and has fewer records. It is not
// compressed.
//
// Invariants:
// - Every acquired record stays, with its offset, timestamp and bytes.
// - A batch never grows, and a corrupt batch never gets a valid checksum.
import { CompressionError } from '@moldau/protocol/compression';
import {
  BATCH_ATTRIBUTES_AT,
  BATCH_CRC_AT,
  BATCH_RECORD_COUNT_AT,
  batchAttributes,
  batchBaseOffset,
  batchCodecId,
  batchComputedCrc,
  batchCrc,
  batchLastOffset,
  batchPositions,
  batchRecordCount,
  batchSizeInBytes,
  CODEC_MASK,
  LOG_OVERHEAD,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
  RecordError,
} from '@moldau/protocol/records';
import type { Decompressor } from '../resources/decompressor.ts';
import type { OffsetRange } from './delivery.ts';

/** A smaller batch costs less to send than to trim. */
const MIN_BATCH_BYTES = 4096;
/** Bounds the time for which trimming blocks the event loop. A larger batch is sent as it is. */
const MAX_DECOMPRESSED_BYTES = 8 * 1024 * 1024;
const BATCH_LENGTH_AT = 8;

/** @param acquired sorted by offset */
export async function trimBatches(
  buffers: readonly Uint8Array[],
  acquired: readonly OffsetRange[],
  decompression: Decompressor,
  owner: object,
): Promise<Uint8Array[]> {
  const views: Uint8Array[] = [];
  for (const buffer of buffers) {
    let from = 0;
    for (const at of batchPositions(buffer)) {
      const size = batchSizeInBytes(buffer, at);
      if (size < MIN_BATCH_BYTES || !isMostlyUnwanted(buffer, at, acquired)) continue;
      if (at > from) views.push(buffer.subarray(from, at));
      from = at + size;
      views.push(await trimBatch(buffer.subarray(at, from), acquired, decompression, owner));
    }
    if (from < buffer.length) views.push(buffer.subarray(from));
  }
  return views;
}

function isMostlyUnwanted(buffer: Uint8Array, at: number, acquired: readonly OffsetRange[]): boolean {
  const first = batchBaseOffset(buffer, at);
  const last = batchLastOffset(buffer, at);
  let wanted = 0;
  for (const { firstOffset, lastOffset } of acquired)
    wanted += Math.max(0, Math.min(last, lastOffset) - Math.max(first, firstOffset) + 1);
  return wanted * 2 <= batchRecordCount(buffer, at);
}

async function trimBatch(
  batch: Uint8Array,
  acquired: readonly OffsetRange[],
  decompression: Decompressor,
  owner: object,
): Promise<Uint8Array> {
  if (batchComputedCrc(batch, 0) !== batchCrc(batch, 0)) return batch;
  const body = {
    codec: batchCodecId(batch, 0),
    bytes: batch.subarray(RECORD_BATCH_OVERHEAD),
    maxSize: MAX_DECOMPRESSED_BYTES,
  };
  try {
    const trimmed = await decompression.withDecompressed(body, owner, (records) =>
      copyAcquired(batch, records, acquired),
    );
    return trimmed.length < batch.length ? trimmed : batch;
  } catch (error) {
    if (error instanceof CompressionError || error instanceof RecordError) return batch;
    throw error;
  }
}

function copyAcquired(batch: Uint8Array, records: Uint8Array, acquired: readonly OffsetRange[]): Uint8Array {
  const cursor = new RecordCursor(batch, 0, records, 0, records.length);
  const kept: Uint8Array[] = [];
  let hasRecord = cursor.nextTimestamp();
  for (const { firstOffset, lastOffset } of acquired)
    for (; hasRecord && cursor.offset <= lastOffset; hasRecord = cursor.nextTimestamp())
      if (cursor.offset >= firstOffset) kept.push(cursor.raw);
  const trimmed = Buffer.concat([batch.subarray(0, RECORD_BATCH_OVERHEAD), ...kept]);
  trimmed.writeInt32BE(trimmed.length - LOG_OVERHEAD, BATCH_LENGTH_AT);
  trimmed.writeInt16BE(batchAttributes(batch, 0) & ~CODEC_MASK, BATCH_ATTRIBUTES_AT);
  trimmed.writeInt32BE(kept.length, BATCH_RECORD_COUNT_AT);
  trimmed.writeUInt32BE(batchComputedCrc(trimmed, 0) >>> 0, BATCH_CRC_AT);
  return trimmed;
}

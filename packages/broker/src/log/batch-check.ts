// Helpers that validate and inspect stored record batches.
import {
  BATCH_MAGIC,
  LOG_OVERHEAD,
  RECORD_BATCH_OVERHEAD,
  batchBaseOffset,
  batchComputedCrc,
  batchCrc,
  batchLastOffset,
  batchMaxTimestamp,
  batchMagic,
  batchRecordCount,
  batchSizeInBytes,
} from '@moldau/protocol/records/batch-header.ts';

/**
 * Returns the size of the batch at `at`, or undefined if its header is invalid or its base offset is below
 * `minOffset`.
 */
export function plausibleBatchSize(bytes: Uint8Array, at: number, minOffset: number): number | undefined {
  if (at + RECORD_BATCH_OVERHEAD > bytes.length) {
    return undefined;
  }
  const size = batchSizeInBytes(bytes, at);
  const base = batchBaseOffset(bytes, at);
  if (
    size < RECORD_BATCH_OVERHEAD ||
    size > LOG_OVERHEAD + 0x7fffffff ||
    batchMagic(bytes, at) !== BATCH_MAGIC ||
    base < minOffset ||
    batchLastOffset(bytes, at) < base
  ) {
    return undefined;
  }
  return size;
}

/** Verifies the CRC of the batch at `at`. `bytes` must contain the entire batch. */
export function hasValidCrc(bytes: Uint8Array, at: number): boolean {
  return batchCrc(bytes, at) === batchComputedCrc(bytes, at);
}

/**
 * Returns the largest record timestamp in the batch at `at`. Returns -1 if compaction has emptied the batch,
 * even though the header keeps the old timestamp.
 */
export function recordsMaxTimestamp(bytes: Uint8Array, at: number): number {
  return batchRecordCount(bytes, at) === 0 ? -1 : batchMaxTimestamp(bytes, at);
}

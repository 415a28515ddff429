import {
  RECORD_BATCH_OVERHEAD,
  batchIsControl,
  batchRecordCount,
  batchSizeInBytes,
} from '@moldau/protocol/records/index.ts';

/** Counts records by batch header, excluding control batches. Stops at an invalid batch length. */
export function countRecords(bytes: Uint8Array): number {
  let count = 0;
  let size = 0;
  for (let at = 0; at + RECORD_BATCH_OVERHEAD <= bytes.length; at += size) {
    size = batchSizeInBytes(bytes, at);
    if (size < RECORD_BATCH_OVERHEAD) break;
    if (!batchIsControl(bytes, at)) count += batchRecordCount(bytes, at);
  }
  return count;
}

// Scans the batch headers in fetched bytes. A broker can truncate the last batch, which is then fetched
// again.

import {
  batchIsControl,
  batchLeaderEpoch,
  batchNextOffset,
  batchRecordCount,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';

/** The complete batches at the start of the bytes that were fetched for one partition. */
export interface CompleteBatches {
  /**
   * Byte position after the last complete batch. If a batch has an invalid length, this is the end of the
   * fetched bytes instead. The corrupt batch is then kept, and reading it reports the error.
   */
  readonly end: number;
  /** The offset after the last complete batch, or undefined if there is none. */
  readonly nextOffset: number | undefined;
  /** Leader epoch of the last complete batch, or -1 if there is none. */
  readonly leaderEpoch: number;
}

/** The largest size that a Fetch can request for a partition. */
const MAX_BATCH_BYTES = 2 ** 31 - 1;

export function scanCompleteBatches(bytes: Uint8Array): CompleteBatches {
  let at = 0;
  let nextOffset: number | undefined;
  let leaderEpoch = -1;
  while (bytes.length - at >= RECORD_BATCH_OVERHEAD) {
    const size = batchSizeInBytes(bytes, at);
    if (size < RECORD_BATCH_OVERHEAD || size > MAX_BATCH_BYTES)
      return { end: bytes.length, nextOffset, leaderEpoch };
    if (size > bytes.length - at) break;
    nextOffset = batchNextOffset(bytes, at);
    leaderEpoch = batchLeaderEpoch(bytes, at);
    at += size;
  }
  return { end: at, nextOffset, leaderEpoch };
}

/**
 * Sums the record counts in the batch headers, excluding control batches. Stops at an invalid batch length.
 */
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

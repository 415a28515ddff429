// Decompresses the records of a batch once, so that they can be iterated several times. Small batches are
// decompressed synchronously, which is faster than using the thread pool.
import { decompressAsync } from '@moldau/protocol/compression/compression.ts';
import {
  RECORD_BATCH_OVERHEAD,
  batchCodecId,
  batchRecordCount,
  batchSizeInBytes,
} from '@moldau/protocol/records/batch-header.ts';
import { RecordCursor } from '@moldau/protocol/records/record-reader.ts';
import { decompressSmall } from '../../fairness/decompression.ts';

/** The decompressed records, in `bytes` from `at` to `end`. */
export interface RecordBytes {
  readonly bytes: Uint8Array;
  readonly at: number;
  readonly end: number;
}

/** Larger record sets are compressed off the event loop. */
export const SYNC_COMPRESS_MAX_BYTES = 16 * 1024;

/**
 * Returns the decompressed records of the batch at `at`.
 * @throws CompressionError
 */
export async function loadRecords(bytes: Uint8Array, at: number): Promise<RecordBytes> {
  const start = at + RECORD_BATCH_OVERHEAD;
  const end = at + batchSizeInBytes(bytes, at);
  const codec = batchCodecId(bytes, at);
  // An empty batch may specify a codec but has nothing to decompress.
  if (codec === 0 || batchRecordCount(bytes, at) === 0) return { bytes, at: start, end };
  const stored = bytes.subarray(start, end);
  // The compressed size does not predict the decompressed size. Only one log is compacted at a time, so this
  // uses at most one thread.
  const records = decompressSmall(codec, stored) ?? (await decompressAsync(codec, stored));
  return { bytes: records, at: 0, end: records.length };
}

/** Returns a new cursor over the records. */
export function openCursor(bytes: Uint8Array, at: number, records: RecordBytes): RecordCursor {
  return new RecordCursor(bytes, at, records.bytes, records.at, records.end);
}

// Finds batch boundaries from the length fields alone. Used for produce and fetch payloads and for scanning
// segments. A fetch response, or a segment with a torn write, can end in a partial batch.
//
//   bytes:  [ batch ][ batch ][ batch ][ partial
//           ^at                        ^ the scan stops here

import { BATCH_MAGIC_AT, RECORD_BATCH_OVERHEAD, batchSizeInBytes } from './batch-header.ts';

/**
 * Yields the start position of each complete batch in `bytes[at, end)`, and stops at the first incomplete
 * one.
 *
 * The batches are not validated. Before reading the header of an unvalidated batch, check that its size is at
 * least RECORD_BATCH_OVERHEAD.
 */
export function* batchPositions(
  bytes: Uint8Array,
  at = 0,
  end: number = bytes.length,
): Generator<number, void, void> {
  let position = at;
  for (;;) {
    const next = batchEnd(bytes, position, end);
    if (next === -1) return;
    yield position;
    position = next;
  }
}

/** Returns the total size of the complete batches at the start of `bytes[at, end)`. */
export function completeBatchesSize(bytes: Uint8Array, at = 0, end: number = bytes.length): number {
  let position = at;
  for (;;) {
    const next = batchEnd(bytes, position, end);
    if (next === -1) return position - at;
    position = next;
  }
}

/**
 * Whether the range `[at, end)` is long enough for a v2 batch header, which the functions in
 * `batch-header.ts` require.
 */
export function hasCompleteHeader(at: number, end: number): boolean {
  return end - at >= RECORD_BATCH_OVERHEAD;
}

/**
 * Returns the end position of the batch at `at`, or -1 if the batch is incomplete or its length is invalid.
 * Use `checkBatch` to validate the content.
 */
export function batchEnd(bytes: Uint8Array, at: number, end: number = bytes.length): number {
  // Require only the bytes up to the magic byte. Message formats 0 and 1 share that prefix, but their header
  // is shorter than a v2 header.
  if (end - at <= BATCH_MAGIC_AT) return -1;
  const size = batchSizeInBytes(bytes, at);
  return size <= BATCH_MAGIC_AT || size > end - at ? -1 : at + size;
}

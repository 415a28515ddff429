// Helpers that iterate over fetched batches and select those that contain acquired records.
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchProducerId,
  batchSizeInBytes,
} from '@moldau/protocol/records/batch-header.ts';
import type { AbortedTransaction } from '../../log/aborted-transaction.ts';
import type { OffsetRange, ReadBatch } from '../../share/delivery.ts';

/** Yields the batches lazily, because a member usually needs only the first few. */
export function* iterateBatches(
  buffers: readonly Uint8Array[],
  aborted: readonly AbortedTransaction[],
): Generator<ReadBatch> {
  for (const buffer of buffers) {
    for (let at = 0; at < buffer.length; at += batchSizeInBytes(buffer, at)) {
      const firstOffset = batchBaseOffset(buffer, at);
      const deliverable = batchIsControl(buffer, at) || !isAborted(buffer, at, firstOffset, aborted);
      yield { firstOffset, lastOffset: batchLastOffset(buffer, at), deliverable };
    }
  }
}

function isAborted(
  buffer: Uint8Array,
  at: number,
  offset: number,
  aborted: readonly AbortedTransaction[],
): boolean {
  if (aborted.length === 0 || !batchIsTransactional(buffer, at)) return false;
  const producerId = batchProducerId(buffer, at);
  return aborted.some(
    (transaction) => transaction.producerId === producerId && transaction.firstOffset <= offset && offset <= transaction.lastOffset,
  );
}

/**
 * Returns the batches that overlap any of the ranges, merging adjacent ones into one view. Both inputs must
 * be in offset order.
 */
export function selectBatchBytes(buffers: readonly Uint8Array[], ranges: readonly OffsetRange[]): Uint8Array[] {
  const views: Uint8Array[] = [];
  let next = 0;
  for (const buffer of buffers) {
    let from = -1;
    let at = 0;
    while (at < buffer.length && next < ranges.length) {
      const first = batchBaseOffset(buffer, at);
      const last = batchLastOffset(buffer, at);
      while (next < ranges.length && (ranges[next] as OffsetRange).lastOffset < first) next++;
      const isWanted = next < ranges.length && (ranges[next] as OffsetRange).firstOffset <= last;
      if (isWanted && from < 0) from = at;
      if (!isWanted && from >= 0) {
        views.push(buffer.subarray(from, at));
        from = -1;
      }
      at += batchSizeInBytes(buffer, at);
    }
    if (from >= 0) views.push(buffer.subarray(from, at));
  }
  return views;
}

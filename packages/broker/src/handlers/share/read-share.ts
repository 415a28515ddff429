// What was read of the log, for a share group: which of its batches have something for members, and the bytes of those that a member has got.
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

/** The batches as they lie in the buffers; looked at one by one, since a member mostly wants few of them. */
export function* batchesOf(
  buffers: readonly Uint8Array[],
  aborted: readonly AbortedTransaction[],
): Generator<ReadBatch> {
  for (const buffer of buffers) {
    for (let at = 0; at < buffer.length; at += batchSizeInBytes(buffer, at)) {
      const firstOffset = batchBaseOffset(buffer, at);
      const delivered = batchIsControl(buffer, at) || !isAborted(buffer, at, firstOffset, aborted);
      yield { firstOffset, lastOffset: batchLastOffset(buffer, at), delivered };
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
    (one) => one.producerId === producerId && one.firstOffset <= offset && offset <= one.lastOffset,
  );
}

/** The batches that hold any of the records, as few pieces. Both are in order of offset. */
export function bytesOf(buffers: readonly Uint8Array[], ranges: readonly OffsetRange[]): Uint8Array[] {
  const pieces: Uint8Array[] = [];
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
        pieces.push(buffer.subarray(from, at));
        from = -1;
      }
      at += batchSizeInBytes(buffer, at);
    }
    if (from >= 0) pieces.push(buffer.subarray(from, at));
  }
  return pieces;
}

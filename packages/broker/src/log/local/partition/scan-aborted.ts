// Rebuilds a missing or corrupt transaction index from the log. A transaction may have started in any earlier
// segment, so the scan starts at the oldest segment. This is slow but rare.
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
} from '@moldau/protocol/records/batch-header.ts';
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import { readMarker } from '../../logged-marker.ts';
import type { Segment } from '../segment/segment.ts';
import type { SegmentList } from './segment-list.ts';
import { scanSegment } from '../segment/segment-scan.ts';

/**
 * Returns the aborted transactions whose markers are in `segment` and below `endOffset`.
 * @throws LogError `CORRUPT` if the log itself is corrupt
 */
export async function scanAborted(
  segments: SegmentList,
  segment: Segment,
  endOffset: number,
): Promise<AbortedTransaction[]> {
  const open = new Map<number, number>();
  const aborted: AbortedTransaction[] = [];
  const visit = (bytes: Uint8Array, at: number): boolean => {
    const offset = batchBaseOffset(bytes, at);
    if (offset >= endOffset) return false;
    const producerId = batchProducerId(bytes, at);
    if (!batchIsTransactional(bytes, at) || producerId < 0) return true;
    if (!batchIsControl(bytes, at)) {
      if (!open.has(producerId)) open.set(producerId, offset);
      return true;
    }
    const marker = readMarker(bytes, at);
    const firstOffset = open.get(producerId);
    if (marker === undefined || firstOffset === undefined) return true;
    open.delete(producerId);
    if (!marker.committed && offset >= segment.baseOffset) {
      // The map is in offset order, so its first value is the lowest.
      const lastStableOffset = open.values().next().value ?? offset + 1;
      aborted.push({ producerId, firstOffset, lastOffset: offset, lastStableOffset });
    }
    return true;
  };
  for (const current of await segments.load()) {
    if (current.baseOffset > segment.baseOffset) break;
    await scanSegment(current, {
      from: { position: 0, lastOffset: undefined, baseOffset: current.baseOffset },
      verify: true,
      onBatch: visit,
    });
  }
  return aborted;
}

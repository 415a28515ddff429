// Decides whether compaction appends a segment to the current output segment, which avoids many small files.
//
// A segment joins if it would fit even uncompacted, because its compacted size is known only after reading
// it. Kafka uses the uncompacted sizes of all segments, so it merges them one round later.
//
// Invariants: a merged segment respects the segment and index size limits, and its relative offsets fit in 31
// bits.
import type { LogConfig } from '../../partition-log.ts';
import { OFFSET_INDEX_ENTRY_BYTES } from '../segment/offset-index.ts';
import type { Segment } from '../segment/segment.ts';

const MAX_RELATIVE_OFFSET = 0x7fffffff;

/** A segment that no longer accepts appends. */
export interface SealedSegment {
  readonly segment: Segment;
  /** The base offset of the next segment. */
  readonly end: number;
}

type SegmentLimits = Pick<LogConfig, 'segmentBytes' | 'segmentIndexBytes' | 'indexIntervalBytes'>;

/**
 * @param bytes the current size of the output segment
 * @param baseOffset the base offset of the output segment
 */
export function mayJoin(bytes: number, baseOffset: number, next: SealedSegment, limits: SegmentLimits): boolean {
  const totalBytes = bytes + next.segment.written.size;
  return (
    totalBytes <= limits.segmentBytes &&
    indexBytes(totalBytes, limits) <= limits.segmentIndexBytes &&
    next.end - 1 - baseOffset <= MAX_RELATIVE_OFFSET
  );
}

/** An upper bound, because each entry covers more than `index.interval.bytes`. */
function indexBytes(size: number, limits: SegmentLimits): number {
  return Math.ceil(size / Math.max(1, limits.indexIntervalBytes)) * OFFSET_INDEX_ENTRY_BYTES;
}

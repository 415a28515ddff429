// Finds the offsets of a partition that were deleted from the topic before the archive had their records.
//
// Invariant: a gap counts for a period unless all of its records are known to be older than that period.

import type { Position } from './archive-table.ts';

export interface ArchiveGap {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
  /** No missing record has a later timestamp. */
  readonly maxTimeMs: number;
}

interface PartitionFacts extends Partial<Pick<Position, 'next' | 'gap'>> {
  /** The first offset that the topic still has. Undefined if the topic lacks the partition. */
  readonly logStart: number | undefined;
  /** The first offset that a sink without a commit must deliver. It counts until the first record. */
  readonly sinkStart: number | undefined;
}

/** The default of message.timestamp.after.max.ms. */
const MAX_TIMESTAMP_AHEAD_MS = 3_600_000;

/** Returns the gap that the sink has stored, and the one that it will store when it reads the next record. */
export function findArchiveGaps({ next = 0, gap, logStart = 0, sinkStart }: PartitionFacts): ArchiveGap[] {
  const gaps: ArchiveGap[] = [];
  if (gap !== undefined)
    gaps.push({ start: gap.start, end: gap.end, maxTimeMs: gap.foundAtMs + MAX_TIMESTAMP_AHEAD_MS });
  const needed = next > 0 ? next : (sinkStart ?? Infinity);
  if (needed < logStart) gaps.push({ start: needed, end: logStart, maxTimeMs: Infinity });
  return gaps;
}

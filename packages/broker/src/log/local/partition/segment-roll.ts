// Decides when to roll a segment. As in Kafka, the triggers are size, age, a full index and relative offset
// overflow. Unlike Kafka, a log with many segments does not roll small ones. Otherwise a client could create
// one file per batch through its timestamps or topic config.
import type { AppendedBatch, LogConfig } from '../../partition-log.ts';
import type { LogState } from './log-state.ts';
import { OFFSET_INDEX_ENTRY_BYTES } from '../segment/offset-index.ts';
import type { Segment } from '../segment/segment.ts';

const MAX_RELATIVE_OFFSET = 0x7fffffff;

/** Once a log has this many segments, SMALL_SEGMENT_BYTES applies. */
export const MANY_SEGMENTS = 1000;
/** The minimum segment size in a log with many segments. */
const SMALL_SEGMENT_BYTES = 64 * 1024;

/** Returns true if the `arriving` batches must start a new segment. */
export function shouldRoll(log: LogState, arriving: readonly AppendedBatch[]): boolean {
  const { config } = log;
  const segment = log.segments.active!;
  const { planned } = segment;
  if (planned.size === 0) return false;
  if (arriving.at(-1)!.lastOffset - segment.baseOffset > MAX_RELATIVE_OFFSET) return true;
  if (log.segments.known.length >= MANY_SEGMENTS && planned.size < SMALL_SEGMENT_BYTES) return false;
  let sizeInBytes = 0;
  let maxTimestamp = -1;
  for (const batch of arriving) {
    sizeInBytes += batch.bytes.length;
    maxTimestamp = Math.max(maxTimestamp, batch.maxTimestamp);
  }
  return (
    planned.size > config.segmentBytes - sizeInBytes ||
    segmentAgeMs(log, planned.firstTimestamp, maxTimestamp) > maxSegmentAgeMs(config) - jitter(segment, config) ||
    planned.indexEntries >= Math.floor(config.segmentIndexBytes / OFFSET_INDEX_ENTRY_BYTES)
  );
}

/** A compacted log also rolls after `max.compaction.lag.ms`, so that its records become cleanable in time. */
function maxSegmentAgeMs(config: LogConfig): number {
  return config.compacts && config.maxCompactionLagMs > 0
    ? Math.min(config.segmentMs, config.maxCompactionLagMs)
    : config.segmentMs;
}

/** If the first record has no timestamp, the age is the time since the log was opened. */
function segmentAgeMs(log: LogState, firstTimestamp: number, timestamp: number): number {
  return firstTimestamp >= 0 ? timestamp - firstTimestamp : log.context.clock.now() - log.openedMs;
}

/** Spreads out the rolls of segments that started together. Deterministic for each segment. */
function jitter(segment: Segment, config: LogConfig): number {
  const range = Math.min(config.segmentJitterMs, maxSegmentAgeMs(config));
  if (range <= 0) return 0;
  let hash = segment.baseOffset | 0;
  for (let i = 0; i < segment.log.path.length; i++)
    hash = (Math.imul(hash, 31) + segment.log.path.charCodeAt(i)) | 0;
  return (hash >>> 0) % range;
}

// Determines the cleanable range of a log and whether compaction is due, using Kafka's rules.
//
//   log start            first dirty                 first uncleanable              end
//       |------ clean -------|------- cleanable ----------|------ uncleanable ------|
//
// - A segment is uncleanable if it is active, extends past the last stable offset, or has a record younger
//   than `min.compaction.lag.ms`.
// - Compaction is due if cleanable / (clean + cleanable) bytes exceeds `min.cleanable.dirty.ratio`, or if a
//   cleanable record is older than `max.compaction.lag.ms`.
//
// All boundaries are segment boundaries. Durable batches that are not yet flushed are included, because
// compaction flushes them first.
import type { LogState } from '../partition/log-state.ts';
import type { Segment } from '../segment/segment.ts';

export interface CleanableRange {
  readonly log: LogState;
  readonly firstDirty: number;
  readonly endOffset: number;
  readonly cleanBytes: number;
  readonly cleanableBytes: number;
  /** From 0 to 1. An empty log has 0. */
  readonly ratio: number;
  readonly isDue: boolean;
}

/** @throws DiskError or LogError */
export async function findCleanableRange(log: LogState, nowMs: number): Promise<CleanableRange> {
  const firstDirty = Math.max(log.startOffset, log.compaction.cleanedTo);
  // Most logs have nothing to clean. Return without listing their segments.
  if ((log.segments.active?.baseOffset ?? 0) <= firstDirty)
    return {
      log,
      firstDirty,
      endOffset: firstDirty,
      cleanBytes: 0,
      cleanableBytes: 0,
      ratio: 0,
      isDue: false,
    };
  await log.segments.load();
  const sealed = sealedSegments(log);
  let cleanBytes = 0;
  let cleanableBytes = 0;
  let endOffset = firstDirty;
  let oldest = Infinity;
  for (const { segment, end } of sealed) {
    if (end <= firstDirty) {
      cleanBytes += segment.planned.size;
      continue;
    }
    if (end > log.stableEndOffset || (await isTooRecent(log, segment, nowMs))) break;
    cleanableBytes += segment.planned.size;
    endOffset = end;
    const planned = segment.planned.firstTimestamp;
    const first = planned >= 0 ? planned : await segment.firstTimestamp();
    if (first > 0) oldest = Math.min(oldest, first);
  }
  const totalBytes = cleanBytes + cleanableBytes;
  const ratio = totalBytes === 0 ? 0 : cleanableBytes / totalBytes;
  const tooOld = oldest < nowMs - Math.max(0, log.config.maxCompactionLagMs);
  const isDue = cleanableBytes > 0 && (tooOld || ratio > log.config.minCleanableDirtyRatio);
  return { log, firstDirty, endOffset, cleanBytes, cleanableBytes, ratio, isDue };
}

/** Returns all segments except the active one, each with the base offset of the next segment. */
export function sealedSegments(log: LogState): { readonly segment: Segment; readonly end: number }[] {
  const { known } = log.segments;
  return known.slice(0, -1).map((segment, i) => ({ segment, end: known[i + 1]!.baseOffset }));
}

async function isTooRecent(log: LogState, segment: Segment, nowMs: number): Promise<boolean> {
  const lag = log.config.minCompactionLagMs;
  if (lag <= 0) return false;
  const planned = segment.planned.maxTimestamp;
  const timestamp = planned >= 0 ? planned : (await segment.largestTimestamp()).timestamp;
  return (timestamp >= 0 ? timestamp : log.openedMs) > nowMs - lag;
}

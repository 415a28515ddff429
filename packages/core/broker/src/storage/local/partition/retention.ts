// Applies Kafka's retention rules and deletes segments.
//
// The steps are: choose the new start offset, make it durable, notify the observer, checkpoint, rename the
// files to `.deleted`, and remove them after `file.delete.delay.ms`. On a full disk, there is no delay.
//
// Invariants:
// - Only entire segments are deleted, oldest first.
// - A segment is deleted only if it is below a durable start offset.
// - A checkpoint that no longer refers to a file is durable before the file is touched.
import type { LogState } from './log-state.ts';
import type { Segment } from '../segment/segment.ts';

/** After this many segments, the other partitions get their turn. */
export const MAX_DROPPED_SEGMENTS = 16;

/**
 * Returns the start offset that retention allows, or 0 if nothing can be deleted. Rolls the active segment if
 * it can be deleted too.
 */
export async function findRetentionStart(log: LogState, nowMs: number): Promise<number> {
  await log.segments.load();
  return log.config.deletes ? Math.max(await startOffsetBySize(log), await startOffsetByTime(log, nowMs)) : 0;
}

/**
 * Returns the start offset that `retention.bytes` allows. The oldest segments are deletable as long as the
 * rest of the log still has at least `retention.bytes`.
 */
async function startOffsetBySize(log: LogState): Promise<number> {
  const { retentionBytes } = log.config;
  if (retentionBytes < 0) return 0;
  let excess = log.sizeInBytes - retentionBytes;
  return endOfDeletableSegments(log, async (segment) => {
    excess -= segment.planned.size;
    return excess >= 0;
  });
}

/**
 * Returns the start offset that `retention.ms` allows. A segment expires once its largest timestamp is older
 * than `retention.ms`. As in Kafka, a timestamp in the future prevents the deletion of its segment. For a
 * segment without timestamps, the age counts from its last write. A default retention waits for sinks.
 */
async function startOffsetByTime(log: LogState, nowMs: number): Promise<number> {
  const { retentionMs } = log.config;
  if (retentionMs < 0) return 0;
  const end = await endOfDeletableSegments(log, async (segment) => {
    const newestMs = (await segment.newestMs()) ?? log.openedMs;
    return nowMs - newestMs > retentionMs;
  });
  if (end <= log.startOffset || log.config.isDefaultRetention !== true) return end;
  return (await log.observer?.limitExpiry?.(end)) ?? end;
}

/**
 * Returns the end offset of the consecutive deletable segments at the start of the log, or 0 if there are
 * none. Rolls the active segment if it is deletable too. Stops at a segment that has left the log in the
 * meantime. The next retention check continues there.
 */
async function endOfDeletableSegments(
  log: LogState,
  isDeletable: (segment: Segment) => Promise<boolean>,
): Promise<number> {
  let start = 0;
  for (const segment of log.segments.known) {
    // The replacement can include later segments, so this segment's end offset is no longer known.
    if (segment.replaced) break;
    const size = segment.planned.size;
    const next = log.segments.after(segment);
    try {
      // A segment that compaction has emptied is always deletable. An empty active segment is not.
      if (size === 0 ? next === undefined : !(await isDeletable(segment))) break;
    } catch (error) {
      if (segment.replaced || segment.deleted) break;
      throw error;
    }
    const end = next?.baseOffset ?? log.endOffset;
    // Delete only data that is durable and that `isDeletable` has seen. The active segment may have grown
    // during the await.
    if (end > log.durableEndOffset || segment.planned.size !== size) break;
    if (next === undefined) log.sealActive();
    start = end;
  }
  return start;
}

/** Rolls the active segment if all of its records are deleted, so that its space can be freed. */
export function rollIfAllDeleted(log: LogState): void {
  if (log.startOffset === log.endOffset && (log.segments.active?.planned.size ?? 0) > 0) log.sealActive();
}

export async function hasSegmentBelowStart(log: LogState): Promise<boolean> {
  const segments = await log.segments.load();
  const second = segments[1];
  return second !== undefined && second.baseOffset <= log.startOffset;
}

/**
 * Removes up to `MAX_DROPPED_SEGMENTS` segments that lie entirely below the offset `start`, and returns how
 * many were removed. A checkpoint must already record that start offset. The caller must hold the I/O mutex
 * and must have flushed the log.
 */
export async function dropSegments(log: LogState, start: number): Promise<number> {
  const { context } = log;
  const dropped: Segment[] = [];
  for (
    let [segment, next] = log.segments.known;
    segment !== undefined && next !== undefined;
    [segment, next] = log.segments.known
  ) {
    if (next.baseOffset > start || dropped.length === MAX_DROPPED_SEGMENTS) break;
    log.segments.remove(segment);
    context.cache.invalidate(segment);
    await segment.retire();
    log.directoryChanged = true;
    log.resized(-segment.planned.size);
    dropped.push(segment);
  }
  scheduleDeletion(log, dropped);
  return dropped.length;
}

/** Deletes the files of removed segments after a delay that lets in-flight reads finish. */
export function scheduleDeletion({ context, config }: LogState, segments: readonly Segment[]): void {
  if (segments.length === 0) return;
  context.onRecordsDeleted();
  context.clock.setTimer(context.isDiskFull() ? 0 : config.fileDeleteDelayMs, () => {
    for (const segment of segments) {
      // The next directory scan deletes any leftovers.
      context
        .runDeletion('remove', () => segment.destroy())
        .catch((error: unknown) => {
          context.metrics.maintenanceFailures.retention += 1;
          context.logger?.warn(
            { event: 'storage.segment_delete_failed', file: segment.log.path, err: error },
            'failed to delete segment files',
          );
        });
    }
  });
}

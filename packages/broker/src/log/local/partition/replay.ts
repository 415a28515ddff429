// Rebuilds an observer's state when a log is opened: restores the newest usable snapshot and replays the
// batches after it.
import { LogError, type LogObserver } from '../../partition-log.ts';
import type { LogState } from './log-state.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import { batchLastOffset } from '@moldau/protocol/records/batch-header.ts';

/** @throws LogError `CORRUPT` or `IO` */
export async function replayInto(log: LogState, observer: LogObserver): Promise<void> {
  const from = await restore(log, observer);
  log.aborted.beginReplay(from);
  if (from >= log.endOffset) return;
  for (const segment of await log.segments.load()) {
    const next = log.segments.after(segment);
    if (next !== undefined && next.baseOffset <= from) continue;
    await scanSegment(segment, {
      from: await segment.indexes.locate(from),
      verify: true,
      onBatch: (bytes, at) => {
        if (batchLastOffset(bytes, at) >= from) observer.replay(bytes, at);
      },
    });
  }
}

/** Returns the offset from which batches have to be replayed. */
async function restore(log: LogState, observer: LogObserver): Promise<number> {
  const newest = log.snapshots.newest;
  if (newest !== undefined && !newest.stored) {
    if (observer.restore(undefined, newest.offset)) return newest.offset;
  }
  if (log.endOffset > 0) {
    for (const offset of await log.snapshots.list()) {
      if (offset > log.endOffset) continue;
      const content = await log.snapshots.read(offset);
      if (content !== undefined && observer.restore(content, offset)) return offset;
    }
  }
  if (!observer.restore(undefined, log.startOffset)) {
    throw new LogError('FAILED', `${log.directory}: cannot initialize an empty producer state`);
  }
  return log.startOffset;
}

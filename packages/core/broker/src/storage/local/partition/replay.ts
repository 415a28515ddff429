// Rebuilds the state of a log's observer when the log is opened: its producers and their transactions.
//
// Invariants: the observer gets a snapshot or an empty state, and then every later batch in order.
import { batchLastOffset } from '@moldau/protocol/records';
import { DiskError } from '@moldau/runtime';
import { LogError, type LogObserver } from '../../partition-log.ts';
import type { PartitionCheckpoint } from '../checkpoint-file.ts';
import { scanSegment } from '../segment/segment-scan.ts';
import type { LogState } from './log-state.ts';

/**
 * Rebuilds an observer's state when a log is opened. Restores the newest usable snapshot and replays the
 * batches after it. Can be repeated after a failure, because it resets the observer first.
 * @throws LogError `CORRUPT` or `IO`
 */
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

/** Returns true if the entry holds the whole state of the observer, so that no file has to be read. */
export function isSelfContained({ damage, deferred, endOffset, snapshot }: PartitionCheckpoint): boolean {
  if (damage !== undefined || deferred !== undefined) return false;
  if (snapshot === undefined) return endOffset === 0;
  return snapshot.offset === endOffset && (!snapshot.stored || snapshot.content !== undefined);
}

/** Restores the snapshot in the entry. Returns false if the observer rejects it. */
export function restoreFromCheckpoint({ snapshot }: PartitionCheckpoint, observer: LogObserver): boolean {
  const content = snapshot?.content === undefined ? undefined : Buffer.from(snapshot.content, 'base64');
  return observer.restore(content, snapshot?.offset ?? 0);
}

/** Restores the newest usable snapshot. Returns the offset from which batches have to be replayed. */
async function restore(log: LogState, observer: LogObserver): Promise<number> {
  const newest = log.snapshots.newest;
  if (newest !== undefined && !newest.stored) {
    if (observer.restore(undefined, newest.offset)) return newest.offset;
  }
  if (newest?.content !== undefined && newest.offset >= log.startOffset && newest.offset <= log.endOffset) {
    if (restoreFromCheckpoint(log.checkpoint, observer)) return newest.offset;
  }
  if (newest !== undefined && log.endOffset > 0) {
    for (const offset of await log.snapshots.list()) {
      // A killed process can have left a newer snapshot. Its successor can have truncated the transaction
      // indexes to the checkpoint's snapshot, and only a replay from there recreates those entries.
      if (offset > Math.min(newest.offset, log.endOffset)) continue;
      // A transaction would stay open if its marker was among the batches that cannot be replayed.
      if (await mayLackBatchesFrom(log, offset, newest.offset)) break;
      const content = await log.snapshots.read(offset);
      if (content === undefined || !observer.restore(content, offset)) continue;
      // An import has written the entry without a copy of the file.
      if (offset === newest.offset) log.snapshots.setNewest(offset, content);
      log.checkpoint = { ...log.checkpoint, snapshot: log.snapshots.newest };
      return offset;
    }
  }
  const from = await findOldestReplayableOffset(log);
  if (!observer.restore(undefined, from)) {
    throw new LogError('FAILED', `${log.directory}: cannot initialize an empty producer state`);
  }
  return from;
}

/**
 * Returns the lowest offset from which the segments reach the log start offset without a gap or an error.
 * Without a snapshot, only the deleted batches in these segments describe their producers.
 */
async function findOldestReplayableOffset(log: LogState): Promise<number> {
  let oldest = log.startOffset;
  // Compaction can have removed the marker of a transaction whose batches are deleted.
  if (oldest === 0 || log.compaction.mark !== undefined) return oldest;
  for (const segment of (await log.segments.load()).toReversed()) {
    if (segment.baseOffset >= oldest) continue;
    let endOffset = segment.baseOffset;
    try {
      await scanSegment(segment, {
        from: { position: 0, lastOffset: undefined, baseOffset: segment.baseOffset },
        verify: true,
        onBatch: (bytes, at) => void (endOffset = batchLastOffset(bytes, at) + 1),
      });
    } catch (error) {
      // Deleted batches must not take the partition offline. The replay reports an error in the others.
      if (error instanceof LogError || error instanceof DiskError) break;
      throw error;
    }
    if (endOffset < oldest) break;
    oldest = segment.baseOffset;
  }
  return oldest;
}

/**
 * Returns true if a segment with batches at or after `offset` may have been deleted. An earlier segment does
 * not prove the opposite, because a power failure can undo its deletion and keep that of a later one.
 */
async function mayLackBatchesFrom(log: LogState, offset: number, checkpointed: number): Promise<boolean> {
  if (offset >= log.startOffset) return false;
  // Only the snapshot that a checkpoint names keeps later segments from being deleted.
  if (offset < checkpointed) return true;
  return offset < ((await log.segments.load())[0]?.baseOffset ?? Infinity);
}

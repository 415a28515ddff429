// Syncs one partition so that a checkpoint can rely on it. Flushes the tail, truncates uncommitted bytes,
// stores the leader epochs, aborted transactions and producer snapshots, and fsyncs the files and the
// directory.
//
// Invariants:
// - The caller holds the log's I/O mutex.
// - Everything that `state.checkpoint` describes is durable.
// - Commits made during the sync stay dirty (`dirtyFrom`).
import { writeHint } from '@moldau/runtime/small-files.ts';

import { isDamage, unlessDamaged } from './damage.ts';
import type { LogState } from './log-state.ts';
import { EPOCHS_FILE } from './partition-files.ts';
import type { PartitionWriter } from './partition-writer.ts';
import { sideBySide } from '../../side-by-side.ts';
import { writtenCheckpoint } from './written-checkpoint.ts';

/**
 * Concurrent fsyncs cost little more than one. This is the size of the thread pool, less one thread for
 * commits.
 */
const SYNC_PARALLEL = 3;

/** @throws DiskError, which loses nothing and is safe to retry */
export async function settle(log: LogState, writer: PartitionWriter): Promise<void> {
  if (log.gone) return;
  log.dirtyAfter = 0;
  await unlessDamaged(log, () => settleSegments(log, writer));
  if (log.damage !== undefined) {
    if (writer.folderMade) await syncWhatIsLeft(log);
    const damage = (log.damage.cause as Error).message;
    log.checkpoint = { ...log.checkpoint, endOffset: log.writtenEndOffset, damage };
  }
  // Update this last, so that no checkpoint treats the partition as covered too early.
  log.dirtyFrom = log.dirtyAfter;
}

async function settleSegments(log: LogState, writer: PartitionWriter): Promise<void> {
  await writer.flush();
  for (const segment of log.segments.known) {
    if (!segment.trimLater) continue;
    segment.trimLater = false;
    await segment.trim();
  }
  const state = writtenCheckpoint(log);
  if (writer.folderMade) await sync(log);
  log.checkpoint = { ...state, aborted: log.aborted.mark, snapshot: log.snapshots.newest };
}

/**
 * Syncs the data flushed before the partition went offline. It is in no `.kept` file and is about to leave
 * the WAL.
 */
async function syncWhatIsLeft({ segments, folder, context }: LogState): Promise<void> {
  const unlessGone = (error: unknown): void => {
    if (!isDamage(error)) throw error;
  };
  for (const segment of segments.known) if (segment.dirty) await segment.sync().catch(unlessGone);
  await context.disk.syncDirectory(folder).catch(unlessGone);
}

/** Makes the written batches, epochs and snapshots durable. */
async function sync(log: LogState): Promise<void> {
  const { disk } = log.context;
  if (log.epochs.changed) {
    log.epochs.changed = false;
    await writeHint(disk, `${log.folder}/${EPOCHS_FILE}`, log.epochs.encode());
    log.folderChanged = true;
  }
  // Store aborted transactions before the snapshot, because replay rebuilds only the entries after the
  // snapshot.
  if (await log.aborted.store(log.writtenEndOffset)) await disk.syncDirectory(log.folder);
  if (await log.snapshots.store(log.writtenEndOffset)) {
    await log.snapshots.prune(log.writtenEndOffset);
    log.folderChanged = true;
  }
  const dirty = log.segments.known.filter((segment) => segment.dirty);
  await sideBySide(dirty, SYNC_PARALLEL, (segment) => segment.sync());
  if (log.folderChanged) {
    log.folderChanged = false;
    await disk.syncDirectory(log.folder);
    for (const segment of log.segments.known) if (segment.created) segment.entryDurable = true;
  }
}

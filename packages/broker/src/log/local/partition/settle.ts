// Syncs one partition so that a checkpoint can rely on it. Flushes the tail, truncates uncommitted bytes,
// stores the leader epochs, aborted transactions and producer snapshots, and fsyncs the files and the
// directory.
//
// Invariants:
// - The caller holds the log's I/O mutex.
// - Everything that `state.checkpoint` describes is durable.
// - Commits made during the sync stay dirty (`dirtyFrom`).
import { writeFileUnsynced } from '@moldau/runtime/small-files.ts';

import { isCorruption, runUnlessOffline } from './damage.ts';
import type { LogState } from './log-state.ts';
import { EPOCHS_FILE } from './partition-files.ts';
import type { PartitionWriter } from './partition-writer.ts';
import { forEachConcurrent } from '../../side-by-side.ts';
import { buildCheckpointEntry } from './written-checkpoint.ts';

/**
 * Concurrent fsyncs cost little more than one. This is the size of the thread pool, less one thread for
 * commits.
 */
const SYNC_CONCURRENCY = 3;

/** @throws DiskError, which loses nothing and is safe to retry */
export async function syncPartition(log: LogState, writer: PartitionWriter): Promise<void> {
  if (log.removed) return;
  log.dirtyAfter = 0;
  await runUnlessOffline(log, () => syncSegments(log, writer));
  if (log.offlineError !== undefined) {
    if (writer.directoryCreated) await syncOfflineSegments(log);
    const damage = (log.offlineError.cause as Error).message;
    log.checkpoint = { ...log.checkpoint, endOffset: log.writtenEndOffset, damage };
  }
  // Update this last, so that no checkpoint treats the partition as covered too early.
  log.dirtyFrom = log.dirtyAfter;
}

async function syncSegments(log: LogState, writer: PartitionWriter): Promise<void> {
  await writer.flush();
  for (const segment of log.segments.known) {
    if (!segment.trimLater) continue;
    segment.trimLater = false;
    await segment.trim();
  }
  const state = buildCheckpointEntry(log);
  if (writer.directoryCreated) await syncFiles(log);
  log.checkpoint = { ...state, aborted: log.aborted.mark, snapshot: log.snapshots.newest };
}

/**
 * Syncs the data flushed before the partition went offline. It is in no `.kept` file and is about to leave
 * the WAL.
 */
async function syncOfflineSegments({ segments, directory, context }: LogState): Promise<void> {
  const ignoreCorruption = (error: unknown): void => {
    if (!isCorruption(error)) throw error;
  };
  for (const segment of segments.known) if (segment.dirty) await segment.sync().catch(ignoreCorruption);
  await context.disk.syncDirectory(directory).catch(ignoreCorruption);
}

/** Makes the written batches, epochs and snapshots durable. */
async function syncFiles(log: LogState): Promise<void> {
  const { disk } = log.context;
  if (log.epochs.dirty) {
    log.epochs.dirty = false;
    await writeFileUnsynced(disk, `${log.directory}/${EPOCHS_FILE}`, log.epochs.encode());
    log.directoryChanged = true;
  }
  // Store aborted transactions before the snapshot, because replay rebuilds only the entries after the
  // snapshot.
  if (await log.aborted.store(log.writtenEndOffset)) await disk.syncDirectory(log.directory);
  if (await log.snapshots.store(log.writtenEndOffset)) {
    await log.snapshots.prune(log.writtenEndOffset);
    log.directoryChanged = true;
  }
  const dirty = log.segments.known.filter((segment) => segment.dirty);
  await forEachConcurrent(dirty, SYNC_CONCURRENCY, (segment) => segment.sync());
  if (log.directoryChanged) {
    log.directoryChanged = false;
    await disk.syncDirectory(log.directory);
    for (const segment of log.segments.known) if (segment.created) segment.entryDurable = true;
  }
}

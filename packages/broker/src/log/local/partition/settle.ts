// Brings one partition to where a checkpoint may count on it:
//
//   tail -> segments -> cut what lies behind -> epochs, aborted transactions, producers' snapshot -> sync files -> sync folder -> `state.checkpoint`
//
// Must stay true: to be called as a piece of file work; what `state.checkpoint` says is durable; what is committed meanwhile stays uncovered (`dirtyFrom`).
import { writeHint } from '@moldau/runtime/small-files.ts';

import { isDamage, unlessDamaged } from './damage.ts';
import type { LogState } from './log-state.ts';
import { EPOCHS_FILE } from './partition-files.ts';
import type { PartitionWriter } from './partition-writer.ts';
import { sideBySide } from '../../side-by-side.ts';
import { writtenCheckpoint } from './written-checkpoint.ts';

/** Segments synced at the same time, which costs little more than one: as many as the thread pool has threads, less one for the commits. */
const SYNC_PARALLEL = 3;

/** @throws DiskError: nothing is lost then, and it may be tried again */
export async function settle(log: LogState, writer: PartitionWriter): Promise<void> {
  if (log.gone) return;
  log.dirtyAfter = 0;
  await unlessDamaged(log, () => settleSegments(log, writer));
  if (log.damage !== undefined) {
    if (writer.folderMade) await syncWhatIsLeft(log);
    const damage = (log.damage.cause as Error).message;
    log.checkpoint = { ...log.checkpoint, endOffset: log.writtenEndOffset, damage };
  }
  // Only now: until here a checkpoint must not take this partition for covered.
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

/** What was written to its segments before it went out of service is in no `.kept` file, and will not be in the write-ahead log any more. */
async function syncWhatIsLeft({ segments, folder, context }: LogState): Promise<void> {
  const unlessGone = (error: unknown): void => {
    if (!isDamage(error)) throw error;
  };
  for (const segment of segments.known) if (segment.dirty) await segment.sync().catch(unlessGone);
  await context.disk.syncDirectory(folder).catch(unlessGone);
}

/** Makes durable what has been written, snapshots and epochs too. */
async function sync(log: LogState): Promise<void> {
  const { disk } = log.context;
  if (log.epochs.changed) {
    log.epochs.changed = false;
    await writeHint(disk, `${log.folder}/${EPOCHS_FILE}`, log.epochs.encode());
    log.folderChanged = true;
  }
  // Before the snapshot, from which the next replay begins: it finds only what lies behind.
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

// Startup recovery. Reads the checkpoint, then replays the later frames of the write-ahead log (WAL) into the
// segments. If many partitions are affected, their batches are instead "carried over": rewritten as one new
// frame. Partitions without WAL frames are not touched.
//
// If a partition's files cannot be read or written, its recovery is deferred. Its checkpoint entry then lists
// the WAL files that it needs, and each startup retries. So does PartitionRecovery while the store runs. The
// other partitions are not affected.
//
// Invariants:
// - The WAL is unchanged until a checkpoint covers the recovered data, so recovery can be repeated after a
//   crash.
// - Frames of a removed partition are never applied to a recreated partition with the same name.
import { CarriedOverBatches, writeCarryOverFrame } from './carry-over.ts';
import {
  type PartitionCheckpoint,
  readCheckpoint,
  retainedFileNames,
  writeCheckpoint,
} from './checkpoint-file.ts';
import { DEFAULT_LOCAL_LOG_CONFIG } from './config.ts';
import { isAccessError } from './partition/corruption.ts';
import { isRetriable } from './partition/log-state.ts';
import {
  parseRemovedDirectoryName,
  parseRetainedDirectoryName,
  withDeletedFlag,
} from './partition/partition-files.ts';
import { emptyCheckpoint, type RecoveryOptions, WalReplay } from './wal-replay.ts';
import { type WalFile, walFileNameOf } from './wal/wal-files.ts';
import { partitionIdKey } from '../partition-log.ts';

export interface RecoveredStore {
  readonly partitions: Map<string, PartitionCheckpoint>;
  /** WAL files that are free for reuse. */
  readonly files: WalFile[];
  /** WAL files that hold carried-over batches. */
  readonly sealed: WalFile[];
  /** WAL files that inaccessible partitions need. */
  readonly retained: WalFile[];
  /** Why each deferred recovery has failed, by partition key. */
  readonly failures: Map<string, Error>;
  readonly carried: CarriedOverBatches | undefined;
  readonly nextSequence: number;
  readonly nextEpoch: number;
  readonly nextFileNumber: number;
  /** The number of frames replayed. */
  readonly frames: number;
  /** True if a torn write was truncated. */
  readonly torn: boolean;
}

/**
 * Recovers the store from its checkpoint and WAL.
 * @param checkpointDisk the disk through which the new checkpoint is written
 * @throws DiskError
 * @throws LogError `CORRUPT`, in which case nothing was changed
 */
export async function recoverStore(
  options: RecoveryOptions,
  checkpointDisk = options.disk,
): Promise<RecoveredStore> {
  const { disk, directory } = options;
  const checkpoint = await readCheckpoint(disk, directory);
  const names = (await disk.exists(directory)) ? (await disk.list(directory)).map(({ name }) => name) : [];
  const removedDirectories = removedPartitions(directory, names);
  const removed = new Set([
    ...removedDirectories.keys(),
    ...(checkpoint?.removed ?? []).map((partition) => partition.key),
  ]);
  const recovery = new WalReplay(options, locateEntries(checkpoint?.partitions ?? [], names), removed);
  const from = { fromSequence: checkpoint?.walSequence ?? 1, fromEpoch: checkpoint?.walEpoch ?? 1 };
  const scanned = await recovery.replay({ ...from, durableSequence: checkpoint?.carryOverSequence });
  const carried = await recovery.finish(options.config.maxFlushedAtStartup);
  const live = scanned.files.filter(({ epoch }) => epoch >= from.fromEpoch);
  await recovery.deferInaccessible(from, live);
  const { partitions, frames } = recovery;
  const deferred = partitions
    .values()
    .filter((entry) => entry.deferred !== undefined)
    .toArray();
  let failures = await recoverDeferred(options, partitions);
  // A device error keeps a partition offline until the next startup, so a single one must not decide.
  if (!failures.values().every(isRetriable)) failures = await recoverDeferred(options, partitions);
  const recoveredDeferred = failures.size < deferred.length;
  const { nextSequence: walSequence, nextEpoch: walEpoch, nextFileNumber } = scanned;
  const sealed: WalFile[] = [];
  if (carried.size > 0) {
    const position = { sequence: walSequence, epoch: walEpoch, fileNumber: nextFileNumber };
    sealed.push(await writeCarryOverFrame(disk, directory, carried.values(), position));
  }
  if (frames > 0 || scanned.torn || removedDirectories.size > 0 || recoveredDeferred) {
    await writeCheckpoint(checkpointDisk, directory, {
      walSequence,
      walEpoch,
      carryOverSequence: sealed[0]?.lastSequence,
      partitions: [...partitions.values()],
      removed: [],
    });
  } else if (checkpoint !== undefined) {
    // A killed process may not have synced this checkpoint. A power failure would restore the previous one,
    // after its WAL files have been reused or deleted.
    await disk.syncDirectory(directory);
  }
  for (const path of removedDirectories.values()) {
    await disk.removeTree(path).catch((error: unknown) => {
      if (!isAccessError(error)) throw error;
    });
  }
  const needed = retainedFileNames(partitions.values());
  const retained = scanned.files.filter((file) => needed.has(walFileNameOf(file)));
  const free = scanned.files.filter((file) => !needed.has(walFileNameOf(file)));
  const addedFiles = sealed.length;
  return {
    ...scanned,
    files: await dropUndersizedFiles(options, free),
    nextSequence: walSequence + addedFiles,
    nextEpoch: walEpoch + addedFiles,
    nextFileNumber: nextFileNumber + addedFiles,
    partitions,
    frames,
    sealed,
    retained,
    failures,
    carried: addedFiles === 0 ? undefined : new CarriedOverBatches(walSequence, carried),
  };
}

/**
 * Recovers the store for a tool that edits the checkpoint. Carries nothing over, so a new checkpoint can
 * start at `nextSequence`. Leaves no file open.
 * @throws like `recoverStore`
 */
export async function recoverIntoSegments(
  options: Omit<RecoveryOptions, 'config'>,
): Promise<Pick<RecoveredStore, 'partitions' | 'nextSequence' | 'nextEpoch'>> {
  const config = { ...DEFAULT_LOCAL_LOG_CONFIG, maxFlushedAtStartup: Infinity };
  const recovered = await recoverStore({ ...options, config });
  for (const { file } of [...recovered.files, ...recovered.retained]) await file.close();
  return recovered;
}

/**
 * Retries the deferred recoveries, and updates the entries in `partitions`. Returns the error of each
 * partition that is still inaccessible, by partition key.
 */
export async function recoverDeferred(
  options: RecoveryOptions,
  partitions: Map<string, PartitionCheckpoint>,
): Promise<Map<string, Error>> {
  const deferred = [...partitions.values()].filter((entry) => entry.deferred !== undefined);
  const failures = new Map<string, Error>();
  for (const group of Map.groupBy(deferred, (entry) => JSON.stringify(entry.deferred!.ranges)).values()) {
    const entries = group.map((entry) => ({ ...entry, deferred: undefined }));
    const recovery = new WalReplay(options, entries, undefined);
    try {
      for (const range of group[0]!.deferred!.ranges) await recovery.replayRange(range);
      await recovery.finish(Infinity);
    } catch (error) {
      throw await recovery.abort(error as Error);
    }
    for (const [key, entry] of recovery.partitions) {
      const cause = await recovery.inaccessibleCause(key);
      if (cause === undefined) partitions.set(key, entry);
      else failures.set(key, cause);
    }
  }
  return failures;
}

/**
 * Deletes the WAL files that are smaller than `walFileBytes`, such as an earlier carry-over file, because
 * they would never be reused. Returns the remaining files.
 */
async function dropUndersizedFiles(
  { disk, config }: RecoveryOptions,
  files: readonly WalFile[],
): Promise<WalFile[]> {
  const undersized = files.filter(({ capacity }) => capacity < config.walFileBytes);
  for (const { file, path } of undersized) {
    await file.close();
    await disk.remove(path);
  }
  return files.filter(({ capacity }) => capacity >= config.walFileBytes);
}

/**
 * Finds partitions whose removal was not checkpointed before a crash. Maps each partition key to the
 * `-delete` directory that marks the removal.
 */
function removedPartitions(directory: string, names: readonly string[]): Map<string, string> {
  const removed = new Map<string, string>();
  for (const name of names) {
    const parsed = parseRemovedDirectoryName(name);
    if (parsed !== undefined) removed.set(partitionIdKey(parsed), `${directory}/${name}`);
  }
  return removed;
}

/** Makes the entries agree with the names of the directories. See retained-logs.ts. */
function locateEntries(
  entries: readonly PartitionCheckpoint[],
  names: readonly string[],
): PartitionCheckpoint[] {
  const ids = names.flatMap((name) => parseRetainedDirectoryName(name) ?? []);
  const retained = new Map(ids.map((id) => [partitionIdKey(id), id]));
  const located = entries.map((entry) => {
    const isDeleted = retained.size > 0 && retained.delete(partitionIdKey(entry.id));
    return isDeleted || entry.id.isDeleted ? { ...entry, id: withDeletedFlag(entry.id, isDeleted) } : entry;
  });
  return [...located, ...retained.values().map((id) => emptyCheckpoint(id))];
}

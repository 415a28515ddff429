// `moldau doctor --data` reads every batch in a stopped broker's data directory and reports the lost offsets.
// On request, it rebuilds the affected logs from their intact data.
//
// The command locks the directory, runs startup recovery and examines each partition. It then rebuilds the
// partitions that are selected for repair, and writes a checkpoint.
//
// Invariant: unless a partition is selected for repair, the only changes are those of a normal startup.
import type { Clock, Disk } from '@moldau/runtime';
import {
  DataDirectoryError,
  examinePartition,
  finishSwaps,
  type OffsetSpan,
  openDataDirectory,
  rebuildPartition,
  recoverIntoSegments,
} from '@moldau/broker/local-storage';
import { partitionDirectoryName, partitionName, writeCheckpoint } from '@moldau/broker/storage';

export interface RepairOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The data directory. */
  readonly data: string;
  /**
   * Decides whether to repair a partition, such as `orders-0`. Returning true accepts the loss of its
   * unreadable offsets.
   */
  readonly shouldRepair: (partition: string) => boolean;
  /** Gets sentences for the operator if the directory has to be migrated first. */
  readonly onNotice?: (notice: string) => void;
}

export interface CorruptPartition {
  /** The partition's name, as `topic-partition`. */
  readonly partition: string;
  readonly startOffset: number;
  readonly endOffset: number;
  readonly lost: readonly OffsetSpan[];
  readonly problems: readonly string[];
  /** True if the partition was repaired, so that the broker can serve it after the next startup. */
  readonly repaired: boolean;
}

export interface StoreReport {
  /** The names of all partitions that have data. */
  readonly partitions: readonly string[];
  readonly corrupt: readonly CorruptPartition[];
}

/** @throws DataDirectoryError, DiskError, or LogError `CORRUPT` if the WAL or the checkpoint is corrupt */
export async function repairStore({ data, ...options }: RepairOptions): Promise<StoreReport> {
  if (!(await options.disk.exists(`${data}/moldau.json`)))
    throw new DataDirectoryError('UNSUPPORTED_FORMAT', `${data} is not a Moldau data directory.`);
  const directory = await openDataDirectory(options.disk, data, false, options);
  try {
    return await repairLogs({ ...options, logs: directory.logs });
  } finally {
    await directory.release();
  }
}

/**
 * Like `repairStore`, but takes the `logs` subdirectory of a data directory that the caller has already
 * locked.
 */
export async function repairLogs({
  disk,
  clock,
  logs,
  shouldRepair,
}: Omit<RepairOptions, 'data'> & { readonly logs: string }): Promise<StoreReport> {
  const recovered = await recoverIntoSegments({ disk, clock, directory: logs });
  const { partitions, nextSequence: walSequence, nextEpoch: walEpoch } = recovered;
  const corrupt: CorruptPartition[] = [];
  for (const [key, checkpoint] of partitions) {
    const partition = partitionName(checkpoint.id);
    if (checkpoint.deferred !== undefined) {
      // A repair would lose the records that are only in the write-ahead log.
      const { startOffset, endOffset, deferred } = checkpoint;
      const problems = [`${deferred.reason}. Make the files accessible. No repair is needed`];
      corrupt.push({ partition, startOffset, endOffset, lost: [], problems, repaired: false });
      continue;
    }
    const directory = `${logs}/${partitionDirectoryName(checkpoint.id)}`;
    if (await disk.exists(directory)) await finishSwaps(disk, directory);
    const examined = await examinePartition(disk, logs, checkpoint);
    const { lost, problems, endOffset } = examined;
    if (lost.length === 0 && problems.length === 0) continue;
    const repaired = shouldRepair(partition);
    if (repaired) {
      partitions.set(key, await rebuildPartition(disk, logs, examined));
      const all = [...partitions.values()];
      await writeCheckpoint(disk, logs, { walSequence, walEpoch, partitions: all, removed: [] });
    }
    corrupt.push({ partition, startOffset: checkpoint.startOffset, endOffset, lost, problems, repaired });
  }
  const names = [...partitions.values()].map(({ id }) => partitionName(id));
  return { partitions: names, corrupt };
}

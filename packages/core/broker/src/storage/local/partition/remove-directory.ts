// Removes the directory of a deleted partition.
//
// Invariants: the removal is durable before any file of the partition is deleted.
import type { Disk } from '@moldau/runtime';
import type { PartitionId } from '../../partition-log.ts';
import { isAccessError } from './corruption.ts';
import { partitionDirectoryName, removedDirectoryName } from './partition-files.ts';

/**
 * Removes a partition directory. First renames it with the suffix `-delete`, which makes the removal durable,
 * then deletes its files. The empty directory remains as a marker that stops recovery from replaying the
 * partition's batches from the WAL. The caller must keep the marker until a checkpoint records the removal.
 * @throws DiskError
 */
export async function removePartitionDirectory(
  disk: Disk,
  storeDirectory: string,
  id: PartitionId,
): Promise<void> {
  const path = `${storeDirectory}/${partitionDirectoryName(id)}`;
  const removed = `${storeDirectory}/${removedDirectoryName(id)}`;
  if (await disk.exists(path)) {
    await disk.rename(path, removed);
  } else if (await disk.exists(storeDirectory)) {
    await disk.makeDirectory(removed);
  } else {
    return;
  }
  await disk.syncDirectory(storeDirectory);
  try {
    for (const entry of await disk.list(removed)) await disk.remove(`${removed}/${entry.name}`);
  } catch (error) {
    // Each startup retries deleting inaccessible files.
    if (!isAccessError(error)) throw error;
  }
}

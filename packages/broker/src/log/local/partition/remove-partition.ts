// Removes a partition directory. It is renamed to a `-delete` marker and emptied. The marker is deleted once
// a checkpoint records the removal.
//
// Invariants: the marker exists for as long as recovery could otherwise replay the partition's WAL frames.
import type { Disk } from '@moldau/runtime';

import type { PartitionId } from '../../partition-log.ts';
import { partitionDirectoryName, removedDirectoryName } from './partition-files.ts';

/**
 * Renames the directory, which makes the removal durable, and deletes its files.
 * @throws DiskError
 */
export async function removePartitionDirectory(disk: Disk, storeDirectory: string, id: PartitionId): Promise<void> {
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
  for (const entry of await disk.list(removed)) await disk.remove(`${removed}/${entry.name}`);
}

// Removes a partition directory. It is renamed to a `-delete` marker and emptied. The marker is deleted once
// a checkpoint records the removal.
//
// Invariants: the marker exists for as long as recovery could otherwise replay the partition's WAL frames.
import type { Disk } from '@moldau/runtime';

import type { PartitionId } from '../../partition-log.ts';
import { partitionFolderName, removedFolderName } from './partition-files.ts';

/**
 * Renames the directory, which makes the removal durable, and deletes its files.
 * @throws DiskError
 */
export async function takeFolderAway(disk: Disk, storeFolder: string, id: PartitionId): Promise<void> {
  const path = `${storeFolder}/${partitionFolderName(id)}`;
  const removed = `${storeFolder}/${removedFolderName(id)}`;
  if (await disk.exists(path)) {
    await disk.rename(path, removed);
  } else if (await disk.exists(storeFolder)) {
    await disk.makeDirectory(removed);
  } else {
    return;
  }
  await disk.syncDirectory(storeFolder);
  for (const entry of await disk.list(removed)) await disk.remove(`${removed}/${entry.name}`);
}

// Moves a partition between the directory of a live topic and that of a deleted one.
//
// Invariant: the name of the directory alone says which it is, so the rename is the only durable step.
// Recovery corrects the checkpoint's entries accordingly.
import type { Disk } from '@moldau/runtime';
import type { PartitionId } from '../../partition-log.ts';
import { partitionDirectoryName, withDeletedFlag } from './partition-files.ts';

/**
 * Moves a closed partition to the directory of `to`. It can be repeated after a failure.
 * @throws DiskError
 */
export async function moveDirectory(disk: Disk, storeDirectory: string, to: PartitionId): Promise<void> {
  const source = `${storeDirectory}/${partitionDirectoryName(withDeletedFlag(to, to.isDeleted !== true))}`;
  const target = `${storeDirectory}/${partitionDirectoryName(to)}`;
  if (await disk.exists(source)) {
    // A crash during the first write of another topic with this name leaves a directory without an entry.
    if (await disk.exists(target)) await disk.removeTree(target);
    await disk.rename(source, target);
  } else await disk.makeDirectory(target);
  await disk.syncDirectory(storeDirectory);
}

// Copies a corrupt file to `quarantine/<directory>-<name>` in the store's directory before any repair. An
// existing copy is kept.
import type { Disk } from '@moldau/runtime';

const COPY_BYTES = 1024 * 1024;

/**
 * Returns the path of the copy. If copying fails, returns the original path with a note, so that the
 * corruption is still reported.
 */
export async function quarantine(disk: Disk, storeDirectory: string, path: string): Promise<string> {
  const directory = `${storeDirectory}/quarantine`;
  const target = `${directory}/${path.split('/').slice(-2).join('-')}`;
  try {
    if (await disk.exists(target)) {
      return target;
    }
    await disk.makeDirectory(directory);
    const from = await disk.open(path, { mode: 'read' });
    const to = await disk.open(target, { mode: 'create' });
    const block = new Uint8Array(COPY_BYTES);
    for (let position = 0; ;) {
      const bytesRead = await from.read(block, position);
      if (bytesRead === 0) break;
      await to.write([block.subarray(0, bytesRead)], position);
      position += bytesRead;
    }
    await to.sync();
    await to.close();
    await from.close();
    await disk.syncDirectory(directory);
    return target;
  } catch (error) {
    return `${path} itself (copying it failed: ${(error as Error).message})`;
  }
}

// The directory in which a running connector builds files before it publishes them. Each connector locks its
// own directory. The operating system releases the lock when the process exits, even after a crash.
//
//     staging.dir/4c1f.../lock        held: a running connector owns the directory
//     staging.dir/9a07.../lock        free: the next connector that starts deletes the directory
//
// Invariants: a directory that cannot be locked is never deleted. On a file system without locks, the
// directories of killed workers therefore remain.

import type { Disk, DiskLock } from '@moldau/runtime';
import { DiskError } from '@moldau/runtime';

const LOCK = 'lock';
/** These errors mean that another connector considered the new directory abandoned before we locked it. */
const LOST_RACE_CODES: ReadonlySet<string> = new Set(['LOCKED', 'NOT_FOUND']);

export class StagingDirectory {
  readonly path: string;
  readonly #disk: Disk;
  readonly #lock: DiskLock | undefined;

  private constructor(disk: Disk, path: string, lock: DiskLock | undefined) {
    this.#disk = disk;
    this.path = path;
    this.#lock = lock;
  }

  /**
   * Deletes abandoned staging directories and creates a new one.
   *
   * @param parent may be shared by all connectors on a machine
   * @throws DiskError
   */
  static async open(disk: Disk, parent: string, newId: () => string): Promise<StagingDirectory> {
    await disk.makeDirectory(parent);
    for (const { name, kind } of await disk.list(parent))
      if (kind === 'directory') await removeIfAbandoned(disk, `${parent}/${name}`);
    for (;;) {
      const path = `${parent}/${newId()}`;
      const file = `${path}/${LOCK}`;
      await disk.makeDirectory(path);
      try {
        const lock = await disk.lock(file, { timeoutMs: 0 });
        if (await disk.exists(file)) return new StagingDirectory(disk, path, lock);
        await lock.release();
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        if (LOST_RACE_CODES.has(error.code)) continue;
        await disk.remove(file);
        return new StagingDirectory(disk, path, undefined);
      }
    }
  }

  async close(): Promise<void> {
    await this.#lock?.release();
    await this.#disk.removeTree(this.path);
  }
}

async function removeIfAbandoned(disk: Disk, path: string): Promise<void> {
  const file = `${path}/${LOCK}`;
  try {
    if (!(await disk.exists(file))) return;
    const lock = await disk.lock(file, { timeoutMs: 0 });
    await disk.removeTree(path);
    await lock.release();
  } catch (error) {
    // The directory is in use or belongs to another user. Neither prevents this connector from starting.
    if (!(error instanceof DiskError)) throw error;
  }
}

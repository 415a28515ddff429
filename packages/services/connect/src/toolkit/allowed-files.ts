// Gives connectors access to local files, within the paths that the worker allows (`--allow-path`).
//
// Checking a config's path is not enough. Another program can create a symbolic link under an allowed
// directory at any time, so every operation checks its own path:
//
//     resolve links ──> check ──> open the parent directory ──> verify it ──> use /proc/self/fd/N/name
//
// Invariants:
// - No file outside the allowed paths is read, written, created or deleted.
// - On Linux, replacing a path component with a link after the check cannot bypass the check. Other systems
//   have no way to pin a directory from Node.js, so a short race remains there.

import fs, { constants } from 'node:fs';
import { type FileHandle, mkdir, open, readlink, rmdir, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { canonicalPath } from '@moldau/primitives/config';
import {
  type Disk,
  type DiskEntry,
  DiskError,
  type DiskFile,
  type DiskLock,
  type OpenOptions,
} from '@moldau/runtime';
import { diskCall, diskError, NodeDisk, NodeFile } from '@moldau/runtime/node/files';
import { ConnectorFailure } from '../api/connector.ts';

/** The paths that a worker lets its connectors use. Undefined allows every path. */
export type AllowedPaths = readonly string[] | undefined;

/** The default of `staging.dir`. It needs no --allow-path, because a config does not choose it. */
export const DEFAULT_STAGING_DIRECTORY = join(tmpdir(), 'moldau-connect');

const CAN_PIN = process.platform === 'linux';
/** Linux's flag for opening a directory without permission to list it. Node.js does not export it. */
const O_PATH = 0o10_000_000;
/** The space that reserveDiskSpace() keeps free: this fraction of a disk, but at most this many bytes. */
const RESERVE = { fraction: 0.05, maxBytes: 2 ** 31 };

let reservesSpace = false;

/**
 * Opens a file with the flags of open(2).
 *
 * @throws ConnectorFailure if the file is outside `allowed`, or the error of node:fs
 */
export async function openAllowedFile(
  path: string,
  flags: number,
  allowed: AllowedPaths,
): Promise<FileHandle> {
  // The operator can allow a link such as /dev/stdout, whose target has no path.
  if (allowed === undefined || (path.startsWith('/dev/') && allowed.includes(path))) return open(path, flags);
  const real = check(
    path,
    canonicalPath(path),
    allowed.map((root) => canonicalPath(root)),
  );
  return withPinned(real, (pinned) => open(pinned, flags | constants.O_NOFOLLOW));
}

/** @throws ConnectorFailure if the file is outside `allowed`, or the error of node:fs */
export async function readAllowedFile(path: string, allowed: AllowedPaths): Promise<Buffer> {
  await using file = await openAllowedFile(path, constants.O_RDONLY, allowed);
  return await file.readFile();
}

/** Makes the sinks of this process wait before a disk is full, because a broker can use the same disk. */
export function reserveDiskSpace(): void {
  reservesSpace = true;
}

/** @throws DiskError `NO_SPACE` if writing to the file would use reserved space */
export async function checkDiskSpace(path: string, bytes: number): Promise<void> {
  if (!reservesSpace) return;
  // If the directory is gone, the write or the rename reports that.
  const space = await statfs(dirname(path)).catch(() => undefined);
  if (space === undefined || space.blocks === 0) return;
  const reserved = Math.min(space.blocks * space.bsize * RESERVE.fraction, RESERVE.maxBytes);
  if (space.bavail * space.bsize - bytes >= reserved) return;
  throw new DiskError(
    'NO_SPACE',
    path,
    `Cannot write ${path}: the last ${Math.ceil(reserved / 2 ** 20)} MiB of the disk are reserved for the ` +
      'broker. Free some space.',
  );
}

/** The disk of an archive sink. Its methods throw ConnectorFailure for a path that is not allowed. */
export interface ArchiveDisk extends Disk {
  /** Passes the content of a file to `use`, without reading it into memory. */
  withBlob<T>(path: string, use: (content: Blob) => Promise<T>): Promise<T>;
}

/** Returns a disk that is confined to `allowed` and to the default staging directory. */
export function createArchiveDisk(allowed: AllowedPaths): ArchiveDisk {
  if (allowed === undefined) return new UnconfinedDisk();
  // Any user can create the default staging directory, so a link with that name is not followed.
  const staging = canonicalEntry(DEFAULT_STAGING_DIRECTORY);
  return new ConfinedDisk([...allowed.map((root) => canonicalPath(root)), staging]);
}

class UnconfinedDisk extends NodeDisk implements ArchiveDisk {
  async withBlob<T>(path: string, use: (content: Blob) => Promise<T>): Promise<T> {
    return use(await asDiskErrors(path, 'read', () => fs.openAsBlob(path)));
  }
}

class SpaceCheckedFile extends NodeFile {
  override async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    const bytes = buffers.reduce((sum, { length }) => sum + length, 0);
    if (reservesSpace) await checkDiskSpace(this.path, bytes);
    await super.write(buffers, position);
  }
}

class ConfinedDisk implements ArchiveDisk {
  readonly #disk = new NodeDisk();
  readonly #roots: readonly string[];

  constructor(roots: readonly string[]) {
    this.#roots = roots;
  }

  async open(path: string, { mode }: OpenOptions): Promise<DiskFile> {
    const access = mode === 'read' ? constants.O_RDONLY : constants.O_RDWR;
    const flags = access | (mode === 'create' ? constants.O_CREAT : 0) | constants.O_NOFOLLOW;
    const fd = await this.#change(this.#target(path), 'open', (pinned) =>
      diskCall<number>(path, 'open', (done) => fs.open(pinned, flags, done)),
    );
    return new SpaceCheckedFile(path, fd, mode === 'read' ? 'read' : 'write');
  }

  async withBlob<T>(path: string, use: (content: Blob) => Promise<T>): Promise<T> {
    const real = this.#target(path);
    await using file = await this.#change(real, 'open', (pinned) =>
      open(pinned, constants.O_RDONLY | constants.O_NOFOLLOW),
    );
    // A Blob opens its path again for each read.
    const stable = CAN_PIN ? `/proc/self/fd/${file.fd}` : real;
    return await use(await asDiskErrors(path, 'read', () => fs.openAsBlob(stable)));
  }

  async makeDirectory(path: string): Promise<void> {
    const create = async (real: string): Promise<void> => {
      if (await this.#disk.exists(`${real}${sep}`)) return;
      await create(dirname(real));
      await this.#change(real, 'create the directory', (pinned) =>
        mkdir(pinned).catch(async (error: unknown) => {
          // Another task can create the same directory.
          if (!(await this.#disk.exists(`${pinned}${sep}`))) throw error;
        }),
      );
    };
    await create(this.#target(path));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#changeBoth(from, to, (source, target) => this.#disk.rename(source, target));
  }

  async link(from: string, to: string): Promise<void> {
    await this.#changeBoth(from, to, (source, target) => this.#disk.link(source, target));
  }

  async remove(path: string): Promise<void> {
    await ignoreMissing(this.#change(this.#entry(path), 'remove', (pinned) => this.#disk.remove(pinned)));
  }

  async removeTree(path: string): Promise<void> {
    const remove = async (real: string): Promise<void> => {
      for (const { name, kind } of await this.#disk.list(real))
        await (kind === 'directory' ? remove(join(real, name)) : this.remove(join(real, name)));
      await this.#change(real, 'remove', rmdir);
    };
    await ignoreMissing(remove(this.#target(path)));
  }

  async lock(path: string, options?: { readonly timeoutMs?: number }): Promise<DiskLock> {
    // The lock uses its path until it is released.
    const real = this.#target(path);
    const parent = await asDiskErrors(real, 'lock', () => pinParent(real));
    try {
      const lock = await this.#disk.lock(parent.path, options);
      return {
        async release() {
          try {
            await lock.release();
          } finally {
            await parent.close();
          }
        },
      };
    } catch (error) {
      await parent.close();
      throw error;
    }
  }

  async lockShared(path: string): Promise<DiskLock> {
    return this.#disk.lockShared(this.#target(path));
  }

  async list(path: string): Promise<DiskEntry[]> {
    return this.#disk.list(this.#target(path));
  }

  async exists(path: string): Promise<boolean> {
    return this.#disk.exists(this.#target(path));
  }

  async fileSize(path: string): Promise<number> {
    return this.#disk.fileSize(this.#target(path));
  }

  async syncDirectory(path: string): Promise<void> {
    // The name of an allowed path is in a directory above it. A sync does not read or change it.
    const real = canonicalPath(path);
    const isAncestor = this.#roots.some((root) => root.startsWith(join(real, sep)));
    return this.#disk.syncDirectory(isAncestor ? real : check(path, real, this.#roots));
  }

  async space(path: string): ReturnType<Disk['space']> {
    return this.#disk.space(this.#target(path));
  }

  /** Returns the checked path of the file that `path` leads to. */
  #target(path: string): string {
    return check(path, canonicalPath(path), this.#roots);
  }

  /** Returns the checked path of a directory entry, which can itself be a link. */
  #entry(path: string): string {
    return check(path, canonicalEntry(path), this.#roots);
  }

  #change<T>(real: string, action: string, change: (pinned: string) => Promise<T>): Promise<T> {
    return asDiskErrors(real, action, () => withPinned(real, change));
  }

  #changeBoth(from: string, to: string, change: (from: string, to: string) => Promise<void>): Promise<void> {
    const target = this.#entry(to);
    return this.#change(this.#entry(from), 'move', (source) =>
      withPinned(target, (pinned) => change(source, pinned)),
    );
  }
}

const canonicalEntry = (path: string): string => resolve(canonicalPath(dirname(path)), basename(path));

/** Returns `real` if it is one of the canonical `roots`, or inside one. */
function check(path: string, real: string, roots: readonly string[]): string {
  if (roots.some((root) => real === root || real.startsWith(join(root, sep)))) return real;
  throw new ConnectorFailure(
    `${path} leads outside the paths that this worker allows. Remove the symbolic link on that path, or ` +
      "allow the link's target with --allow-path.",
  );
}

/**
 * Returns a path to the entry `real` that stays in the same directory until `close` is called.
 *
 * @throws ConnectorFailure if a component of the canonical path has become a link
 */
async function pinParent(real: string): Promise<{ path: string; close: () => Promise<void> }> {
  if (!CAN_PIN) return { path: real, close: () => Promise.resolve() };
  const parent = dirname(real);
  const directory = await open(parent, O_PATH | constants.O_DIRECTORY);
  const pinned = `/proc/self/fd/${directory.fd}`;
  const close = (): Promise<void> => directory.close();
  try {
    // Linux adds this suffix if the directory has just been removed. The operation then fails with ENOENT.
    if (![parent, `${parent} (deleted)`].includes(await readlink(pinned)))
      throw new ConnectorFailure(`${parent} was replaced while it was in use. Find the program that did it.`);
  } catch (error) {
    await close();
    throw error;
  }
  return { path: `${pinned}/${basename(real)}`, close };
}

async function withPinned<T>(real: string, use: (pinned: string) => Promise<T>): Promise<T> {
  const { path, close } = await pinParent(real);
  try {
    return await use(path);
  } catch (error) {
    if (error instanceof Error) error.message = error.message.replaceAll(path, () => real);
    throw error;
  } finally {
    await close();
  }
}

async function asDiskErrors<T>(path: string, action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw error instanceof ConnectorFailure ? error : diskError(path, action, error);
  }
}

async function ignoreMissing(removal: Promise<void>): Promise<void> {
  await removal.catch((error: unknown) => {
    if (!(error instanceof DiskError && error.code === 'NOT_FOUND')) throw error;
  });
}

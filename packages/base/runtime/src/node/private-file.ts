// Atomically and durably writes a small file, such as a password, key or profile. By default, only the file's
// owner can read it.

import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';

const OWNER_ONLY_MODE = 0o600;
/** The directory is not readable, or its file system or the platform cannot sync a directory. */
const CANNOT_SYNC_CODES: ReadonlySet<unknown> = new Set([
  'EACCES',
  'EPERM',
  'EISDIR',
  'EINVAL',
  'ENOTSUP',
  'EROFS',
]);

export function writePrivateFile(
  path: string,
  text: string,
  mode: number = OWNER_ONLY_MODE,
  owner?: { readonly uid: number; readonly gid: number },
): void {
  const tempPath = `${path}.${process.pid}.new`;
  // Root can write here into the directory of another user, who could have put a symbolic link at the path.
  rmSync(tempPath, { force: true });
  const fd = openSync(tempPath, 'wx', mode);
  try {
    if (owner !== undefined) fchownSync(fd, owner.uid, owner.gid);
    // The umask has reduced the mode.
    fchmodSync(fd, mode);
    writeFileSync(fd, text);
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
  renameSync(tempPath, path);
  syncDirectory(dirname(path));
}

/** Makes the names in a directory durable, where that is possible. */
export function syncDirectory(path: string): void {
  let fd;
  try {
    fd = openSync(path, 'r');
    fsyncSync(fd);
  } catch (error) {
    if (!CANNOT_SYNC_CODES.has((error as NodeJS.ErrnoException).code)) throw error;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

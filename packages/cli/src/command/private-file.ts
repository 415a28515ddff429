// Atomically writes a small file, such as a password, key or profile. By default, only the file's owner can
// read it.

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

const OWNER_ONLY_MODE = 0o600;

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
}

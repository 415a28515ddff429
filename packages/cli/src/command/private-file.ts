// Atomically writes a small file, such as a password, key or profile. By default, only the file's owner can
// read it.

import { chmodSync, chownSync, renameSync, writeFileSync } from 'node:fs';

const OWNER_ONLY_MODE = 0o600;

export function writePrivateFile(
  path: string,
  text: string,
  mode: number = OWNER_ONLY_MODE,
  owner?: { readonly uid: number; readonly gid: number },
): void {
  const tempPath = `${path}.${process.pid}.new`;
  writeFileSync(tempPath, text, { mode, flush: true });
  if (owner !== undefined) chownSync(tempPath, owner.uid, owner.gid);
  // Set the mode explicitly. The `mode` option of writeFileSync applies only to a new file and is reduced by
  // the umask.
  chmodSync(tempPath, mode);
  renameSync(tempPath, path);
}

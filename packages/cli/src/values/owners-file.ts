// Atomically writes a small file that by default only its owner can read, such as a password, key or profile.

import { chmodSync, renameSync, writeFileSync } from 'node:fs';

const OWNER = 0o600;

export function writeOwnersFile(path: string, text: string, mode: number = OWNER): void {
  const beside = `${path}.${process.pid}.new`;
  writeFileSync(beside, text, { mode });
  // The mode of writeFileSync applies only to a new file and is reduced by the umask.
  chmodSync(beside, mode);
  renameSync(beside, path);
}

// Describes the machine of a run, checks its disk and measures its background load. Nothing in the results
// identifies the machine.
import { statfsSync } from 'node:fs';
import { availableParallelism, cpus, totalmem } from 'node:os';

export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly filesystem: string;
  readonly node: string;
}

/** statfs magic numbers of common file systems. */
const FILESYSTEMS: ReadonlyMap<number, string> = new Map([
  [0xef53, 'ext4'],
  [0x58465342, 'xfs'],
  [0x9123683e, 'btrfs'],
  [0x2fc12fc1, 'zfs'],
  [0x794c7630, 'overlayfs'],
  [0x01021994, 'tmpfs'],
  [0x858458f6, 'ramfs'],
]);
const IN_MEMORY = new Set(['tmpfs', 'ramfs']);
const MIN_FREE_BYTES = 10e9;

/** The data directory is unsuitable for a benchmark. The message says why. */
export class UnsuitableDisk extends Error {
  override readonly name = 'UnsuitableDisk';
  readonly code = 'UNSUITABLE_DISK';
}

export function filesystem(dir: string): string {
  const { type } = statfsSync(dir);
  return FILESYSTEMS.get(type) ?? `type 0x${type.toString(16)}`;
}

/** Rejects a data directory that is in memory or has too little free space. */
export function checkDataDir(dir: string): void {
  const name = filesystem(dir);
  if (IN_MEMORY.has(name)) {
    throw new UnsuitableDisk(
      `${dir} is on ${name}, an in-memory file system where fsync is free. Choose a real disk with --data.`,
    );
  }
  const { bavail, bsize } = statfsSync(dir);
  if (bavail * bsize < MIN_FREE_BYTES) {
    throw new UnsuitableDisk(
      `less than ${MIN_FREE_BYTES / 1e9} GB is free on the disk of ${dir}. Choose another with --data.`,
    );
  }
}

export function machine(dataDir: string): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryGb: Math.round(totalmem() / 2 ** 30),
    filesystem: filesystem(dataDir),
    node: process.versions.node,
  };
}

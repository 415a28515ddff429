// Describes the machine of a run, checks its disk and measures its background load. Nothing in the results
// identifies the machine.
import { readFileSync, statfsSync } from 'node:fs';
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

function filesystem(dir: string): string {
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

// Measures the machine's background load just before each scenario, while no benchmark process is running. On
// two cores, any other program takes CPU time from the server or the load generator and invalidates the
// result.

const SAMPLE_MS = 500;

/** Background load above this many cores invalidates a run. */
export const NOISY_CORES = 0.2;

/** Parses the `cpu` line of /proc/stat. `idle` includes iowait. */
export function parseTicks(text: string): { readonly total: number; readonly idle: number } {
  const fields = text.slice(0, text.indexOf('\n')).trim().split(/\s+/).slice(1, 9).map(Number);
  const total = fields.reduce((sum, ticks) => sum + ticks, 0);
  return { total, idle: (fields[3] ?? 0) + (fields[4] ?? 0) };
}

/** Returns the average number of busy cores over half a second. */
export async function coresInUse(): Promise<number> {
  const before = parseTicks(readFileSync('/proc/stat', 'utf8'));
  await new Promise((resolve) => setTimeout(resolve, SAMPLE_MS));
  const after = parseTicks(readFileSync('/proc/stat', 'utf8'));
  const total = after.total - before.total;
  return total === 0 ? 0 : (1 - (after.idle - before.idle) / total) * availableParallelism();
}

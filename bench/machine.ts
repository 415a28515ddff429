// Describes the machine of a run, checks its disk and measures its background load. Nothing in the results
// identifies the machine.
//
// The background load is measured just before a benchmark, while no benchmark process is running. On two
// cores, any other program takes CPU time from the server or the load generator and invalidates the result.
import { readFileSync, statfsSync, statSync } from 'node:fs';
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

export function machine(dataDir: string): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryGb: Math.round(totalmem() / 2 ** 30),
    filesystem: filesystem(dataDir),
    node: process.versions.node,
  };
}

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
      `${dir} is on ${name}, an in-memory file system where fsync is free. Move the checkout to a real disk.`,
    );
  }
  const { bavail, bsize } = statfsSync(dir);
  if (bavail * bsize < MIN_FREE_BYTES) {
    throw new UnsuitableDisk(
      `less than ${MIN_FREE_BYTES / 1e9} GB is free on the disk of ${dir}. Free some space.`,
    );
  }
}

const SAMPLE_MS = 500;

/** Background load above this many cores invalidates a run. */
export const NOISY_CORES = 0.2;

/** Parses the first `cpu` line of /proc/stat. `idle` includes iowait. */
export function parseTicks(text: string): { readonly total: number; readonly idle: number } {
  const fields = text.slice(0, text.indexOf('\n')).trim().split(/\s+/).slice(1, 9).map(Number);
  const total = fields.reduce((sum, ticks) => sum + ticks, 0);
  return { total, idle: (fields[3] ?? 0) + (fields[4] ?? 0) };
}

/** Returns a function that gives the fraction of the time since this call during which a core was busy. */
export function startCoreMeter(): (core: string) => number {
  const start = readFileSync('/proc/stat', 'utf8');
  return (core) => {
    const ticks = (text: string) => parseTicks(text.slice(text.indexOf(`cpu${core} `)));
    const before = ticks(start);
    const after = ticks(readFileSync('/proc/stat', 'utf8'));
    const total = after.total - before.total;
    return total === 0 ? 0 : 1 - (after.idle - before.idle) / total;
  };
}

/** Returns the average number of busy cores during the next `sampleMs`. */
export async function coresInUse(sampleMs = SAMPLE_MS): Promise<number> {
  const busy = startCoreMeter();
  await new Promise((resolve) => setTimeout(resolve, sampleMs));
  // The line without a number covers all cores.
  return busy('') * cpus().length;
}

const SECTOR_BYTES = 512;

/** Returns the bytes that all programs together have written to the block device of `dir` since boot. */
export function deviceBytesWritten(dir: string): number {
  const { dev } = statSync(dir);
  const device = `${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`;
  const fields = readFileSync(`/sys/dev/block/${device}/stat`, 'utf8').trim().split(/\s+/);
  return Number(fields[6]) * SECTOR_BYTES;
}

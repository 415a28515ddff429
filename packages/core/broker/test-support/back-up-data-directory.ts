// Backs up and restores the data directory of a simulated broker by copying its files, as an operator would.
import type { Disk } from '@moldau/runtime';
import type { SimulatedCluster } from './simulation/simulated-cluster.ts';

const ZEROS = Buffer.alloc(256 * 1024);
let backups = 0;

/**
 * Copies the data directory while the broker is stopped. Returns a function that restores the copy.
 * @param beforeCopy can change the files of the stopped broker
 */
export async function backUpDataDirectory(
  cluster: SimulatedCluster,
  beforeCopy?: () => Promise<void>,
): Promise<() => Promise<void>> {
  const backup = `/backup-${++backups}`;
  await cluster.stop();
  await beforeCopy?.();
  await copyTree(cluster.disk, '/data', backup);
  await cluster.start();
  return async () => {
    await cluster.stop();
    await cluster.disk.removeTree('/data');
    await copyTree(cluster.disk, backup, '/data');
    await cluster.start();
  };
}

/** Copies the data directory of a stopped broker to the disk of another. */
export async function copyDataDirectory(from: SimulatedCluster, to: SimulatedCluster): Promise<void> {
  await copyTree(from.disk, '/data', '/data', to.disk);
  await to.disk.syncDirectory('/');
}

async function copyTree(disk: Disk, from: string, to: string, targetDisk = disk): Promise<void> {
  await targetDisk.makeDirectory(to);
  for (const { name, kind } of await disk.list(from)) {
    const copy = kind === 'directory' ? copyTree : copySparseFile;
    await copy(disk, `${from}/${name}`, `${to}/${name}`, targetDisk);
  }
  await targetDisk.syncDirectory(to);
}

/** Skips blocks of zeros, of which the preallocated write-ahead log has many megabytes. */
async function copySparseFile(disk: Disk, from: string, to: string, targetDisk: Disk): Promise<void> {
  const source = await disk.open(from, { mode: 'read' });
  const target = await targetDisk.open(to, { mode: 'create' });
  const size = await source.size();
  const block = Buffer.alloc(Math.min(size, ZEROS.length));
  await target.truncate(size);
  for (let position = 0; position < size; position += block.length) {
    const bytes = block.subarray(0, await source.read(block, position));
    if (!bytes.equals(ZEROS)) await target.write([Buffer.from(bytes)], position);
  }
  await target.sync();
  await Promise.all([source.close(), target.close()]);
}

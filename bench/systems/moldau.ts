// Moldau as a system under test. Every acknowledged record has been through fdatasync.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { openPostgres } from '@moldau/broker/postgres';
import { verifyCluster, withCluster } from '@moldau/storage-tools/recovery';
import { clusterStatus } from '@moldau/storage-tools/status';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import type { BucketOptions } from '@moldau/runtime/node/s3';
import { buildPackages } from '../../tools/build-packages.ts';
import { startServer, type StorageUsage, type System } from './system.ts';
import { configFlags, serveCommand } from '../../test/harness/serve-command.ts';

/** A file in a cluster's data directory that contains its ClusterStorage as JSON. */
export const STORAGE_FILE = 'storage.json';

export interface ClusterStorage extends Omit<BucketOptions, 'clock' | 'random'> {
  readonly postgres: string;
}

const START_TIMEOUT_MS = 30_000;
const CLUSTER_TIMEOUT_MS = 180_000;
const DURABILITY = 'fsync';
const WAL_BYTES = { name: '', text: `select (pg_current_wal_lsn() - '0/0')::bigint as "walBytes"` };

function flags(port: number, dir: string): string[] {
  return ['--listen', `127.0.0.1:${port}`, '--data', dir, '--durability', DURABILITY];
}

/** Runs the same command as `npm start` but without npm, so that only the server is measured. */
export function moldau(root: string, nodeFlags: readonly string[] = []): System {
  return {
    name: 'moldau',
    title: 'Moldau (fsync before every acknowledgement)',
    start: (dir, configs = () => []) =>
      startServer('Moldau', {
        command: (port) => [
          ...serveCommand(root, nodeFlags),
          ...flags(port, dir),
          ...configFlags(configs(port)),
        ],
        cwd: root,
        timeoutMs: START_TIMEOUT_MS,
      }),
  };
}

/** The Moldau of another checkout, whose dependencies must be installed. */
export function moldauBefore(root: string): System {
  return { ...moldau(root), name: 'moldau-before', title: 'Moldau before the change' };
}

/** Starts Moldau with `npm start`. The npm process keeps running, and its memory is included. */
export function moldauThroughNpm(root: string): System {
  return {
    name: 'moldau',
    title: 'Moldau through npm start',
    start: (dir) =>
      startServer('npm start', {
        command: (port) => ['npm', 'start', '--silent', '--', ...flags(port, dir)],
        cwd: root,
        timeoutMs: START_TIMEOUT_MS,
      }),
  };
}

/** Builds the published CLI package into `cache` and returns the path of its entry point. */
export async function installedCommand(cache: string): Promise<string> {
  const packages = join(cache, 'installed');
  await buildPackages(packages, ['cli']);
  return join(packages, 'cli', 'dist', 'main.js');
}

export async function moldauInstalled(root: string, cache: string): Promise<System> {
  const program = await installedCommand(cache);
  return {
    name: 'moldau',
    title: 'Moldau as an installed package',
    start: (dir) =>
      startServer('the installed command', {
        command: (port) => [process.execPath, program, 'serve', ...flags(port, dir)],
        cwd: root,
        timeoutMs: START_TIMEOUT_MS,
      }),
  };
}

/**
 * Three single-broker processes. PostgreSQL, its standby and the object store run on the same core, but their
 * CPU time and memory are not counted.
 */
export function moldauCluster(root: string, before?: string): System {
  const program = [join(root, 'tools', 'run.mjs'), 'bench/serve-cluster.ts', '--checkout', before ?? root];
  return {
    name: before === undefined ? 'moldau-cluster' : 'moldau-before-cluster',
    title:
      before !== undefined
        ? 'The cluster before the change'
        : 'Moldau, three processes on PostgreSQL with a synchronous standby and an S3 store',
    async start(dir) {
      const server = await startServer('the cluster', {
        command: (port) => [process.execPath, ...program, '--port', String(port), '--dir', dir],
        cwd: root,
        timeoutMs: CLUSTER_TIMEOUT_MS,
      });
      const storage = JSON.parse(readFileSync(join(dir, STORAGE_FILE), 'utf8')) as ClusterStorage;
      return { ...server, storageUsage: () => measureStorage(storage) };
    },
  };
}

async function measureStorage({ postgres: url, ...bucket }: ClusterStorage): Promise<StorageUsage> {
  const clock = new NodeClock();
  const database = await openPostgres({ url, clock });
  try {
    const random = new NodeRandom();
    const { storage } = (await clusterStatus(database, { clock, random }))!;
    const { unreferencedBytes } = await withCluster({ ...bucket, database, clock, random }, (cluster) =>
      verifyCluster(cluster, { checksums: false }),
    );
    const [wal] = await database.query<Pick<StorageUsage, 'walBytes'>>(WAL_BYTES, []);
    return { ...storage, ...wal!, unreferencedBytes };
  } finally {
    await database.close();
  }
}

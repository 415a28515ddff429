// Moldau as a system under test. By default, every acknowledged record has been through fdatasync.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { openPostgres } from '@moldau/broker/postgres';
import { NodeClock } from '@moldau/runtime/node';
import { poll } from '@moldau/runtime/test-support';
import { requestCost, storeCounts } from './latency-proxy.ts';
import { type ClusterStorage, startServer, type StorageUsage, type System } from './system.ts';
import { configFlags, serveCommand } from '../../test/harness/serve-command.ts';

/** A file in a cluster's data directory that contains its ClusterStorage as JSON. */
export const STORAGE_FILE = 'storage.json';

const START_TIMEOUT_MS = 30_000;
const CLUSTER_TIMEOUT_MS = 180_000;
const POLL_MS = 50;
const DURABILITY = 'fsync';
const WAL_BYTES = { name: '', text: `select (pg_current_wal_lsn() - '0/0')::bigint as "walBytes"` };
const VACUUM = { name: '', text: 'vacuum' };

/** Runs the same command as `npm start` but without npm, so that only the server is measured. */
export function moldau(root: string, nodeFlags: readonly string[] = [], durability = DURABILITY): System {
  return {
    name: 'moldau',
    title: 'Moldau (fsync before every acknowledgement)',
    start: (dir, configs = () => []) =>
      startServer('Moldau', {
        command: (port) => [
          ...serveCommand(root, nodeFlags),
          ...flags(port, dir, durability),
          ...configFlags(configs(port)),
        ],
        cwd: root,
        timeoutMs: START_TIMEOUT_MS,
      }),
  };
}

/** Like Kafka with its defaults, it acknowledges a record once the page cache has it. */
export function moldauWithoutFsync(root: string): System {
  return { ...moldau(root, [], 'os'), name: 'moldau-os', title: 'Moldau with --durability os (no fsync)' };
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

export interface ClusterOptions {
  /** Adds no latency to the object store and to PostgreSQL. */
  readonly loopback: boolean;
  /** False starts the brokers without a bucket. Default: true. */
  readonly bucket?: boolean;
  /** Another checkout that provides the brokers. */
  readonly before?: string;
  readonly warmUpPostgres: boolean;
}

/**
 * Three single-broker processes. PostgreSQL, its standby and the object store run on the same core, but their
 * CPU time and memory are not counted.
 */
export function moldauCluster(root: string, options: ClusterOptions): System {
  const { loopback, bucket = true, before, warmUpPostgres } = options;
  const program = [
    join(root, 'tools', 'run.mjs'),
    'bench/serve-cluster.ts',
    ...(before === undefined ? [] : ['--checkout', before]),
    ...(loopback ? ['--loopback'] : []),
    ...(bucket ? [] : ['--no-bucket']),
    ...(warmUpPostgres ? [] : ['--no-warm-up']),
  ];
  const subject = before === undefined ? 'Moldau' : 'Moldau before the change';
  const distance = loopback ? 'on loopback' : '+50 ms (one request in 100 takes 500 ms), PostgreSQL +2 ms';
  return {
    name: `${before === undefined ? 'moldau' : 'moldau-before'}-${loopback ? 'loopback' : 'cluster'}`,
    title: `${subject}, three brokers, object store ${distance}`,
    async start(dir, configs = () => []) {
      let readyLines = 0;
      const server = await startServer('the cluster', {
        command: (port) => [
          process.execPath,
          ...program,
          '--port',
          String(port),
          '--dir',
          dir,
          '--',
          ...configFlags(configs(port)),
        ],
        cwd: root,
        timeoutMs: CLUSTER_TIMEOUT_MS,
        process: (name) => !name.startsWith('latency-proxy'),
        killSignal: 'SIGTERM',
        onStdout: (text) => (readyLines += text.split('READY ').length - 1),
      });
      const untilReady = async (lines: number): Promise<void> => {
        const isReady = (): boolean => {
          server.check();
          return readyLines >= lines;
        };
        if ((await poll(isReady, { timeoutMs: CLUSTER_TIMEOUT_MS, intervalMs: POLL_MS })) === undefined)
          throw new Error(`the cluster was not ready within ${CLUSTER_TIMEOUT_MS / 1000} s`);
      };
      await untilReady(1);
      const storage = JSON.parse(readFileSync(join(dir, STORAGE_FILE), 'utf8')) as ClusterStorage;
      return {
        ...server,
        storage,
        storageUsage: () => measureStorage(storage),
        vacuum: async () => void (await queryDirectly(storage, VACUUM)),
        restartBrokers() {
          process.kill(server.pid, 'SIGUSR2');
          return untilReady(readyLines + 1);
        },
      };
    },
  };
}

async function measureStorage(storage: ClusterStorage): Promise<StorageUsage> {
  const counts = await storeCounts(storage.endpoint!);
  const [wal] = await queryDirectly<Pick<StorageUsage, 'walBytes'>>(storage, WAL_BYTES);
  return { ...wal!, puts: counts.PUT.requests, requestDollars: requestCost(counts) };
}

async function queryDirectly<Row extends object>(
  { direct }: ClusterStorage,
  statement: { readonly name: string; readonly text: string },
): Promise<readonly Row[]> {
  const clock = new NodeClock();
  const database = await openPostgres({ url: direct.postgres, clock, statementMs: CLUSTER_TIMEOUT_MS });
  try {
    return await database.query<Row>(statement);
  } finally {
    await database.close();
  }
}

function flags(port: number, dir: string, durability = DURABILITY): string[] {
  return ['--listen', `127.0.0.1:${port}`, '--data', dir, '--durability', durability];
}

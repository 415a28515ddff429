// A system under test: a server that speaks the Kafka protocol on one port and can be started and stopped.
//
// A broker counts as started once it responds to ApiVersions. An open port is not enough, because a broker
// may accept connections long before it serves them. The request uses header v1 and body v0. It is
// hard-coded, so that the probe is cheap and independent of the code being measured:
//
//   size int32 | api key int16 = 18 | version int16 = 0 | correlation id int32 | client id length int16 = -1
//
// Invariants:
// - Every system runs on the same single core with the same limits.
// - Its data is on the same disk, in a directory that was empty when the scenario started.
// - Measurements cover all of the server's processes and exclude its start script.
import type { BucketOptions } from '@moldau/runtime/node/buckets';
import { freePorts, poll } from '@moldau/runtime/test-support';
import { RawConnection } from '../../test/harness/raw-connection.ts';
import { type SpawnOptions, startChild } from '../child.ts';
import { processTree } from '../../test/harness/process-tree.ts';

const API_VERSIONS_REQUEST = Buffer.from('0000000a0012000000000001ffff', 'hex');
const RETRY_MS = 2;
const RESPONSE_TIMEOUT_MS = 1_000;

/** The cores that the server and the load generator are pinned to. */
export const SERVER_CORE = '0';

const HOST = '127.0.0.1';

/** The services of a Moldau cluster. */
export interface ClusterStorage extends Omit<BucketOptions, 'clock' | 'random'> {
  /** The URL that the brokers use. Like `endpoint`, it may lead through a proxy. */
  readonly postgres: string;
  /** The ports of the brokers' metrics. */
  readonly httpPorts: readonly number[];
  /** Addresses that bypass the proxies. */
  readonly direct: { readonly postgres: string; readonly endpoint: string };
}

export interface Server {
  /** The process that was started. */
  readonly pid: number;
  /** host:port */
  readonly address: string;
  readonly port: number;
  /** Time from spawn to the first ApiVersions response. */
  readonly startMs: number;
  /** Returns the processes whose CPU time and memory are measured. */
  pids(): number[];
  /** Throws if the server has exited. The error includes the end of its output. */
  check(): void;
  /** Returns the end of the server's output. */
  tail(): string;
  /** Sends SIGTERM, then SIGKILL after `graceMs`. */
  stop(graceMs?: number): Promise<void>;
  /** Only a Moldau cluster has this and the following members. */
  readonly storage?: ClusterStorage;
  storageUsage?(): Promise<StorageUsage>;
  /** Vacuums all tables in PostgreSQL. */
  vacuum?(): Promise<void>;
  /** Restarts all brokers, including killed ones. PostgreSQL and the object store keep running. */
  restartBrokers?(): Promise<void>;
}

/** Totals since the cluster was created. */
export interface StorageUsage {
  readonly puts: number;
  /** The price of all requests to the object store. */
  readonly requestDollars: number;
  /** Bytes that PostgreSQL has written to its WAL and sent to its standby. */
  readonly walBytes: number;
}

export interface ServerCommand extends SpawnOptions {
  readonly command: (port: number) => readonly string[];
  readonly timeoutMs: number;
  /** Selects the server's processes from the tree by name. Default: all. */
  readonly process?: (name: string) => boolean;
}

/** Starts a server pinned to its core and waits until it responds. */
export async function startServer(title: string, spec: ServerCommand): Promise<Server> {
  const port = await serverPort();
  const child = startChild(['taskset', '-c', SERVER_CORE, ...spec.command(port)], spec);
  let ended: string | undefined;
  child.exited.then(
    ({ code, signal }) => (ended = `ended with ${signal ?? `exit code ${code}`}`),
    (error: Error) => (ended = error.message),
  );
  const respondedAt = await poll(
    async () => (ended === undefined ? (await responds(port)) && performance.now() : 'ended'),
    { timeoutMs: spec.timeoutMs, intervalMs: RETRY_MS },
  );
  const fail = (problem: string) => new Error(`${title} ${problem}. The end of its output:\n${child.tail()}`);
  if (typeof respondedAt !== 'number') {
    const reason = fail(ended ?? `did not respond on port ${port} within ${spec.timeoutMs / 1000} s`);
    await child.stop(0);
    throw reason;
  }
  return {
    pid: child.pid,
    address: `${HOST}:${port}`,
    port,
    startMs: respondedAt - child.spawnedAt,
    pids: () => processTree(child.pid, spec.process),
    check() {
      if (ended !== undefined) throw fail(`${ended} in the middle of the run`);
    },
    tail: () => child.tail(),
    stop: (graceMs) => child.stop(graceMs),
  };
}

/** Returns true if the broker responded to ApiVersions without an error. */
async function responds(port: number): Promise<boolean> {
  using connection = await RawConnection.open(port, HOST);
  await connection.send(API_VERSIONS_REQUEST);
  const response = await connection.read(RESPONSE_TIMEOUT_MS);
  // correlation id int32 | error code int16
  return (
    response.kind === 'frame' && response.bytes.readInt32BE(0) === 1 && response.bytes.readInt16BE(4) === 0
  );
}

/** Allocates the ports of up to three brokers. Kafka's controllers listen 1,000 ports above its brokers. */
function serverPort(): Promise<number> {
  return freePorts(3, 1_000);
}

export const LOAD_CORE = '1';

/** Returns a command line that runs the command on the load core. */
export const onLoadCore = (...command: readonly (string | number)[]): string[] => [
  'taskset',
  '-c',
  LOAD_CORE,
  ...command.map(String),
];

export type SystemName =
  | 'moldau'
  | 'moldau-os'
  | 'moldau-before'
  | 'kafka'
  | 'kafka-fsync'
  | 'moldau-cluster'
  | 'moldau-before-cluster'
  | 'moldau-loopback'
  | 'moldau-before-loopback'
  | 'kafka-cluster';

export const isKafka = (name: SystemName): boolean => name.startsWith('kafka');
export const isLoopback = (name: SystemName): boolean => name.endsWith('-loopback');
export const isCluster = (name: SystemName): boolean => /-(cluster|loopback)$/.test(name);

export interface System {
  readonly name: SystemName;
  /** The system's name in reports. */
  readonly title: string;
  /**
   * Starts the server on a free port. `dir` may contain the data of an earlier run.
   * @param configs `key=value` configs that override the system's own
   */
  start(dir: string, configs?: ConfigsForPort): Promise<Server>;
}

/** Returns configs that depend on the server's port. */
type ConfigsForPort = (port: number) => readonly string[];

// A system under test: a server that speaks the Kafka protocol on one port and can be started and stopped.
//
// Invariants (for a fair comparison):
// - Every system runs on the same single core with the same limits.
// - Its data is on the same disk, in a directory that was empty when the scenario started.
// - Measurements cover all of the server's processes and exclude its start script.
import { firstResponse } from './api-probe.ts';
import { startChild } from './child.ts';
import { freePort } from './free-port.ts';
import { processTree } from './process-tree.ts';

/** The cores that the server and the load generator are pinned to. */
export const SERVER_CORE = '0';
export const LOAD_CORE = '1';

const HOST = '127.0.0.1';

export type SystemName =
  | 'moldau'
  | 'moldau-before'
  | 'kafka'
  | 'kafka-fsync'
  | 'moldau-cluster'
  | 'moldau-before-cluster'
  | 'kafka-cluster';

export interface Server {
  /** host:port */
  readonly address: string;
  /** Time from spawn to the first ApiVersions response. */
  readonly startMs: number;
  /** Returns the processes whose CPU time and memory are measured. */
  pids(): number[];
  /** Throws if the server has exited. The error includes the end of its output. */
  check(): void;
  /** Returns the end of the server's output. */
  tail(): string;
  stop(): Promise<void>;
  /** Returns the usage of PostgreSQL and object storage. Only the cluster engine implements it. */
  storageUsage?(): Promise<StorageUsage>;
}

export interface StorageUsage {
  readonly rows: number;
  /** Total since the cluster was created. */
  readonly objectsWritten: number;
  /** Total bytes that PostgreSQL has written to its WAL and sent to its standby. */
  readonly walBytes: number;
  /** Size of the unreferenced objects that are retained for the deletion grace period. */
  readonly unreferencedBytes: number;
}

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
export type ConfigsForPort = (port: number) => readonly string[];

export interface ServerCommand {
  readonly command: (port: number) => readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  readonly timeoutMs: number;
  /** Selects the server's processes from the tree by name. Default: all. */
  readonly process?: (name: string) => boolean;
}

/** Starts a server pinned to its core and waits until it responds. */
export async function startServer(title: string, spec: ServerCommand): Promise<Server> {
  const port = await freePort();
  const child = startChild(['taskset', '-c', SERVER_CORE, ...spec.command(port)], spec);
  let ended: string | undefined;
  child.exited.then(
    ({ code, signal }) => (ended = `ended with ${signal ?? `exit code ${code}`}`),
    (error: Error) => (ended = error.message),
  );
  const respondedAt = await firstResponse(
    HOST,
    port,
    child.spawnedAt + spec.timeoutMs,
    () => ended !== undefined,
  );
  const fail = (problem: string) => new Error(`${title} ${problem}. The end of its output:\n${child.tail()}`);
  if (respondedAt === undefined) {
    const reason = fail(ended ?? `did not respond on port ${port} within ${spec.timeoutMs / 1000} s`);
    await child.stop(0);
    throw reason;
  }
  return {
    address: `${HOST}:${port}`,
    startMs: respondedAt - child.spawnedAt,
    pids: () => processTree(child.pid, spec.process),
    check() {
      if (ended !== undefined) throw fail(`${ended} in the middle of the run`);
    },
    tail: () => child.tail(),
    stop: () => child.stop(),
  };
}

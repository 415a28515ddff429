// Starts a cluster for any suite: three single-broker processes with a private PostgreSQL and S3 store. In
// embedded mode, one process runs all three brokers.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BrokerProcess } from '../crash/broker-process.ts';
import type { BrokerUnderTest } from '../crash/tested-broker.ts';
import type { MoldauProcess } from '../interop/moldau-process.ts';
import { Brokers } from './brokers.ts';
import { Services } from './services.ts';

export const ENGINES = ['cluster', 'embedded'] as const;
export type Engine = (typeof ENGINES)[number];

const CLEAN_EXIT = 'ended with status 0';

export interface TestClusterOptions {
  readonly on: Engine;
  readonly count: number;
  /** Additional flags for `moldau serve`. */
  readonly flags: readonly string[];
  readonly seed: number;
  /** See BrokersOptions. */
  readonly command?: string | undefined;
}

export interface TestCluster {
  readonly brokers: Brokers;
  /** Undefined in embedded mode. */
  readonly services: Services | undefined;
  /** Contains the data directories and the logs. */
  readonly directory: string;
  /** Stops everything and removes the directory, unless the caller asks to keep it. */
  readonly end: (keepDirectory?: boolean) => Promise<void>;
}

/** @throws MissingToolError if PostgreSQL or the S3 store cannot be started */
export async function startCluster(options: TestClusterOptions): Promise<TestCluster> {
  const services = options.on === 'cluster' ? await Services.start() : undefined;
  const directory = await mkdtemp(join(tmpdir(), 'moldau-cluster-'));
  let brokers: Brokers | undefined;
  const end = async (keepDirectory = false): Promise<void> => {
    await brokers?.stop();
    await services?.stop();
    if (!keepDirectory) await rm(directory, { recursive: true, force: true });
  };
  try {
    brokers = await Brokers.start({ ...options, services, directory });
  } catch (error) {
    await end();
    throw error;
  }
  return { brokers, services, directory, end };
}

/** Starts a cluster for suites that kill and restart one broker. Each kill targets the next process. */
export async function startClusterAsBroker(flags: readonly string[]): Promise<BrokerUnderTest> {
  const { brokers, end: stop } = await startCluster({ on: 'cluster', count: 3, flags, seed: 0 });
  const { processes } = brokers;
  let index = 0;
  const next = (): BrokerProcess => processes[index % processes.length] as BrokerProcess;
  const process = {
    get log(): string {
      return brokers.log;
    },
    async kill() {
      await next().kill();
    },
    async start() {
      await next().start();
      index += 1;
    },
  };
  return { bootstrap: brokers.bootstrap, process, stop };
}

/** Starts a cluster for suites that need one broker to stay up throughout. */
export async function startClusterAsMoldau(flags: readonly string[]): Promise<MoldauProcess> {
  const startedAt = performance.now();
  const { brokers, end } = await startCluster({ on: 'cluster', count: 3, flags, seed: 0 });
  const { processes } = brokers;
  return {
    bootstrap: brokers.bootstrap,
    pid: processes[0]?.pid ?? 0,
    readyMs: performance.now() - startedAt,
    log: () => brokers.log,
    exited: () => (processes.every(({ running }) => running) ? undefined : 'lost a process'),
    async stop() {
      const exits = await Promise.all(processes.map((process) => process.stop()));
      await end();
      return exits.find((exit) => exit !== CLEAN_EXIT) ?? CLEAN_EXIT;
    },
  };
}

// Starts the broker that a suite runs against: a Moldau process, a three-process cluster, a broker started by
// a custom command, or an already running broker (which cannot be killed).
import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CLEAN_EXIT, freePorts } from '@moldau/runtime/test-support';
import { Brokers } from './brokers.ts';
import { flag } from './flags.ts';
import type { Suite } from './suite.ts';
import { DEFAULT_TIMEOUT_MS } from './wait.ts';
import { Services } from './services.ts';
import { BrokerProcess } from './broker-process.ts';
import { configFlags } from './serve-command.ts';

/** Make groups rebalance immediately and detect killed members quickly. */
const CONFIGS = [
  'group.initial.rebalance.delay.ms=0',
  'group.streams.initial.rebalance.delay.ms=0',
  'group.streams.min.session.timeout.ms=1000',
  'group.streams.session.timeout.ms=10000',
  'group.streams.min.heartbeat.interval.ms=500',
  'group.streams.heartbeat.interval.ms=500',
  'group.streams.num.standby.replicas=1',
];

export interface BrokerUnderTestOptions {
  /** `cluster` starts three processes on PostgreSQL and an S3 store. */
  readonly on?: Engine | undefined;
  /** See TestClusterOptions. */
  readonly bucket?: boolean;
  /** Address of an already running broker. */
  readonly bootstrap?: string | undefined;
  /** A command that starts another broker, with `{port}` and `{data}` placeholders. */
  readonly command?: string | undefined;
  /** Number of brokers in the Moldau process. */
  readonly brokers: number;
  /** Additional broker configs as `name=value`. */
  readonly configs?: readonly string[];
}

/** A broker that can be killed and restarted with its data. */
export interface KillableBroker {
  /** The tail of the broker's log. */
  readonly log: string;
  /** Sends SIGKILL. */
  kill(): Promise<void>;
  start(): Promise<void>;
}

export interface BrokerUnderTest {
  readonly bootstrap: string;
  /** Undefined for an already running broker. */
  readonly process: KillableBroker | undefined;
  /** Stops the broker and removes its data. Does nothing for an already running broker. */
  stop(): Promise<void>;
}

export async function startBrokerUnderTest(options: BrokerUnderTestOptions): Promise<BrokerUnderTest> {
  if (options.bootstrap !== undefined) {
    return { bootstrap: options.bootstrap, process: undefined, stop: async () => {} };
  }
  const configs = configFlags([...CONFIGS, ...(options.configs ?? [])]);
  if (options.on === 'cluster') return await startClusterAsBroker(configs, options.bucket ?? true);
  const flags = ['--brokers', String(options.brokers), ...configs];
  const { broker, removeData } = await startOnTempDirectory(flags, options.command);
  return { bootstrap: broker.bootstrap, process: broker, stop: () => broker.kill().finally(removeData) };
}

export interface MoldauProcess {
  /** The `host:port[,host:port...]` list from the READY line. */
  readonly bootstrap: string;
  readonly pid: number;
  /** Time from spawn to READY. */
  readonly readyMs: number;
  /** Returns the last 8,000 characters of stderr. */
  log(): string;
  /** Returns a description of the exit, or undefined while the process is running. */
  exited(): string | undefined;
  /** Sends SIGTERM, then SIGKILL if it hangs, and removes the data. Resolves to a description of the exit. */
  stop(): Promise<string>;
}

/**
 * Starts Moldau with additional `serve` flags, such as `['--brokers', '3']`.
 * @param cluster starts three processes of a cluster, each with the flags
 */
export async function startMoldau(
  flags: readonly string[] = [],
  cluster?: { readonly bucket: boolean },
): Promise<MoldauProcess> {
  if (cluster !== undefined) return await startClusterAsMoldau(flags, cluster.bucket);
  const startedAt = performance.now();
  const { broker, removeData } = await startOnTempDirectory(flags);
  return {
    bootstrap: broker.bootstrap,
    pid: broker.pid,
    readyMs: performance.now() - startedAt,
    log: () => broker.log,
    exited: () => broker.exit,
    stop: () => broker.stop(DEFAULT_TIMEOUT_MS).finally(removeData),
  };
}

async function startOnTempDirectory(
  flags: readonly string[],
  command?: string,
): Promise<{ broker: BrokerProcess; removeData: () => void }> {
  const data = await mkdtemp(join(tmpdir(), 'moldau-test-'));
  const removeData = (): void => {
    process.off('exit', removeData);
    rmSync(data, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once('exit', removeData);
  const count = flags.includes('--brokers') ? Number(flags[flags.indexOf('--brokers') + 1]) : 1;
  const broker = new BrokerProcess(data, await freePorts(count), flags, { command });
  await broker.start();
  return { broker, removeData };
}

/** Every suite with `--on cluster` has this flag. */
export const BUCKET_FLAG = {
  'no-bucket': flag.boolean('with --on cluster: runs the brokers on PostgreSQL alone'),
};

/** Returns false for `--no-bucket`. Exits if the suite has that flag, but starts no cluster. */
export function usesBucket(
  suite: Pick<Suite, 'rejectFlags'> & {
    readonly flags: { readonly on: string | readonly string[]; readonly 'no-bucket': boolean };
  },
): boolean {
  const { on, 'no-bucket': hasNoBucket } = suite.flags;
  if (hasNoBucket && ![on].flat().includes('cluster')) suite.rejectFlags('--no-bucket requires --on cluster');
  return !hasNoBucket;
}

export const ENGINES = ['cluster', 'embedded'] as const;
type Engine = (typeof ENGINES)[number];

export interface TestClusterOptions {
  readonly on: Engine;
  /** False runs a cluster on PostgreSQL alone. Default: true. */
  readonly bucket?: boolean;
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

/**
 * Starts a cluster for any suite: three single-broker processes with a private PostgreSQL and S3 store. In
 * embedded mode, one process runs all three brokers.
 *
 * @throws MissingToolError if PostgreSQL or the S3 store cannot be started
 */
export async function startCluster(options: TestClusterOptions): Promise<TestCluster> {
  const services =
    options.on === 'cluster' ? await Services.start({ store: options.bucket ?? true }) : undefined;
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
async function startClusterAsBroker(flags: readonly string[], bucket: boolean): Promise<BrokerUnderTest> {
  const { brokers, end: stop } = await startCluster({ on: 'cluster', bucket, count: 3, flags, seed: 0 });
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
async function startClusterAsMoldau(flags: readonly string[], bucket: boolean): Promise<MoldauProcess> {
  const startedAt = performance.now();
  const { brokers, end } = await startCluster({ on: 'cluster', bucket, count: 3, flags, seed: 0 });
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

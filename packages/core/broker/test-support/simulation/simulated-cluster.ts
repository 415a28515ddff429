// Runs the real broker process (startBrokers) on a simulated disk, clock and network, driven by one seed.
//
//   test body ---SimulatedClient---> SimulatedNetwork ---> startBrokers(...) ---> SimulatedDisk
//
// After powerCut(), processCrash() or stop(), start() runs a new process on the same disk.
//
// A test body runs inside `simulate` and may await only responses and simulated time. The simulation advances
// while it waits. A body that can no longer make progress fails the test.
//
// Invariants:
// - The same seed gives the same run.
// - A crashed process has no further effects.
import assert from 'node:assert/strict';
import type { Address, Disk } from '@moldau/runtime';
import {
  type SeededRandom,
  SimulatedDisk,
  SimulatedNetwork,
  type SimulatedProcessClock,
  SimulatedScheduler,
} from '@moldau/runtime/simulated';
import { parseBrokerConfig } from '../../src/config/broker-config.ts';
import { startBrokers, type RunningBrokers } from '../../src/process/start-brokers.ts';
import { silentLogger, type Logger } from '../../src/instrumentation/logger.ts';
import type { ReadUrl } from '../../src/security/sasl/jwt-validator.ts';
import { recordingLogger } from '../recording-logger.ts';
import { SimulatedClient } from './simulated-client.ts';
import type { SimulatedBrokers } from './run-state.ts';

/** The broker's host, and the default host of clients. */
export const BROKER_HOST = 'broker';
export const CLIENT_HOST = 'client';

const DATA_DIRECTORY = '/data';
const PORT = 9092;

/** Places a cluster in the simulation of another one. */
export interface SharedSimulation {
  readonly scheduler: SimulatedScheduler;
  readonly network: SimulatedNetwork;
  /** Precedes the cluster's host names, so that they differ from the other cluster's. */
  readonly hostPrefix: string;
}

export interface ClusterOptions {
  readonly shared?: SharedSimulation | undefined;
  readonly seed?: number;
  /** The number of brokers in the process. Default 1. */
  readonly brokers?: number;
  readonly durability?: 'fsync' | 'os';
  /** Wraps the disk, to verify that a test detects a broken guarantee. */
  readonly wrapDisk?: (disk: Disk) => Disk;
  /** Broker configs as `key=value`. They override TEST_CONFIG. */
  readonly config?: readonly string[];
  /** Omits TEST_CONFIG, so that the broker runs with its real defaults. */
  readonly defaults?: boolean;
  /** Serves the JSON Web Key Set for OAUTHBEARER. */
  readonly readUrl?: ReadUrl | undefined;
  readonly loadSchemaValidator?: Parameters<typeof startBrokers>[0]['loadSchemaValidator'];
  readonly loadScheduler?: Parameters<typeof startBrokers>[0]['loadScheduler'];
  readonly loadMirrors?: Parameters<typeof startBrokers>[0]['loadMirrors'];
  readonly createBackup?: Parameters<typeof startBrokers>[0]['createBackup'];
  readonly startupUsers?: readonly string[];
}

/** Keeps tests short: small internal topics and no initial rebalance delay. */
export const TEST_CONFIG: readonly string[] = [
  'offsets.topic.num.partitions=4',
  'transaction.state.log.num.partitions=4',
  'group.initial.rebalance.delay.ms=0',
];

export class SimulatedCluster implements SimulatedBrokers {
  readonly hasMetadataLag = false;
  readonly scheduler: SimulatedScheduler;
  readonly network: SimulatedNetwork;
  /** The random source for the test itself. */
  readonly random: SeededRandom;
  /** What the brokers logged at level `warn` and above, oldest first. */
  readonly logged: string[] = [];
  readonly #logger: Logger = recordingLogger(this.logged);
  /** The fatal storage error of the current process, if any. */
  fatal: Error | undefined;
  readonly #options: ClusterOptions;
  readonly #host: string;
  #disk: SimulatedDisk;
  #running: RunningBrokers | undefined;
  #clock: SimulatedProcessClock | undefined;

  constructor(options: ClusterOptions = {}) {
    this.#options = options;
    this.scheduler = options.shared?.scheduler ?? SimulatedScheduler.fromSeed(options.seed ?? 1);
    this.random = this.scheduler.random.fork();
    this.#disk = new SimulatedDisk({ scheduler: this.scheduler });
    this.network = options.shared?.network ?? new SimulatedNetwork({ scheduler: this.scheduler });
    this.#host = `${options.shared?.hostPrefix ?? ''}${BROKER_HOST}`;
  }

  /** The current process's disk, for injecting faults and setting its capacity. */
  get disk(): SimulatedDisk {
    return this.#disk;
  }

  /** The running process. */
  get running(): RunningBrokers {
    assert(this.#running !== undefined, 'the brokers are not running');
    return this.#running;
  }

  /** True if the process has started and is serving. */
  get alive(): boolean {
    return this.#running !== undefined;
  }

  /** True if no process is running or starting. */
  get down(): boolean {
    return this.#clock === undefined;
  }

  /** The simulated time, in ms since the Unix epoch. */
  now(): number {
    return this.scheduler.clock.now();
  }

  /** Starts the process. Rejects if startup fails. */
  async start(): Promise<void> {
    assert(this.#clock === undefined, 'a process is already running');
    const clock = this.scheduler.clock.forProcess();
    this.#clock = clock;
    this.fatal = undefined;
    const { config, errors } = parseBrokerConfig('', [
      ...(this.#options.defaults === true ? [] : TEST_CONFIG),
      ...(this.#options.config ?? []),
    ]);
    assert.deepEqual(errors, []);
    try {
      const running = await startBrokers({
        runtime: {
          clock,
          random: this.scheduler.random.fork(),
          disk: this.#options.wrapDisk?.(this.#disk) ?? this.#disk,
          network: this.network.host(this.#host),
          threads: false,
          ...(this.#options.readUrl && { readUrl: this.#options.readUrl }),
        },
        dir: DATA_DIRECTORY,
        listen: { host: this.#host, port: PORT },
        brokers: this.#options.brokers ?? 1,
        durability: this.#options.durability ?? 'fsync',
        config,
        logger: this.#logger,
        verifiesFetches: true,
        loadSchemaValidator: this.#options.loadSchemaValidator,
        loadScheduler: this.#options.loadScheduler,
        loadMirrors: this.#options.loadMirrors,
        startupUsers: this.#options.startupUsers,
        createBackup: this.#options.createBackup,
        onFatal: (reason) => {
          if (this.#clock === clock) this.fatal ??= reason;
        },
      });
      if (this.#clock === clock) this.#running = running;
    } catch (error) {
      // A process that fails to start exits.
      if (this.#clock === clock) this.processCrash();
      throw error;
    }
  }

  /** Tries to start a second process on the same data directory, and returns the expected error. */
  async startSecond(): Promise<Error> {
    const { config } = parseBrokerConfig('', TEST_CONFIG);
    try {
      await startBrokers({
        runtime: {
          clock: this.scheduler.clock.forProcess(),
          random: this.random.fork(),
          disk: this.#disk,
          network: this.network.host('second'),
        },
        dir: DATA_DIRECTORY,
        listen: { host: 'second', port: PORT },
        brokers: 1,
        durability: 'fsync',
        config,
        logger: silentLogger(),
        onFatal: () => {},
      });
    } catch (error) {
      return error as Error;
    }
    throw new assert.AssertionError({ message: 'a second process started on the same data directory' });
  }

  /** Shuts down gracefully. */
  async stop(): Promise<void> {
    const { running } = this;
    const clock = this.#clock;
    await running.stop();
    if (this.#clock === clock) this.#killProcess();
    // The next process finds the disk as this one left it.
    this.#disk.processCrash();
    this.#disk = this.#disk.restart();
  }

  /** Kills the process. Unsynced writes survive in the page cache. */
  processCrash(): void {
    this.#killProcess();
    this.#disk.processCrash();
    this.#disk = this.#disk.restart();
  }

  /** Simulates a power failure. Unsynced writes are partly or completely lost. */
  powerCut(): void {
    this.#killProcess();
    this.#disk.powerCut();
    this.#disk = this.#disk.restart();
  }

  #killProcess(): void {
    this.#clock?.kill();
    this.#clock = undefined;
    this.#running = undefined;
    this.network.crash(this.#host);
  }

  /** Connects to the broker with this zero-based index. */
  connect(broker = 0, host = CLIENT_HOST): Promise<SimulatedClient> {
    return SimulatedClient.connect(this.network.host(host), this.address(broker));
  }

  address(broker = 0): Address {
    return { host: this.#host, port: PORT + broker };
  }

  getRack(): string {
    return '';
  }

  /** Returns the zero-based index of the broker with this ID. */
  indexOf(brokerId: number): number {
    return this.running.brokers.findIndex((broker) => broker.id === brokerId);
  }

  /** Waits for simulated time to pass. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.scheduler.clock.setTimer(ms, resolve);
    });
  }
}

/**
 * Starts a cluster, runs `body` in the simulation, and shuts the cluster down gracefully if it is still
 * running.
 */
export async function simulate(
  options: ClusterOptions,
  body: (cluster: SimulatedCluster) => Promise<void>,
): Promise<void> {
  const cluster = new SimulatedCluster(options);
  const runAll = async (): Promise<void> => {
    await cluster.start();
    await body(cluster);
    if (cluster.alive && cluster.fatal === undefined) await cluster.stop();
  };
  try {
    await cluster.scheduler.run(runAll());
  } catch (error) {
    for (const line of cluster.logged) process.stderr.write(`${line}\n`);
    throw error;
  }
}

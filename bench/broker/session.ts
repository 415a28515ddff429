// A started server on which the rows of `npm run bench -- broker` are measured one after another.
//
// Invariants:
// - The sessions of a run take turns. Only one has a load, and their rounds alternate.
// - Each round starts after `settle`, so it does not pay for the dirty pages or CPU work of an earlier one.
// - A load that is sized in seconds takes about that long on every system, which bounds the run's duration.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Mutex } from '@moldau/primitives';
import { run } from '../child.ts';
import { createTopic } from '../load/create-topic.ts';
import type { JavaLoad } from '../load/java.ts';
import type { LibrdkafkaLoad, Pace, PacedLatency } from '../load/librdkafka.ts';
import type { LoadJvm } from '../load/load-jvm.ts';
import { coresInUse, startCoreMeter } from '../machine.ts';
import type { Values } from '../measurement.ts';
import {
  compilerThreads,
  cpuSeconds,
  pin,
  pinThreads,
  startThreadMeter,
} from '../../test/harness/process-tree.ts';
import { mergeBacklog } from '../merge-backlog.ts';
import { warmPages } from '../page-warming.ts';
import { log, number } from '../report.ts';
import { isCluster, isKafka, LOAD_CORE, SERVER_CORE, type Server, type System } from '../systems/system.ts';
import { PACED_RATE, RECORD_BYTES } from './limits.ts';
import { untilSteady } from './steady-state.ts';

/** One workload of the report. */
export interface Row {
  /** The name in `--rows` and in the result file. */
  readonly id: string;
  readonly title: string;
  readonly usesJava?: true;
  /** Also runs on Kafka with fsync, and on Moldau without it. */
  readonly comparesDurability?: true;
  /** Runs before the warm-up. */
  readonly needsFreshServer?: true;
  measure(session: Session): Promise<void>;
}

/** The load generators and options that all sessions of a run share. */
export interface Setup {
  readonly java: JavaLoad;
  readonly jvm: LoadJvm;
  readonly librdkafka: LibrdkafkaLoad;
  /** A file with one compressible record per line. */
  readonly eventsFile: string;
  /** A directory on the servers' disk. */
  readonly dataDir: string;
  readonly rounds: number;
  readonly scale: number;
  /** Held by the session whose turn it is. */
  readonly turn: Mutex;
  /** Returns a system that starts the same server with `npm start`, or undefined if there is none. */
  throughNpm(system: System): System | undefined;
  /** Returns the checkout whose consumer and connectors run against a system. */
  checkoutOf(system: System): string;
  /** Starts OpenSearch unless it is running, and returns its port. */
  startSearch(): Promise<number>;
}

/** The default delay of 3 s would count as idle time in the rows with a Java consumer. */
const CONFIGS = ['group.initial.rebalance.delay.ms=0'];
const SYNC_TIMEOUT_MS = 60_000;
const SETTLE_TIMEOUT_MS = 3_000;
const SETTLE_SAMPLE_MS = 200;
const SETTLED_CORES = 0.3;
const THROUGHPUT_SECONDS = 2;
/** Three JVMs on one core can need minutes. */
const WARM_UP_LIMIT_SECONDS = 240;
const LATENCY_SECONDS = 6;
const MIN_RECORDS = 1_000;
const GIGABYTE = 1e9;

export class Session {
  readonly system: System;
  readonly setup: Setup;
  /** The server's data directory. */
  readonly dir: string;
  server: Server;
  /** The current round, from 1. Values that are recorded outside `eachRound` belong to round 1. */
  round = 1;
  onValues: (values: Values, round: number) => void = () => {};
  readonly #results = new Map<string, unknown>();
  #endTurn: () => void = () => {};

  private constructor(system: System, setup: Setup, dir: string, server: Server) {
    this.system = system;
    this.setup = setup;
    this.dir = dir;
    this.server = server;
  }

  static async start(system: System, setup: Setup, dir: string): Promise<Session> {
    return new Session(system, setup, dir, await system.start(dir, () => CONFIGS));
  }

  /** Kills the server, and starts an empty one with further configs. The topics of earlier rows are gone. */
  async replaceServer(configs: (port: number) => readonly string[]): Promise<void> {
    await this.server.stop(0);
    rmSync(this.dir, { recursive: true });
    mkdirSync(this.dir);
    this.server = await this.system.start(this.dir, (port) => [...CONFIGS, ...configs(port)]);
  }

  get address(): string {
    return this.server.address;
  }

  /** Limits are measured beside this checkout's durable brokers only. */
  get measuresLimits(): boolean {
    return !isKafka(this.system.name) && !/before|-os$/.test(this.system.name);
  }

  /** The load of the latency rows. */
  get pace(): Pace {
    const seconds = Math.ceil(LATENCY_SECONDS * this.setup.scale);
    return { perSecond: PACED_RATE, recordSize: RECORD_BYTES, warmupSeconds: 1, seconds };
  }

  scaled(records: number): number {
    return Math.max(MIN_RECORDS, Math.ceil(records * this.setup.scale));
  }

  record(values: Values): void {
    this.onValues(values, this.round);
  }

  /** Runs `work` only the first time that it is called with this key. */
  async once<T>(key: string, work: () => Promise<T>): Promise<T> {
    if (!this.#results.has(key)) this.#results.set(key, await work());
    return this.#results.get(key) as T;
  }

  /** Runs `work` in this session's turns. `eachRound` lets the other sessions run before each round. */
  async inTurns(work: () => Promise<void>): Promise<void> {
    this.#endTurn = await this.setup.turn.acquire();
    try {
      await work();
    } finally {
      this.#endTurn();
    }
  }

  /** Returns the bytes that wait for a merge, or undefined if the system reports none. */
  async mergeBacklog(): Promise<number | undefined> {
    const { storage } = this.server;
    return storage === undefined ? undefined : await mergeBacklog(storage.httpPorts);
  }

  /** Records the values of each round, and a cluster's merge backlog at its end. */
  eachRound(measure: () => Promise<Values>, rounds?: number): Promise<void> {
    return this.#runRounds(async () => {
      const values = await measure();
      const backlogBytes = await this.mergeBacklog();
      return backlogBytes === undefined ? values : { ...values, backlogMegabytes: backlogBytes / 1e6 };
    }, rounds);
  }

  async #runRounds(measure: () => Promise<Values>, rounds = this.setup.rounds): Promise<void> {
    try {
      for (this.round = 1; this.round <= rounds; this.round++) {
        this.#endTurn();
        this.#endTurn = await this.setup.turn.acquire();
        await this.settle();
        this.record(await measure());
      }
    } finally {
      this.round = 1;
    }
  }

  /**
   * Measures a limit, if `measuresLimits` is true.
   * @param rounds by default those of the run
   */
  async limit(probe: () => Promise<Values>, rounds?: number): Promise<void> {
    if (this.measuresLimits) await this.#runRounds(probe, rounds);
  }

  /** Writes all dirty pages to the device, and waits briefly for both cores to become idle. */
  async settle(): Promise<void> {
    await run(['sync', '-f', this.setup.dataDir], { timeoutMs: SYNC_TIMEOUT_MS });
    const deadline = performance.now() + SETTLE_TIMEOUT_MS * Math.min(1, this.setup.scale);
    while (performance.now() < deadline) if ((await coresInUse(SETTLE_SAMPLE_MS)) < SETTLED_CORES) return;
  }

  /** Waits for work that a timer starts. A smoke test waits less. */
  wait(ms: number): Promise<void> {
    return delay(ms * Math.min(1, this.setup.scale));
  }

  /** Creates the topic unless this session already has, and returns its name. */
  createTopic(topic: string, partitions: number): Promise<string> {
    return this.once(`topic ${topic}`, async () => {
      await createTopic(this.address, topic, partitions);
      return topic;
    });
  }

  /** Runs a load and adds the utilization of both cores to its values. */
  async withCores(load: () => Promise<Values>): Promise<Values> {
    const busy = startCoreMeter();
    const values = await load();
    return { ...values, serverCore: 100 * busy(SERVER_CORE), loadCore: 100 * busy(LOAD_CORE) };
  }

  /**
   * Like `withCores`, and adds the brokers' CPU time per GB until they have settled.
   * @param writtenBytes how much the load adds to the page cache
   */
  async withCpu(records: number, load: () => Promise<Values>, writtenBytes = 0): Promise<Values> {
    let readCpu = (): number => 0;
    const values = await this.withWarmPages(writtenBytes, () => {
      readCpu = this.startCpuMeter();
      return this.withCores(load);
    });
    await this.settle();
    return { ...values, cpuSecondsPerGb: readCpu() / ((records * RECORD_BYTES) / GIGABYTE) };
  }

  /** Returns a function that gives the brokers' CPU seconds since this call. */
  startCpuMeter(): () => number {
    const before = cpuSeconds(this.server.pids());
    return () => cpuSeconds(this.server.pids()) - before;
  }

  /** Runs a load that writes `bytes`. A cluster's services or replicas store them three times. */
  withWarmPages(bytes: number, load: () => Promise<Values>): Promise<Values> {
    if (bytes === 0) return load();
    return warmPages(this.setup.dataDir, isCluster(this.system.name) ? 3 * bytes : bytes)(load);
  }

  /**
   * Warms up with a load at full speed, and then measures it in each round. The rate of each run determines
   * the size of the next one.
   * @param firstRecords the size of the first run
   * @returns the number of records in all runs
   */
  async atFullSpeed(firstRecords: number, load: (records: number) => Promise<Values>): Promise<number> {
    let total = 0;
    let rate: number | undefined;
    const size = (): number => this.scaled(rate === undefined ? firstRecords : rate * THROUGHPUT_SECONDS);
    const runLoad = async (records: number): Promise<Values> => {
      const values = await load(records);
      total += records;
      rate = values.recordsPerSecond!;
      return values;
    };
    await this.whenWarm(
      () => {
        const records = size();
        return this.withCpu(records, () => runLoad(records), records * RECORD_BYTES);
      },
      () => runLoad(size()),
    );
    return total;
  }

  /**
   * Repeats a load until the JIT compilers are idle, and then measures it in each round.
   * @param warmUp the same load without its preparations
   * @param limitSeconds the longest warm-up at full scale
   */
  async whenWarm(
    measure: () => Promise<Values>,
    warmUp = measure,
    limitSeconds = WARM_UP_LIMIT_SECONDS,
  ): Promise<void> {
    const { server, setup } = this;
    const compilers = (): number[] => compilerThreads([...server.pids(), ...setup.jvm.pids()]);
    const withCompilers = async (load: () => Promise<Values>) => {
      const [compilerSeconds, startMs] = [startThreadMeter(compilers()), performance.now()];
      const values = await load();
      const seconds = (performance.now() - startMs) / 1000;
      return { values, compilerCore: (100 * compilerSeconds()) / seconds, seconds };
    };
    // The JIT compilers finish sooner if they may use both cores.
    pinThreads(compilers(), `${SERVER_CORE},${LOAD_CORE}`);
    try {
      await untilSteady(limitSeconds * Math.min(1, setup.scale) ** 2, async () => {
        const { values, ...trial } = await withCompilers(warmUp);
        const rate = values.recordsPerSecond ?? values.transactionsPerSecond ?? 0;
        log(`    ${this.system.name}: warm-up: ${number(rate, 0)}/s, JIT ${number(trial.compilerCore, 0)}%`);
        return { ...trial, recordsPerSecond: rate };
      });
    } finally {
      pin(server.pids(), SERVER_CORE);
      pin(setup.jvm.pids(), LOAD_CORE);
    }
    await this.eachRound(async () => {
      const { values, compilerCore } = await withCompilers(measure);
      return { ...values, compilerCore };
    });
  }

  /** Measures a paced load. */
  latency(load: () => Promise<PacedLatency>): Promise<Values> {
    return this.withCores(async () => {
      const { endToEnd, acknowledged } = await load();
      return {
        endToEndP50: endToEnd.p50,
        endToEndP99: endToEnd.p99,
        acknowledgedP50: acknowledged.p50,
        acknowledgedP99: acknowledged.p99,
      };
    });
  }

  /** Returns a directory for a second server. */
  get otherDir(): string {
    return join(this.setup.dataDir, 'other');
  }
}

/** The Java producer's defaults are five requests per broker, each with a 16 KB batch for each partition. */
export const JAVA_REQUESTS = 5;
export const JAVA_BATCH_RECORDS = 15;

/** Produces with the Java client's default configs. */
export async function produceWithJava(session: Session, topic: string, records: number): Promise<Values> {
  const load = { topic, records, recordSize: RECORD_BYTES, warmupRecords: 0 };
  const { recordsPerSecond } = await session.setup.java.produce(session.address, load);
  return { recordsPerSecond };
}

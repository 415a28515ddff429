// A started server on which the rows of `npm run bench -- targets` are measured one after another.
//
// Invariants:
// - Each round starts after `settle`, so it does not pay for the dirty pages or CPU work of an earlier one.
// - A load that is sized in seconds takes about that long on every system, which bounds the run's duration.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { run } from '../child.ts';
import type { JavaLoad } from '../load/java.ts';
import type { LibrdkafkaLoad, Pace, PacedLatency } from '../load/librdkafka.ts';
import type { LoadJvm } from '../load/load-jvm.ts';
import { coresInUse, startCoreMeter } from '../machine.ts';
import type { Values } from '../measurement.ts';
import { compilerThreads, pin, pinThreads, startThreadMeter } from '../../test/harness/process-tree.ts';
import { log, number } from '../report.ts';
import { withCpu } from '../scenarios/scenario.ts';
import { isKafka, LOAD_CORE, SERVER_CORE, type Server, type System } from '../systems/system.ts';
import { PACED_RATE, RECORD_BYTES } from './limits.ts';
import { type Trial, untilSteady } from './steady-state.ts';

/** One workload of the report. */
export interface Row {
  /** The name in `--rows` and in the result file. */
  readonly id: string;
  readonly title: string;
  readonly usesJava?: true;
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
  /** Returns a system that starts the same server with `npm start`, or undefined if there is none. */
  throughNpm(system: System): System | undefined;
}

/** The default delay of 3 s would count as idle time in the rows with a Java consumer. */
const CONFIGS = ['group.initial.rebalance.delay.ms=0'];
const SYNC_TIMEOUT_MS = 60_000;
const SETTLE_TIMEOUT_MS = 3_000;
const SETTLE_SAMPLE_MS = 200;
const SETTLED_CORES = 0.3;
const THROUGHPUT_SECONDS = 4;
const WARM_UP_RUN_SECONDS = 2;
const WARM_UP_LIMIT_SECONDS = 15;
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

  private constructor(system: System, setup: Setup, dir: string, server: Server) {
    this.system = system;
    this.setup = setup;
    this.dir = dir;
    this.server = server;
  }

  static async start(system: System, setup: Setup, dir: string): Promise<Session> {
    return new Session(system, setup, dir, await system.start(dir, () => CONFIGS));
  }

  get address(): string {
    return this.server.address;
  }

  /** Whether the targets apply to this system. Limits are measured only for such systems. */
  get hasTargets(): boolean {
    return !isKafka(this.system.name) && !this.system.name.includes('before');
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

  async eachRound(measure: () => Promise<Values>, rounds = this.setup.rounds): Promise<void> {
    try {
      for (this.round = 1; this.round <= rounds; this.round++) {
        await this.settle();
        this.record(await measure());
      }
    } finally {
      this.round = 1;
    }
  }

  /**
   * Measures a limit, if the targets apply to this system.
   * @param rounds one is enough if no target depends on the limit
   */
  async limit(probe: () => Promise<Values>, rounds?: number): Promise<void> {
    if (this.hasTargets) await this.eachRound(probe, rounds);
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
      await using kafka = connect({ brokers: [this.address] });
      const replicationFactor = (await kafka.admin.cluster.describe()).brokers.length;
      await kafka.admin.topics.create({ topic, partitions, replicationFactor });
      // Wait for every leader. If Kafka rejects a producer's first batch while the leader starts, it may
      // accept the second one, and then rejects every retry of the first as out of order.
      const ends = Array.from(
        { length: partitions },
        (_, partition) => ({ topic, partition, at: 'latest' }) as const,
      );
      (await kafka.admin.offsets.list(ends)).orThrow();
      return topic;
    });
  }

  /** Runs a load and adds the utilization of both cores to its values. */
  async withCores(load: () => Promise<Values>): Promise<Values> {
    const busy = startCoreMeter();
    const values = await load();
    return { ...values, serverCore: 100 * busy(SERVER_CORE), loadCore: 100 * busy(LOAD_CORE) };
  }

  /** Like `withCores`, and adds the brokers' CPU time per GB until they have settled. */
  async withCpu(records: number, load: () => Promise<Values>): Promise<Values> {
    const { result, cpu } = await withCpu(this.server, async () => {
      const values = await this.withCores(load);
      await this.settle();
      return values;
    });
    return { ...result, cpuSecondsPerGb: cpu / ((records * RECORD_BYTES) / GIGABYTE) };
  }

  /**
   * Warms up with a load at full speed, and then measures it in each round. The rate of each run determines
   * the size of the next one.
   * @param firstRecords the size of the first run
   * @returns the number of records in all runs
   */
  async atFullSpeed(firstRecords: number, load: (records: number) => Promise<Values>): Promise<number> {
    const { server, setup } = this;
    let total = 0;
    let rate: number | undefined;
    const sized = (seconds: number): number =>
      this.scaled(rate === undefined ? firstRecords : rate * seconds);
    const runLoad = async (records: number): Promise<Values & Trial> => {
      const compilerSeconds = startThreadMeter(compilerThreads([...server.pids(), ...setup.jvm.pids()]));
      const start = performance.now();
      const values = await load(records);
      const seconds = (performance.now() - start) / 1000;
      total += records;
      rate = values.recordsPerSecond!;
      return {
        ...values,
        recordsPerSecond: rate,
        compilerCore: (100 * compilerSeconds()) / seconds,
        seconds,
      };
    };
    await this.#withFreeCompilers(() =>
      untilSteady(WARM_UP_LIMIT_SECONDS * Math.min(1, setup.scale), async () => {
        const trial = await runLoad(sized(WARM_UP_RUN_SECONDS));
        log(
          `    warm-up: ${number(trial.recordsPerSecond, 0)} records/s, JIT ${number(trial.compilerCore, 0)}%`,
        );
        return trial;
      }),
    );
    await this.eachRound(() => {
      const records = sized(THROUGHPUT_SECONDS);
      return this.withCpu(records, async () => {
        const { seconds: _, ...values } = await runLoad(records);
        return values;
      });
    });
    return total;
  }

  /** Lets the JIT compilers use both cores during `work`, so that they finish sooner. */
  async #withFreeCompilers(work: () => Promise<void>): Promise<void> {
    const { server, setup } = this;
    pinThreads(compilerThreads([...server.pids(), ...setup.jvm.pids()]), `${SERVER_CORE},${LOAD_CORE}`);
    try {
      await work();
    } finally {
      pin(server.pids(), SERVER_CORE);
      pin(setup.jvm.pids(), LOAD_CORE);
    }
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

// A scenario takes a few measurements on a fresh server with an empty data directory.
//
// Within a round, each scenario runs on all systems in sequence. Compared values are therefore taken minutes
// apart, and a change in machine speed affects all systems alike.
import { mkdirSync, rmSync } from 'node:fs';
import type { JavaLoad, ProduceResult } from '../load/java.ts';
import type { LibrdkafkaLoad } from '../load/librdkafka.ts';
import type { Group, Measurement, Metric, Values } from '../measurement.ts';
import { cpuSeconds, memory } from '../../test/harness/process-tree.ts';
import type { ConfigsForPort, Server, System } from '../systems/system.ts';

/** The context that every scenario receives. */
export interface Bench {
  readonly java: JavaLoad;
  /** Returns the librdkafka load generator. Throws with the reason if it could not be built. */
  readonly librdkafka: () => LibrdkafkaLoad;
  /** The server's data directory, which is emptied before and after each scenario. */
  readonly dataDir: string;
  /** Other ways to start Moldau, by row name. */
  readonly otherStarts: Readonly<Record<string, System>>;
  /** Multiplier for the workload sizes. 1 in a full run. */
  readonly scale: number;
  readonly isSelected: (group: Group) => boolean;
}

export interface Scenario {
  readonly name: string;
  /** The scenario runs if any of these groups is selected. */
  readonly groups: readonly Group[];
  readonly run: (system: System, bench: Bench) => Promise<Measurement[]>;
}

const MEGABYTE = 1e6;
const GIGABYTE = 1e9;

/** Returns the `run` of a scenario that measures one new server. */
export const onNewServer =
  (
    measure: (server: Server, bench: Bench) => Promise<Measurement[]>,
    configs?: ConfigsForPort,
  ): Scenario['run'] =>
  (system, bench) =>
    withNewServer(system, bench.dataDir, (server) => measure(server, bench), configs);

/** Runs `body` with an empty data directory and always removes the directory afterwards. */
export async function withDataDir<T>(dir: string, body: () => Promise<T>): Promise<T> {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  try {
    return await body();
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Like `withServer`, on a data directory that is empty at the start and is removed at the end. */
export function withNewServer<T>(
  system: System,
  dir: string,
  body: (server: Server) => Promise<T>,
  configs?: ConfigsForPort,
): Promise<T> {
  return withDataDir(dir, () => withServer(system, dir, body, configs));
}

/**
 * Starts a server, runs `body` and stops the server. If the server died, that is reported instead of the
 * load's error.
 */
export async function withServer<T>(
  system: System,
  dir: string,
  body: (server: Server) => Promise<T>,
  configs?: ConfigsForPort,
): Promise<T> {
  const server = await system.start(dir, configs);
  try {
    const result = await body(server);
    server.check();
    return result;
  } catch (cause) {
    server.check();
    throw new Error(`${(cause as Error).message}\nThe end of the server's output:\n${server.tail()}`, {
      cause,
    });
  } finally {
    await server.stop();
  }
}

/** Runs a load and returns its result with the server's CPU seconds during the load. */
export async function withCpu<T>(
  server: Server,
  load: () => Promise<T>,
): Promise<{ result: T; cpu: number }> {
  const pids = server.pids();
  const before = cpuSeconds(pids);
  const result = await load();
  return { result, cpu: cpuSeconds(pids) - before };
}

/** Returns the values as the measurements of one row. */
export const rowOf = (group: Group, row: string, values: Values): Measurement[] =>
  (Object.entries(values) as [Metric, number][]).map(([metric, value]) => ({ group, row, metric, value }));

export const peakMegabytes = (server: Server): number => memory(server.pids()).peak / MEGABYTE;

/** Runs a load, which resolves to its records per second, and derives the throughput and the CPU cost. */
export async function throughput(
  server: Server,
  { recordSize, records }: { readonly recordSize: number; readonly records: number },
  load: () => Promise<number | ProduceResult>,
): Promise<Values> {
  const { result, cpu } = await withCpu(server, load);
  const recordsPerSecond = typeof result === 'number' ? result : result.recordsPerSecond;
  const cpuSecondsPerGb = cpu / ((records * recordSize) / GIGABYTE);
  return {
    recordsPerSecond,
    megabytesPerSecond: (recordsPerSecond * recordSize) / MEGABYTE,
    cpuSecondsPerGb,
    // A value well below 1 means that the load generator was the bottleneck, not the server.
    busyCores: (cpuSecondsPerGb * recordsPerSecond * recordSize) / GIGABYTE,
  };
}

// Record counts for each record size, enough for several seconds of a Java client on one core.
export interface RecordSize {
  readonly title: string;
  readonly bytes: number;
  readonly records: number;
}

export const KILOBYTE: RecordSize = { title: '1 KB', bytes: 1_024, records: 1_000_000 };
export const SIZES: readonly RecordSize[] = [
  { title: '100 B', bytes: 100, records: 4_000_000 },
  KILOBYTE,
  { title: '10 KB', bytes: 10_240, records: 120_000 },
];

/** Fraction of the records that are sent before the measurement starts. */
const WARMUP_FRACTION = 0.3;

export function produceAmount(
  size: RecordSize,
  scale: number,
): { readonly recordSize: number; readonly records: number; readonly warmupRecords: number } {
  const records = Math.ceil(size.records * scale);
  return { recordSize: size.bytes, records, warmupRecords: Math.floor(records * WARMUP_FRACTION) };
}

/** Enough for a JVM to compile its produce and fetch paths. */
const WARMUP_RECORDS = 400_000;

/** Returns the Java load that warms up a server. Its topic must exist. */
export const warmUpLoad = (scale: number) => ({
  topic: 'warmup',
  recordSize: KILOBYTE.bytes,
  records: Math.ceil(WARMUP_RECORDS * scale),
  warmupRecords: 0,
});

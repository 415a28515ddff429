// A scenario takes a few measurements on a fresh server with an empty data directory.
//
// Within a round, each scenario runs on all systems in sequence. Compared values are therefore taken minutes
// apart, and a change in machine speed affects all systems alike.
import { mkdirSync, rmSync } from 'node:fs';
import type { JavaLoad } from '../load/java.ts';
import type { LibrdkafkaLoad } from '../load/librdkafka.ts';
import type { Group, Measurement } from '../measurement.ts';
import { cpuSeconds } from '../../test/harness/process-tree.ts';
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

/** Derives the throughput and CPU measurements of a load. */
export function throughput(
  group: Group,
  row: string,
  load: { recordsPerSecond: number; recordSize: number; records: number; cpu: number },
): Measurement[] {
  const bytesPerSecond = load.recordsPerSecond * load.recordSize;
  const perGb = load.cpu / ((load.records * load.recordSize) / GIGABYTE);
  return [
    { group, row, metric: 'recordsPerSecond', value: load.recordsPerSecond },
    { group, row, metric: 'megabytesPerSecond', value: bytesPerSecond / MEGABYTE },
    { group, row, metric: 'cpuSecondsPerGb', value: perGb },
    // A value well below 1 means that the load generator was the bottleneck, not the server.
    { group, row, metric: 'busyCores', value: (perGb * bytesPerSecond) / GIGABYTE },
  ];
}

// Record counts for each record size, enough for several seconds of a Java client on one core.
export interface RecordSize {
  readonly title: string;
  readonly bytes: number;
  readonly records: number;
}

export const SIZES: readonly RecordSize[] = [
  { title: '100 B', bytes: 100, records: 4_000_000 },
  { title: '1 KB', bytes: 1_024, records: 1_000_000 },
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

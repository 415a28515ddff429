// The benchmarks' metrics. A sample is one value of one metric, for one row, system and round.
import type { SystemName } from './systems/system.ts';

interface MetricInfo {
  readonly title: string;
  readonly unit: string;
  readonly better: 'higher' | 'lower';
  readonly digits: number;
}

/** All metrics, in table order. The keys are stored in the result files. */
export const METRICS = {
  recordsPerSecond: { title: 'throughput', unit: 'records/s', better: 'higher', digits: 0 },
  cpuSecondsPerGb: { title: 'server CPU', unit: 's per GB', better: 'lower', digits: 2 },
  cpuMicrosPerRecord: { title: 'server CPU', unit: 'µs per record', better: 'lower', digits: 1 },
  cpuMicrosPerBatch: { title: 'server CPU', unit: 'µs per batch', better: 'lower', digits: 2 },
  workerMicrosPerRecord: { title: 'worker CPU', unit: 'µs per record', better: 'lower', digits: 1 },
  brokerCpu: { title: 'server CPU', unit: '% of a core', better: 'lower', digits: 1 },
  consumerCpu: { title: 'consumer CPU', unit: '% of a core', better: 'lower', digits: 1 },
  busyCores: { title: 'server busy', unit: 'cores', better: 'lower', digits: 2 },
  endToEndP50: { title: 'end to end p50', unit: 'ms', better: 'lower', digits: 2 },
  endToEndP99: { title: 'end to end p99', unit: 'ms', better: 'lower', digits: 2 },
  acknowledgedP50: { title: 'acknowledged p50', unit: 'ms', better: 'lower', digits: 2 },
  acknowledgedP99: { title: 'acknowledged p99', unit: 'ms', better: 'lower', digits: 2 },
  transactionsPerSecond: { title: 'transactions', unit: 'per second', better: 'higher', digits: 0 },
  takeOverMs: { title: 'write outage', unit: 'ms', better: 'lower', digits: 0 },
  dollarsPerTb: { title: 'request cost', unit: '$ per TB', better: 'lower', digits: 2 },
  putsPerGb: { title: 'objects written', unit: 'per GB', better: 'lower', digits: 0 },
  walMegabytesPerGb: { title: 'PostgreSQL WAL', unit: 'MB per GB', better: 'lower', digits: 0 },
  backlogMegabytes: { title: 'merge backlog', unit: 'MB', better: 'lower', digits: 0 },
  backlogGrowth: { title: 'growth of the merge backlog', unit: '% of the load', better: 'lower', digits: 1 },
  steadyRecordsPerSecond: {
    title: 'throughput without pauses',
    unit: 'records/s',
    better: 'higher',
    digits: 0,
  },
  idleMegabytes: { title: 'memory idle', unit: 'MB', better: 'lower', digits: 0 },
  residentMegabytes: { title: 'memory', unit: 'MB', better: 'lower', digits: 0 },
  peakMegabytes: { title: 'memory peak', unit: 'MB', better: 'lower', digits: 0 },
  deviceBytesPerByte: { title: 'written to the device', unit: 'bytes per byte', better: 'lower', digits: 2 },
  storeReadMegabytesPerSecond: { title: 'read from the store', unit: 'MB/s', better: 'higher', digits: 0 },
  serverCore: { title: 'server core', unit: '% busy', better: 'lower', digits: 0 },
  loadCore: { title: 'client core', unit: '% busy', better: 'lower', digits: 0 },
  compilerCore: { title: 'JIT compilers of the JVMs', unit: '% of a core', better: 'lower', digits: 0 },
  // The remaining metrics are physical limits, which broker/limits.ts measures.
  limitRecordsPerSecond: { title: 'limit', unit: 'records/s', better: 'higher', digits: 0 },
  syncMs: { title: 'write and fdatasync', unit: 'ms', better: 'lower', digits: 2 },
  postgresCommitMs: { title: 'commit through PostgreSQL', unit: 'ms', better: 'lower', digits: 1 },
  objectCommitMs: { title: 'commit through an object', unit: 'ms', better: 'lower', digits: 1 },
  bareRecordsPerSecond: {
    title: 'bare loop with the same bytes in flight',
    unit: 'records/s',
    better: 'higher',
    digits: 0,
  },
  rawGetMegabytesPerSecond: { title: 'raw GET', unit: 'MB/s', better: 'higher', digits: 0 },
  rawPutMegabytesPerSecond: { title: 'raw PUT', unit: 'MB/s', better: 'higher', digits: 0 },
  bareP50: { title: 'bare commit loop p50', unit: 'ms', better: 'lower', digits: 2 },
  bareP99: { title: 'bare commit loop p99', unit: 'ms', better: 'lower', digits: 2 },
  bareCallP99: { title: 'single call p99', unit: 'ms', better: 'lower', digits: 2 },
  bareNodeMegabytes: { title: 'empty Node.js process', unit: 'MB', better: 'lower', digits: 0 },
} as const satisfies Record<string, MetricInfo>;

export type Metric = keyof typeof METRICS;

/** Returns a metric's title and unit, as a report's tables have them. */
export const metricName = (metric: Metric): string => `${METRICS[metric].title}, ${METRICS[metric].unit}`;

/** The values that one load measured. */
export type Values = Readonly<Partial<Record<Metric, number>>>;

export interface Sample {
  /** The id of the workload, such as `java-1`. */
  readonly row: string;
  readonly metric: Metric;
  readonly value: number;
  readonly system: SystemName;
  readonly round: number;
}

/** A scenario that did not finish. */
export interface Failure {
  readonly scenario: string;
  readonly system: SystemName;
  readonly round: number;
  readonly reason: string;
}

export function median(values: readonly number[]): number {
  if (values.length === 0) throw new RangeError('cannot take the median of no values');
  const sorted = values.toSorted((a, b) => a - b);
  const upper = sorted[Math.floor(sorted.length / 2)] ?? 0;
  const lower = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  return (lower + upper) / 2;
}

/** @param fraction 0.99 for the 99th percentile */
export function percentile(values: readonly number[], fraction: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) * fraction)]!;
}

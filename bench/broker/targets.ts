// Moldau's performance targets, and their evaluation against the samples of a run.
import { median, type Metric, METRICS, type Sample } from '../measurement.ts';
import type { SystemName } from '../systems/system.ts';

/** A value that Moldau has to reach: a constant, or a multiple of another measurement. */
interface Bound {
  /** Describes the bound in the report. */
  readonly text: string;
  readonly factor: number;
  /** The measurement that `factor` multiplies. Omitted fields are those of the target. */
  readonly of?: { readonly row?: string; readonly metric?: Metric; readonly system?: SystemName };
}

interface Target {
  /** The ID of a row. */
  readonly row: string;
  readonly metric: Metric;
  readonly system: SystemName;
  /** The target is met if any bound is reached. The metric determines whether higher or lower is better. */
  readonly bounds: readonly Bound[];
}

const times = (factor: number, what: string): string => (factor === 1 ? what : `${factor} × ${what}`);
const constant = (factor: number): Bound => ({ text: '', factor });
const relative = (factor: number, what: string, of: NonNullable<Bound['of']>): Bound => ({
  text: times(factor, what),
  factor,
  of,
});
const kafka = (factor: number): Bound => relative(factor, 'Kafka', { system: 'kafka' });
const limit = (factor: number): Bound => relative(factor, 'limit', { metric: 'limitRecordsPerSecond' });
const on =
  (system: SystemName) =>
  (row: string, metric: Metric, ...bounds: Bound[]): Target => ({ row, metric, system, bounds });
const single = on('moldau');
const withoutFsync = on('moldau-os');
const cluster = on('moldau-cluster');
const loopback = on('moldau-loopback');

const BARE_SYNCS = relative(1.5, 'bare fdatasync', { metric: 'bareP99' });
const BARE_RATE = relative(0.8, 'bare loop', { metric: 'bareRecordsPerSecond' });
const cost = (row: string): Target => cluster(row, 'dollarsPerTb', constant(2.5));
const coldRead = (row: string): Target[] => [
  cluster(row, 'recordsPerSecond', relative(0.8, 'loopback', { system: 'moldau-loopback' })),
  loopback(row, 'recordsPerSecond', limit(0.7)),
];

const TARGETS: readonly Target[] = [
  single('awaiting-64', 'cpuMicrosPerRecord', kafka(0.8)),
  single('awaiting-64', 'residentMegabytes', constant(200)),
  single('tls-awaiting-64', 'acknowledgedP99', kafka(1.2)),
  single('tls-awaiting-64', 'cpuMicrosPerRecord', kafka(1)),
  single('tls-paced-32', 'endToEndP99', kafka(1.2)),
  single('java', 'recordsPerSecond', kafka(1)),
  single('java', 'cpuSecondsPerGb', kafka(0.8)),
  single('java-1', 'cpuSecondsPerGb', kafka(1)),
  single('zstd', 'cpuSecondsPerGb', kafka(1)),
  single('zstd', 'acknowledgedP50', kafka(1)),
  single('zstd', 'acknowledgedP99', kafka(1)),
  single('latency-java', 'endToEndP99', kafka(1), BARE_SYNCS),
  single('latency-librdkafka', 'endToEndP99', kafka(1), BARE_SYNCS),
  single('device', 'deviceBytesPerByte', constant(2.2)),
  single('device-1000', 'deviceBytesPerByte', constant(2.2)),
  single('idle-memory', 'idleMegabytes', kafka(0.5)),
  single('durable', 'recordsPerSecond', kafka(1)),
  single('durable', 'cpuSecondsPerGb', kafka(0.5)),
  single('consume', 'recordsPerSecond', kafka(1)),
  single('replay', 'recordsPerSecond', kafka(0.9)),
  single('wide-1000', 'brokerCpu', kafka(0.4)),
  single('wide-5000', 'brokerCpu', relative(1.5, '12 partitions', { row: 'wide-12' })),
  single('wide-5000-moldau', 'consumerCpu', relative(1.5, '12 partitions', { row: 'wide-12-moldau' })),
  withoutFsync('awaiting-64', 'cpuMicrosPerRecord', kafka(1)),
  withoutFsync('awaiting-1', 'acknowledgedP50', kafka(1)),
  withoutFsync('paced-32', 'endToEndP99', kafka(1)),
  withoutFsync('transactions-16', 'transactionsPerSecond', kafka(1)),
  ...['java', 'java-1', 'durable'].map((row) => withoutFsync(row, 'cpuSecondsPerGb', kafka(1))),
  cluster('cluster-librdkafka', 'recordsPerSecond', BARE_RATE),
  cost('cluster-librdkafka'),
  cluster('cluster-java', 'recordsPerSecond', BARE_RATE),
  cost('cluster-java'),
  cluster('cluster-16', 'recordsPerSecond', relative(1, 'Kafka', { system: 'kafka-cluster' })),
  cost('cluster-16'),
  cluster('cluster-latency', 'endToEndP99', relative(1.5, 'bare commit loop', { metric: 'bareP99' })),
  cost('cluster-latency'),
  ...coldRead('cold-read'),
  ...coldRead('cold-read-1000'),
  cluster('catch-up', 'endToEndP99', relative(1, 'without them', { row: 'cluster-latency' })),
  cluster('failover', 'takeOverMs', constant(3_000)),
];

/** Returns the value of each round. */
export function valuesOf(
  samples: readonly Sample[],
  { row, metric, system }: Pick<Sample, 'row' | 'metric' | 'system'>,
): number[] {
  return samples
    .filter((sample) => sample.row === row && sample.metric === metric && sample.system === system)
    .map(({ value }) => value);
}

/** Returns how many times better `value` is than `base`. Above 1 is better for every metric. */
export function advantage(metric: Metric, value: number, base: number): number {
  return METRICS[metric].better === 'higher' ? value / base : base / value;
}

export interface Verdict {
  readonly target: Target;
  /** The median of the rounds. */
  readonly value: number;
  /** The most lenient of the target's bounds. Undefined if the run lacks a measurement that decides it. */
  readonly bound: { readonly text: string; readonly value: number } | undefined;
  readonly outcome: 'met' | 'missed' | 'unknown';
  /** Some rounds reach the bound and others do not. */
  readonly roundsDisagree: boolean;
}

/** Evaluates the targets whose rows the run has measured. */
export function evaluateTargets(samples: readonly Sample[]): Verdict[] {
  return TARGETS.flatMap((target): Verdict[] => {
    const values = valuesOf(samples, target);
    if (values.length === 0) return [];
    const value = median(values);
    const bounds = target.bounds.flatMap(({ text, factor, of }) => {
      const bases = of === undefined ? [1] : valuesOf(samples, { ...target, ...of });
      return bases.length === 0 ? [] : [{ text, value: factor * median(bases) }];
    });
    const direction = METRICS[target.metric].better === 'higher' ? 1 : -1;
    const [bound] = bounds.toSorted((a, b) => direction * (a.value - b.value));
    const reaches = (each: number): boolean => bound !== undefined && direction * (each - bound.value) >= 0;
    if (!reaches(value) && bounds.length < target.bounds.length)
      return [{ target, value, bound: undefined, outcome: 'unknown', roundsDisagree: false }];
    const roundsDisagree = values.some((each) => reaches(each) !== reaches(value));
    return [{ target, value, bound, outcome: reaches(value) ? 'met' : 'missed', roundsDisagree }];
  });
}

// Renders the report of `npm run bench -- sustained`.
import { percentile } from '../measurement.ts';
import { backlogGrowth, type BacklogSample, isBacklogSteady } from '../merge-backlog.ts';
import { type Cells, number, page, table } from '../report.ts';
import { requestCost, type StoreCounts } from '../systems/latency-proxy.ts';

const INTERVALS = 10;
const MIN_RATE_FRACTION = 0.99;
const INTERVAL_HEADER = [
  'Until, s',
  'MB/s',
  'Backlog, MB: median',
  'max',
  'Rows',
  'Bulk, ms: p50',
  'p99',
  'Small, ms: p50',
  'p99',
  'Max RSS, MB',
  'Store, GB',
  'Cores',
];

export interface DatabaseTotals {
  readonly walBytes: number;
  /** Only those that wrote. */
  readonly transactions: number;
  /** PostgreSQL's estimate for the table `batches`. */
  readonly rows: number;
  readonly insertedRows: number;
}

/** One sample. Its counters only grow, and its latencies are those since the previous sample. */
export interface Totals extends BacklogSample, DatabaseTotals {
  readonly seconds: number;
  readonly requests: StoreCounts;
  readonly bulkLatencies: readonly number[];
  readonly smallLatencies: readonly number[];
  readonly residentBytes: number;
  readonly storeBytes: number;
  readonly eventLoopSeconds: number;
  /** The current cost of `zlib.crc32`, which shows how fast a shared machine is. It is not a counter. */
  readonly referenceSecondsPerGb: number;
  readonly cpuSeconds: Readonly<Record<string, number>>;
}

interface SustainedResult {
  readonly rate: number;
  readonly partitions: number;
  readonly seconds: number;
  readonly retention: number;
  readonly samples: readonly Totals[];
}

type Counter = (totals: Totals) => number;

export function sustainedReport(result: SustainedResult): string {
  const { rate, partitions, retention, samples } = result;
  const first = samples[0]!;
  const step = Math.ceil((samples.length - 1) / INTERVALS);
  const intervals: Cells[] = [];
  for (let i = 0; i < samples.length - 1; i += step)
    intervals.push(describeInterval(samples.slice(i, i + step + 1), first));
  const steady = samples.slice(Math.floor(samples.length / 3));
  const references = steady.map(({ referenceSecondsPerGb }) => referenceSecondsPerGb);
  return page(
    `One broker, ${rate} MB/s, ${partitions} partitions, ${retention} s of retention.`,
    `The load was **${isSustained(result) ? 'sustained' : 'not sustained'}**. ` +
      `The merge backlog grew by ${number(100 * (backlogGrowth(samples) ?? Number.NaN), 1)}% of the bytes written.`,
    table(INTERVAL_HEADER, intervals),
    'The costs are from the last two thirds of the run.',
    costTable(steady),
    `For reference, \`zlib.crc32\` took a median of ${number(percentile(references, 0.5), 2)} CPU seconds per GB.`,
  );
}

export function isSustained({ rate, seconds, samples }: SustainedResult): boolean {
  return isBacklogSteady(samples) && samples.at(-1)!.writtenBytes >= MIN_RATE_FRACTION * rate * 1e6 * seconds;
}

/** Returns a row of the report's first table. */
export function describeInterval(samples: readonly Totals[], startOfRun: Totals): Cells {
  const last = samples.at(-1)!;
  const backlogs = samples.map(({ backlogBytes }) => backlogBytes / 1e6);
  const latencies = (field: 'bulkLatencies' | 'smallLatencies'): string[] => {
    const all = samples.slice(1).flatMap((sample) => sample[field]);
    return [0.5, 0.99].map((fraction) => (all.length === 0 ? '' : number(percentile(all, fraction), 0)));
  };
  return [
    number(last.seconds - startOfRun.seconds, 0),
    number(
      perSecond(samples, ({ writtenBytes }) => writtenBytes / 1e6),
      1,
    ),
    number(percentile(backlogs, 0.5), 0),
    number(Math.max(...backlogs), 0),
    number(last.rows, 0),
    ...latencies('bulkLatencies'),
    ...latencies('smallLatencies'),
    number(Math.max(...samples.map(({ residentBytes }) => residentBytes / 1e6)), 0),
    number(last.storeBytes / 1e9, 1),
    number(
      perSecond(samples, ({ cpuSeconds }) => Object.values(cpuSeconds).reduce((a, b) => a + b)),
      2,
    ),
  ];
}

function costTable(samples: readonly Totals[]): string {
  const gigabytesPerSecond = perSecond(samples, ({ writtenBytes }) => writtenBytes / 1e9);
  const row = (title: string, counter: Counter): Cells => {
    const value = perSecond(samples, counter);
    return [
      title,
      ...[value, value / gigabytesPerSecond].map((each) =>
        each.toLocaleString('en', { maximumSignificantDigits: 3 }),
      ),
    ];
  };
  return table(
    ['Cost', 'Per second', 'Per GB'],
    [
      row("CPU seconds: the broker's event loop", ({ eventLoopSeconds }) => eventLoopSeconds),
      ...Object.keys(samples[0]!.cpuSeconds).map((name) =>
        row(`CPU seconds: ${name}`, ({ cpuSeconds }) => cpuSeconds[name]!),
      ),
      row('WAL, MB', ({ walBytes }) => walBytes / 1e6),
      row('Write transactions', ({ transactions }) => transactions),
      row('Rows inserted', ({ insertedRows }) => insertedRows),
      ...(['PUT', 'GET'] as const).flatMap((method) => [
        row(`${method} requests`, ({ requests }) => requests[method].requests),
        row(`${method}, MB`, ({ requests }) => requests[method].bytes / 1e6),
      ]),
      row('All requests, thousandths of a dollar', ({ requests }) => 1000 * requestCost(requests)),
    ],
  );
}

function perSecond(samples: readonly Totals[], counter: Counter): number {
  const first = samples[0]!;
  const last = samples.at(-1)!;
  return (counter(last) - counter(first)) / (last.seconds - first.seconds);
}

// Renders the client benchmark's report: one table per load, with rows by size and broker and one column per
// library. Each value is the median of the rounds, with the minimum and maximum. Rows in which Moldau's
// client is slower or uses more resources are listed again with the bottleneck.
import { median } from '../measurement.ts';
import { type Cells, number, page, table } from '../report.ts';
import type { LoadName, WorkerResult } from './worker.ts';

/** A core with at least this utilization is saturated. */
const SATURATED = 0.9;

/** A worker's result, with the broker's CPU seconds during the measurement. */
export type CellResult = WorkerResult & { readonly brokerCpuSeconds: number };

export interface ClientSample {
  readonly library: string;
  readonly system: string;
  readonly load: LoadName;
  readonly bytes: number;
  readonly round: number;
  readonly result: CellResult;
}

export interface ClientRun {
  readonly rounds: number;
  /** 1 for the full workload. */
  readonly scale: number;
  readonly samples: readonly ClientSample[];
  readonly failures: readonly string[];
}

interface Measure {
  readonly title: string;
  readonly extract: (result: CellResult, bytes: number) => number | undefined;
  readonly digits: number;
  /** Set if a slow broker also worsens this metric. */
  readonly bound?: 'speed';
  /** Undefined for metrics that only explain the others. */
  readonly better: 'higher' | 'lower' | undefined;
}

const MEASURES: readonly Measure[] = [
  {
    title: 'records/s',
    extract: (result) => result.records / result.seconds,
    digits: 0,
    better: 'higher',
    bound: 'speed',
  },
  {
    title: 'MB/s',
    extract: (result, bytes) => (result.records * bytes) / result.seconds / 1e6,
    digits: 1,
    better: 'higher',
    bound: 'speed',
  },
  { title: 'p50, ms', extract: (result) => result.p50, digits: 2, better: 'lower', bound: 'speed' },
  { title: 'p99, ms', extract: (result) => result.p99, digits: 2, better: 'lower', bound: 'speed' },
  {
    title: 'CPU s per million',
    extract: (result) => (result.cpuSeconds / result.records) * 1e6,
    digits: 1,
    better: 'lower',
  },
  { title: 'peak memory, MB', extract: (result) => result.peakBytes / 1e6, digits: 0, better: 'lower' },
  { title: 'client core, busy', extract: clientCore, digits: 2, better: undefined },
  { title: 'broker core, busy', extract: brokerCore, digits: 2, better: undefined },
];

const SUBJECT = 'moldau';

const TITLES: Readonly<Record<LoadName, string>> = {
  batches: 'Many records per call',
  pipelined: 'One record per call, 10,000 calls in flight',
  awaited: 'One record per call, each awaited',
  consume: 'Consuming from the beginning',
};

const METHOD =
  "The broker is pinned to one core and the library's process to the other. Topics have 6 " +
  'partitions, records have no key, and producers use acks=all.\n\n- KafkaJS and ' +
  "@platformatic/kafka have no linger, so each send is one request. Confluent's client is " +
  'idempotent and uses linger.ms=5 (0 when awaited).\n- The order of the libraries rotates with ' +
  'each cell and each round. Before each cell, the last library runs half of the load to warm up ' +
  'the broker, and that run is discarded.\n- A producer first sends a fifth of the records as a ' +
  'warm-up (3,000 for the awaited load). A consumer is timed from its first record.\n- CPU time ' +
  "is that of the library's process. Peak memory is the resident size.\n- Values are medians of " +
  "the rounds, with the minimum and maximum. The last column divides Moldau's value by the best " +
  'of the others. Above 1 is better for rates, and below 1 is better for everything else.\n- ' +
  'Core utilization shows the bottleneck: 1.00 means that the core was saturated.';

/** Renders the body of the report. */
export function clientReport(run: ClientRun): string {
  // Moldau's client is always the first column.
  const libraries = [...new Set(run.samples.map(({ library }) => library))].toSorted(
    (a, b) => Number(b === SUBJECT) - Number(a === SUBJECT) || (a < b ? -1 : 1),
  );
  const tables: string[] = [];
  const deficits: string[] = [];
  let rows = 0;
  for (const [load, loadSamples] of Map.groupBy(run.samples, (sample) => sample.load)) {
    const lines: Cells[] = [];
    for (const samples of Map.groupBy(loadSamples, ({ system, bytes }) => `${system} ${bytes}`).values()) {
      const [{ system, bytes }] = samples as [ClientSample, ...ClientSample[]];
      for (const measure of MEASURES) {
        const found = line(samples, libraries, measure);
        if (found === undefined) continue;
        if (measure.better !== undefined) rows += 1;
        if (found.deficit !== undefined) deficits.push(explainDeficit(samples, measure, found.deficit));
        lines.push([system, title(bytes), measure.title, ...found.cells]);
      }
    }
    tables.push(
      `## ${TITLES[load]}`,
      table(['broker', 'size', 'measure', ...libraries, 'ours / best'], lines),
    );
  }
  return page(
    `${run.rounds} ${run.rounds === 1 ? 'round' : 'rounds'}, amounts × ${run.scale}.`,
    `Worse than the best of the others in ${deficits.length} of ${rows} rows (bold).`,
    ...tables,
    deficits.length === 0 ? '' : `## Where Moldau's client is worse\n\n${deficits.join('\n')}`,
    run.failures.length === 0
      ? ''
      : `## Failures\n\n${run.failures.map((failure) => `- ${failure}`).join('\n')}`,
    `## Method\n\n${METHOD}`,
  );
}

/** Core utilization during a run, from 0 to 1. All threads of a library share one core. */
export interface BusyCores {
  /** Utilization of the library's core. */
  readonly client: number;
  /** Utilization of the broker's core. */
  readonly broker: number;
}

export function describeBottleneck({ client, broker }: BusyCores): string {
  const used = `client core ${client.toFixed(2)}`;
  if (client >= SATURATED) return `the client was the bottleneck (${used})`;
  const both = `${used}, broker core ${broker.toFixed(2)}`;
  return broker >= SATURATED
    ? `the broker was the bottleneck (${both})`
    : `neither was saturated; they waited for each other or for the disk (${both})`;
}

/** Returns whether the two ranges overlap, in which case the order of the medians may be due to chance. */
export function overlap(ours: readonly number[], others: readonly number[]): boolean {
  if (ours.length < 2 || others.length < 2) return false;
  return Math.max(...ours) >= Math.min(...others) && Math.min(...ours) <= Math.max(...others);
}

function clientCore({ cpuSeconds, seconds }: CellResult): number {
  return cpuSeconds / seconds;
}

function brokerCore({ brokerCpuSeconds, seconds }: CellResult): number {
  return brokerCpuSeconds / seconds;
}

function title(bytes: number): string {
  return bytes < 1024 ? `${bytes} B` : `${bytes / 1024} KB`;
}

/** One library's values for one row, one per round. */
interface Rounds {
  readonly library: string;
  readonly values: readonly number[];
}

interface Line {
  readonly cells: readonly string[];
  /** Undefined if Moldau's client is at least as good as the best of the others. */
  readonly deficit: { readonly ratio: number; readonly best: string; readonly overlaps: boolean } | undefined;
}

function getRounds(
  samples: readonly ClientSample[],
  library: string,
  extract: Measure['extract'],
): Rounds | undefined {
  const values = samples
    .filter((sample) => sample.library === library)
    .map(({ result, bytes }) => extract(result, bytes))
    .filter((value) => value !== undefined);
  return values.length === 0 ? undefined : { library, values };
}

function formatRounds({ values }: Rounds, digits: number): string {
  const middle = number(median(values), digits);
  if (values.length === 1) return middle;
  return `${middle} (${number(Math.min(...values), digits)} to ${number(Math.max(...values), digits)})`;
}

/** Builds one table row: each library's values and Moldau's ratio to the best of the others. */
function line(
  samples: readonly ClientSample[],
  libraries: readonly string[],
  measure: Measure,
): Line | undefined {
  const all = libraries.map((library) => getRounds(samples, library, measure.extract));
  if (all.every((rounds) => rounds === undefined)) return undefined;
  const cells = all.map((rounds) => (rounds === undefined ? '' : formatRounds(rounds, measure.digits)));
  const ours = all.find((rounds) => rounds?.library === SUBJECT);
  const others = all.filter((rounds) => rounds !== undefined && rounds !== ours);
  const sign = measure.better === 'higher' ? -1 : 1;
  const [best] = others.toSorted((a, b) => sign * (median(a!.values) - median(b!.values)));
  if (ours === undefined || best === undefined || measure.better === undefined) {
    return { cells: [...cells, ''], deficit: undefined };
  }
  const [mine, theirs] = [median(ours.values), median(best.values)];
  const ratio = mine / theirs;
  if (sign * (mine - theirs) <= 0) return { cells: [...cells, number(ratio, 2)], deficit: undefined };
  return {
    cells: [...cells, `**${number(ratio, 2)}**`],
    deficit: { ratio, best: best.library, overlaps: overlap(ours.values, best.values) },
  };
}

/** Explains a row in which Moldau's client is worse, based on the CPU times. */
function explainDeficit(
  samples: readonly ClientSample[],
  measure: Measure,
  { ratio, best, overlaps }: NonNullable<Line['deficit']>,
): string {
  const [{ load, system, bytes }] = samples as [ClientSample, ...ClientSample[]];
  const client = getRounds(samples, SUBJECT, clientCore);
  const broker = getRounds(samples, SUBJECT, brokerCore);
  const bottleneck = describeBottleneck({
    client: client === undefined ? 0 : median(client.values),
    broker: broker === undefined ? 0 : median(broker.values),
  });
  // Memory and CPU time do not depend on the bottleneck.
  const reason = measure.bound === 'speed' ? `: ${bottleneck}` : '';
  const overlapNote = overlaps ? '; the rounds overlap' : '';
  return `- ${load}, ${title(bytes)} on ${system}, ${measure.title}: ${number(ratio, 2)} of ${best}${reason}${overlapNote}`;
}

// Prints the progress and writes the reports of all benchmarks. The report of the scenarios has the systems,
// the goals, all measurements with their ratios, and the method.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Machine, NOISY_CORES } from './machine.ts';
import {
  type Failure,
  median,
  type Metric,
  METRICS,
  ratio,
  type Sample,
  summarize,
  type SummaryRow,
} from './measurement.ts';
import type { SystemName } from './systems/system.ts';

interface Goal {
  readonly name: string;
  readonly row: RegExp;
  readonly metric: Metric;
  readonly target: { readonly atLeast: number } | { readonly atMost: number };
}

/** Moldau's performance goals, as ratios to Kafka with default configs in the same run. */
const GOALS: readonly Goal[] = [
  {
    name: 'durable produce, librdkafka, 1 KB',
    row: /^librdkafka, 1 KB, 1 partition: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 1.5 },
  },
  {
    name: 'CPU per GB of durable produce',
    row: /^librdkafka, 1 KB, 1 partition: produce$/,
    metric: 'cpuSecondsPerGb',
    target: { atMost: 0.6 },
  },
  {
    name: "produce, Java's default producer",
    row: /^Java, .* (1|12) partitions?(, TLS)?: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 1 },
  },
  {
    name: 'produce, 1,000 partitions',
    row: /^Java, .* 1,000 partitions: produce$/,
    metric: 'recordsPerSecond',
    target: { atLeast: 2 },
  },
  { name: 'consume', row: /: consume$/, metric: 'recordsPerSecond', target: { atLeast: 1 } },
  { name: 'end to end p99', row: /records\/s of/, metric: 'endToEndP99', target: { atMost: 0.5 } },
  { name: 'start', row: /^server$/, metric: 'startMs', target: { atMost: 0.1 } },
  { name: 'memory idle', row: /^server$/, metric: 'idleMegabytes', target: { atMost: 0.25 } },
  { name: 'memory peak', row: /^librdkafka/, metric: 'peakMegabytes', target: { atMost: 0.25 } },
];

export interface GoalResult {
  readonly name: string;
  readonly row: string;
  readonly target: string;
  readonly measured: number;
  readonly met: boolean;
}

/** Evaluates each goal against every measured row that it matches. */
export function evaluateGoals(rows: readonly SummaryRow[]): GoalResult[] {
  return GOALS.flatMap(({ name, row: pattern, metric, target }) =>
    rows
      .filter((row) => row.metric === metric && pattern.test(row.row))
      .flatMap((row) => {
        const measured = ratio(row, 'moldau', 'kafka');
        if (measured === undefined) return [];
        const [text, met] =
          'atLeast' in target
            ? [`at least ${target.atLeast}`, measured >= target.atLeast]
            : [`at most ${target.atMost}`, measured <= target.atMost];
        return [{ name, row: row.row, target: text, measured, met }];
      }),
  );
}

/** The result of a run, as stored in its .json file. */
export interface RunResult {
  readonly date: string;
  readonly name: string;
  readonly rounds: number;
  /** 1 for the full workload. */
  readonly scale: number;
  readonly machine: Machine;
  readonly systems: readonly { readonly name: SystemName; readonly title: string }[];
  readonly samples: readonly Sample[];
  readonly failures: readonly Failure[];
  /** Cores that other programs used just before each scenario. */
  readonly otherWork: readonly number[];
}

const METHOD =
  'Each scenario starts a server with an empty data directory, warms it up and measures it. ' +
  'Every round runs each scenario on all systems before it starts the next scenario. Values are ' +
  'medians of the rounds. All server processes are pinned to one core and the load to another, ' +
  "and all systems use the same disk.\n\n- Java rows: Kafka's ProducerPerformance and " +
  "ConsumerPerformance with their defaults (acks=all, idempotent). Rates exclude the producer's " +
  "warm-up and the consumer's group join.\n- librdkafka rows: rdkafka_performance with acks=all " +
  'and linger.ms=5.\n- Latency: a librdkafka producer and consumer in one process at a fixed ' +
  "rate with linger.ms=0, measured from each record's scheduled send time.\n- CPU: the server's " +
  'user and system time per GB of record values.\n- Server busy: cores in use during the load. A ' +
  'value well below 1 means that the load generator was the bottleneck.\n- Transactions: ' +
  'librdkafka with linger.ms=0. A commit is timed from the last produce.\n- Compacted: 16 MB ' +
  'segments, a dirty ratio of 1 percent and otherwise default cleaner configs. The size is taken ' +
  '90 s after the load.\n- Memory: resident size, when idle 25 s after startup and at its ' +
  'peak.\n- Start: time from spawn to the first ApiVersions response, with an existing data ' +
  'directory.\n\n1 KB is 1,024 bytes. MB and GB are powers of ten.';

export function number(value: number, digits: number): string {
  return value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

function ratioText(value: number | undefined): string {
  return value === undefined ? '' : number(value, value < 0.1 ? 3 : 2);
}

export type Cells = readonly (string | number)[];

/** Renders a Markdown table. A column is right-aligned if all its cells start with a number or are empty. */
export function table(header: Cells, rows: readonly Cells[]): string {
  const line = (cells: Cells) => `| ${cells.join(' | ')} |`;
  const isNumeric = (column: number) => rows.every((row) => /^(?:$|[*-]*\d)/.test(String(row[column])));
  const rule = `|${header.map((_, column) => (isNumeric(column) ? '---:' : '---')).join('|')}|`;
  return [line(header), rule, ...rows.map(line)].join('\n');
}

/** Joins the blocks of a Markdown page, and omits the empty ones. */
export function page(...blocks: readonly string[]): string {
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`;
}

/** Returns the subject system and the baselines that it is compared with. */
export function comparison(result: RunResult): { subject: SystemName; bases: RunResult['systems'] } {
  const subject = result.systems.find(({ name }) => name === 'moldau') ?? result.systems.at(-1);
  if (subject === undefined) throw new Error('cannot report a run without systems');
  return { subject: subject.name, bases: result.systems.filter(({ name }) => name !== subject.name) };
}

function measurementsTable(result: RunResult, rows: readonly SummaryRow[]): string {
  const { subject, bases } = comparison(result);
  const header = [
    'workload',
    'metric',
    ...result.systems.map(({ name }) => name),
    ...bases.map(({ name }) => `${subject} / ${name}`),
  ];
  return table(
    header,
    rows.map((row) => {
      const { title, unit, digits } = METRICS[row.metric];
      const absolute = result.systems.map(({ name }) => {
        const value = row.medians.get(name);
        return value === undefined ? '' : number(value, digits);
      });
      return [
        row.row,
        `${title}, ${unit}`,
        ...absolute,
        ...bases.map(({ name }) => ratioText(ratio(row, subject, name))),
      ];
    }),
  );
}

function goalsSection(rows: readonly SummaryRow[]): string {
  const list = evaluateGoals(rows);
  if (list.length === 0) return '';
  const lines = list.map((goal) => [
    goal.name,
    goal.row,
    goal.target,
    ratioText(goal.measured),
    goal.met ? 'yes' : '**no**',
  ]);
  const header = ['goal', 'row', 'ratio to Kafka with default configs', 'measured', 'met'];
  return `## Goals\n\n${table(header, lines)}\n`;
}

function backgroundLoadNote(otherWork: readonly number[]): string {
  if (otherWork.length === 0) return '';
  const noisy = otherWork.filter((cores) => cores > NOISY_CORES).length;
  const typical = number(median(otherWork), 2);
  const max = number(Math.max(...otherWork), 2);
  const text = `Other programs used ${typical} cores (median; at most ${max}) just before the scenarios.`;
  return noisy === 0
    ? text
    : `${text} **${noisy} of ${otherWork.length} scenarios started on a busy machine, so their ` +
        'results are unreliable.**';
}

/** Returns the report's title and its description of the machine and the systems. */
export function introduction(result: RunResult): string {
  const { machine } = result;
  const amounts =
    result.scale >= 1 ? `amounts × ${result.scale}` : `amounts × ${result.scale}: a smoke test, not a result`;
  const parts = [
    `# ${result.date} ${result.name}`,
    `${result.rounds} ${result.rounds === 1 ? 'round' : 'rounds'}, ${amounts}. ${machine.cores} cores of ${machine.cpu}, ` +
      `${machine.memoryGb} GB, ${machine.filesystem}, Node ${machine.node}.`,
    result.systems.map(({ name, title }) => `- ${name}: ${title}`).join('\n'),
    backgroundLoadNote(result.otherWork),
  ];
  return parts.filter((part) => part !== '').join('\n\n');
}

export function failuresSection({ failures }: RunResult): string {
  const lines = failures.map(
    ({ scenario, system, round, reason }) => `- ${scenario}, ${system}, round ${round}: ${reason}`,
  );
  return lines.length === 0 ? '' : `## Failures\n\n${lines.join('\n')}`;
}

export function markdown(result: RunResult, note: string, chartFile: string | undefined): string {
  const rows = summarize(result.samples);
  return page(
    introduction(result),
    chartFile === undefined ? '' : `![How many times better](${chartFile})`,
    note.trim(),
    goalsSection(rows),
    `## All measurements\n\n${measurementsTable(result, rows)}`,
    failuresSection(result),
    `## Method\n\n${METHOD}`,
  );
}

/**
 * Writes the files of a run, as `out`/`base`.{md,json,svg}. Returns the path of the Markdown file.
 * @param out undefined for bench/results
 * @param base the date and the benchmark's name
 */
export function writeReport(
  out: string | undefined,
  base: string,
  files: { readonly md: string; readonly json?: object; readonly svg?: string | undefined },
): string {
  const directory = resolve(out ?? join(import.meta.dirname, 'results'));
  mkdirSync(directory, { recursive: true });
  const path = join(directory, base);
  if (files.json !== undefined) writeFileSync(`${path}.json`, `${JSON.stringify(files.json, null, 1)}\n`);
  if (files.svg !== undefined) writeFileSync(`${path}.svg`, files.svg);
  writeFileSync(`${path}.md`, files.md);
  return `${path}.md`;
}

/** @param render receives the name of the chart's file, if there is a chart */
export function writeResult(
  result: RunResult,
  out: string | undefined,
  svg: string | undefined,
  render: (chartFile: string | undefined) => string,
): string {
  const base = `${result.date}-${result.name}`;
  return writeReport(out, base, { json: result, svg, md: render(svg && `${base}.svg`) });
}

export const today = (): string => new Date().toISOString().slice(0, 10);

export const readNote = (file: string | undefined): string =>
  file === undefined ? '' : readFileSync(file, 'utf8');

export const readResult = (file: string): RunResult => JSON.parse(readFileSync(file, 'utf8')) as RunResult;

/** Returns a value with its metric's title and unit. */
export function describeValue(metric: Metric, value: number): string {
  const { title, unit, digits } = METRICS[metric];
  return `${title} ${number(value, digits)} ${unit}`;
}

/** Returns a warning for a line of progress if other programs use that many cores, and otherwise ''. */
export const noiseWarning = (cores: number): string =>
  cores > NOISY_CORES ? ` (NOISY: other programs use ${number(cores, 1)} cores)` : '';

/** Prints a line of progress. */
export function log(text: string): void {
  process.stderr.write(`${new Date().toTimeString().slice(0, 8)} ${text}\n`);
}

// Prints the progress and writes the reports of all benchmarks.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Machine, NOISY_CORES } from './machine.ts';
import { type Failure, median, type Metric, METRICS, type Sample } from './measurement.ts';
import type { SystemName } from './systems/system.ts';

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

export function number(value: number, digits: number): string {
  return value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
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

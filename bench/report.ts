// Prints the progress and writes the reports of all benchmarks.
//
// Invariants:
// - A benchmark has one report, NAME.md, which each run replaces.
// - A report starts with its command and its machine. It has no date and no local path.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Machine, NOISY_CORES } from './machine.ts';
import { type Metric, METRICS } from './measurement.ts';

/** What a reader needs to repeat a run. */
interface Run {
  /** The benchmark's name in `npm run bench -- NAME`. */
  readonly name: string;
  readonly args: readonly string[];
  readonly machine: Machine;
}

interface Report {
  readonly title: string;
  /** The Markdown below the command and the machine. */
  readonly body: string;
  /** The raw samples. */
  readonly json?: object;
  readonly svg?: string | undefined;
}

const MAX_COLUMNS = 110;
/** Matches an overlong line up to the last space that fits. */
const LONG_LINE = new RegExp(`(?=.{${MAX_COLUMNS + 1}})(.{1,${MAX_COLUMNS}}) `, 'g');

/**
 * Writes the files of a run, as `out`/NAME.{md,json,svg}. Returns the path of the Markdown file.
 * @param out undefined for bench/results
 */
export function writeReport(out: string | undefined, run: Run, { title, body, json, svg }: Report): string {
  const directory = resolve(out ?? join(import.meta.dirname, 'results'));
  mkdirSync(directory, { recursive: true });
  const path = join(directory, run.name);
  if (json !== undefined) writeFileSync(`${path}.json`, `${JSON.stringify(json, null, 1)}\n`);
  if (svg !== undefined) writeFileSync(`${path}.svg`, svg);
  const { cores, cpu, memoryGb, filesystem, node } = run.machine;
  const md = page(
    `# ${title}`,
    `    ${commandOf(run)}`,
    `Machine: ${cores} cores of ${cpu}, ${memoryGb} GB, ${filesystem}, Node.js ${node}.`,
    body.trim(),
  );
  writeFileSync(`${path}.md`, md.replaceAll(/^(?![|#]| {4}).*/gm, wrap));
  return `${path}.md`;
}

/** Omits `--out`, and hides the other local paths. */
function commandOf({ name, args }: Run): string {
  const words = args.flatMap((arg) => /^(--[\w-]+)=(.*)/s.exec(arg)?.slice(1) ?? arg);
  const shown = words.flatMap((word, index) => {
    const previous = words[index - 1];
    if (word === '--out' || previous === '--out') return [];
    return previous === '--before' || previous === '--profile' ? 'DIR' : word;
  });
  return ['npm run bench --', name, ...shown].join(' ');
}

const wrap = (line: string): string => line.replaceAll(LONG_LINE, '$1\n');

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

// Arranges the rows of a result as the series of a chart. The page imports this module.
//
// Invariant: every value of the chosen columns is null, is drawn, or is counted in `omitted`.
import type { QueryResult } from './sql-contract.ts';

/** The number of colors. */
export const MAX_SERIES = 10;
/** Above this, a double is too coarse for the ticks of an axis. */
const MAX_POSITION = 1e14;

export type ChartType = 'line' | 'bar';

type Result = Pick<QueryResult, 'columns' | 'rows'>;

/** Indexes of columns. */
export interface Axes {
  readonly x: number;
  readonly y: readonly number[];
  /** Each value of this column gets its own series. -1 means none. */
  readonly split: number;
}

export interface ChartData {
  readonly scale: 'time' | 'number' | 'category';
  /** Ascending. Categories are numbered in the order of the rows, and times are in ms since the epoch. */
  readonly positions: readonly number[];
  /** The exact value at each position. It is empty where a line is interrupted. */
  readonly labels: readonly string[];
  readonly series: readonly { readonly label: string; readonly values: readonly (string | null)[] }[];
  /** The number of values that are not drawn, by reason. */
  readonly omitted: Readonly<Record<'repeated' | 'notFinite' | 'tooManySeries', number>>;
}

export function chartData({ columns, rows }: Result, { x, y, split }: Axes, type: ChartType): ChartData {
  const scale = chooseScale({ columns, rows }, x, type);
  const categories = new Map([...new Set(rows.map((row) => row[x]))].map((value, index) => [value, index]));
  const locate = (value: string | null): number => {
    if (scale === 'category') return categories.get(value)!;
    if (value === null) return Number.NaN;
    return scale === 'time' ? parseTime(value) : Number(value);
  };
  const labels = new Map<number, string>();
  const series = new Map<string, { label: string; values: Map<number, string> }>();
  const omitted = { repeated: 0, notFinite: 0, tooManySeries: 0 };
  for (const row of rows) {
    const position = locate(row[x] ?? null);
    if (Number.isFinite(position) && !labels.has(position)) labels.set(position, row[x] ?? 'NULL');
    for (const column of y) {
      const key = JSON.stringify([column, row[split]]);
      if (!series.has(key) && series.size < MAX_SERIES) {
        const { name } = columns[column]!;
        const group = row[split] ?? 'NULL';
        const label = split < 0 ? name : y.length === 1 ? group : `${group} · ${name}`;
        series.set(key, { label, values: new Map() });
      }
      const value = row[column] ?? null;
      const values = series.get(key)?.values;
      if (value === null) continue;
      if (values === undefined) omitted.tooManySeries += 1;
      else if (!Number.isFinite(position) || !Number.isFinite(Number(value))) omitted.notFinite += 1;
      else if (values.has(position)) omitted.repeated += 1;
      else values.set(position, value);
    }
  }
  const sorted = [...labels.keys()].sort((a, b) => a - b);
  const positions = type === 'line' && scale === 'time' ? markMissingPeriods(sorted) : sorted;
  return {
    scale,
    positions,
    labels: positions.map((position) => labels.get(position) ?? ''),
    series: Array.from(series.values(), ({ label, values }) => ({
      label,
      values: positions.map((position) => values.get(position) ?? null),
    })),
    omitted,
  };
}

/** Completes the user's choice. `y` is empty if the result has nothing to draw. */
export function chooseAxes(
  { columns, rows }: Result,
  chosen: { readonly [Axis in keyof Axes]?: Axes[Axis] | undefined },
): Axes {
  const ofKind = (...kinds: readonly string[]): number[] =>
    columns.flatMap(({ kind }, index) => (kinds.includes(kind) ? [index] : []));
  const x = chosen.x ?? ofKind('time')[0] ?? ofKind('text', 'boolean', 'json')[0] ?? 0;
  const isPosition = (index: number): boolean => /^_(?:partition|offset)$/.test(columns[index]!.name);
  const hasRepeats = new Set(rows.map((row) => row[x])).size < rows.length;
  const groups = [...ofKind('text', 'boolean'), ...ofKind('number').filter(isPosition)];
  const split = chosen.split ?? groups.find((index) => hasRepeats && index !== x) ?? -1;
  const numbers = ofKind('number').filter((index) => index !== x && index !== split);
  const wanted = chosen.y?.filter((index) => numbers.includes(index)) ?? [];
  return { x, y: wanted.length > 0 ? wanted : numbers.filter((index) => !isPosition(index)), split };
}

/**
 * GROUP BY returns no row for a period without records. A line across that period would invent values, so it
 * gets a position without any. Times with fractions of a second are single events, and have no periods.
 */
function markMissingPeriods(times: readonly number[]): readonly number[] {
  if (times.some((ms) => ms % 1000 !== 0)) return times;
  const gaps = times.slice(1).map((ms, index) => ms - times[index]!);
  // Months differ in length, and so do the days on which the clocks change.
  const maxGap = 1.5 * gaps.reduce((least, gap) => Math.min(least, gap), Infinity);
  return times.flatMap((ms, index) => ((gaps[index] ?? 0) > maxGap ? [ms, ms + gaps[index]! / 2] : ms));
}

/** A number under a bar is usually an ID, whose distance to the next means nothing. */
function chooseScale({ columns, rows }: Result, x: number, type: ChartType): ChartData['scale'] {
  const { kind } = columns[x]!;
  if (kind === 'time') return 'time';
  if (kind !== 'number' || type === 'bar') return 'category';
  return rows.some((row) => Math.abs(Number(row[x])) > MAX_POSITION) ? 'category' : 'number';
}

/** Whether a time in ISO 8601 is an instant. A chart shows any other time as it is written, by using UTC. */
export const hasOffset = (time: string): boolean => /T.*[Z+-]/.test(time);

const parseTime = (time: string): number =>
  Date.parse(time.includes('T') && !hasOffset(time) ? `${time}Z` : time);

// Parses the command line of `npm run bench`.
import { parseArgs } from 'node:util';
import { GROUPS, type Group } from './measurement.ts';
import type { SystemName } from './systems/system.ts';

export const USAGE = `npm run bench [-- OPTION...]
  --quick              smoke test: one round at a quarter of the size
  --only GROUP,...     any of ${GROUPS.join(', ')}
  --systems NAME,...   default: moldau, kafka (default configs), kafka-fsync (log.flush.interval.messages=1);
                       also moldau-cluster (with injected latency), moldau-loopback, kafka-cluster
  --before DIR         also measure the Moldau in this checkout, as moldau-before
  --rounds N           number of rounds; medians are reported (3; 1 with --quick)
  --scale F            multiply the workload sizes by this factor (1; 0.25 with --quick)
  --out DIR            directory for the report, the raw results and the chart (bench/results)
  --name NAME          file name after the date (side-by-side)
  --data DIR           data directory for the servers, on a real disk (.cache/bench-data)
  --note FILE          Markdown notes to include in the report
  --render FILE.json   regenerate the report and the chart from raw results`;

const SYSTEMS = [
  'moldau',
  'kafka',
  'kafka-fsync',
  'moldau-cluster',
  'moldau-loopback',
  'kafka-cluster',
] as const satisfies readonly SystemName[];
type SelectableSystem = (typeof SYSTEMS)[number];
type Defaults = Pick<Options, 'name' | 'rounds' | 'systems'>;
const DEFAULTS: Defaults = { name: 'side-by-side', rounds: 3, systems: ['moldau', 'kafka', 'kafka-fsync'] };
const QUICK_SCALE = 0.25;
const MIN_SCALE = 0.01;
const MAX_SCALE = 10;
const MAX_ROUNDS = 50;

export interface Options {
  readonly groups: readonly Group[];
  /** The unparsed value of `--rows`, which only `targets` uses. */
  readonly rows: string | undefined;
  readonly update: string | undefined;
  readonly systems: readonly SelectableSystem[];
  readonly before: string | undefined;
  readonly rounds: number;
  readonly scale: number;
  readonly out: string | undefined;
  readonly name: string;
  readonly data: string | undefined;
  readonly note: string | undefined;
  readonly render: string | undefined;
}

/** The command line is invalid. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly code = 'USAGE';
}

/** Returns the names that a comma-separated `value` selects, or all known names if it is undefined. */
export function choose<T extends string>(
  flag: string,
  value: string | undefined,
  known: readonly T[],
): readonly T[] {
  if (value === undefined) return known;
  const names = value.split(',').filter((name) => name !== '');
  const unknown = names.filter((name) => !known.some((other) => other === name));
  if (unknown.length > 0 || names.length === 0) {
    throw new UsageError(`${flag} ${value}: choose from ${known.join(', ')}`);
  }
  return known.filter((name) => names.includes(name));
}

function rounds(value: string | undefined, byDefault: number): number {
  if (value === undefined) return byDefault;
  const count = Number(value);
  if (!Number.isInteger(count) || count < 1 || count > MAX_ROUNDS) {
    throw new UsageError(`--rounds ${value}: expected an integer from 1 to ${MAX_ROUNDS}`);
  }
  return count;
}

function scale(value: string | undefined, quick: boolean): number {
  if (value === undefined) return quick ? QUICK_SCALE : 1;
  const factor = Number(value);
  if (!(factor >= MIN_SCALE && factor <= MAX_SCALE)) {
    throw new UsageError(`--scale ${value}: expected a number from ${MIN_SCALE} to ${MAX_SCALE}`);
  }
  return factor;
}

function parse(args: readonly string[]) {
  const text = { type: 'string' } as const;
  try {
    return parseArgs({
      args: [...args],
      options: {
        quick: { type: 'boolean', default: false },
        only: text,
        rows: text,
        update: text,
        systems: text,
        before: text,
        rounds: text,
        scale: text,
        out: text,
        name: text,
        data: text,
        note: text,
        render: text,
      },
    }).values;
  } catch (cause) {
    throw new UsageError((cause as Error).message, { cause });
  }
}

export function parseOptions(args: readonly string[], defaults = DEFAULTS): Options {
  const values = parse(args);
  const name = values.name ?? (values.quick ? 'quick' : defaults.name);
  if (!/^[\w.-]+$/.test(name))
    throw new UsageError(`--name ${name}: use only letters, digits, dots, dashes and underscores`);
  return {
    groups: choose('--only', values.only, GROUPS),
    systems: values.systems === undefined ? defaults.systems : choose('--systems', values.systems, SYSTEMS),
    rows: values.rows,
    update: values.update,
    before: values.before,
    rounds: rounds(values.rounds, values.quick ? 1 : defaults.rounds),
    scale: scale(values.scale, values.quick),
    out: values.out,
    name,
    data: values.data,
    note: values.note,
    render: values.render,
  };
}

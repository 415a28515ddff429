// The command lines of the benchmarks. The flags are those of the test harness.
import { describeFlags, flag, type Flags, type FlagValues, parseFlags } from '../test/harness/flags.ts';
import type { SystemName } from './systems/system.ts';

/**
 * Parses the command line. Exits with status 0 for `--help`, and with status 2 for invalid flags.
 * @param usage the first lines of the help text
 */
export function readOptions<F extends Flags>(
  usage: string,
  flags: F,
  args: readonly string[] = process.argv.slice(2),
): FlagValues<F> {
  if (args.includes('--help')) {
    process.stdout.write(`usage: ${usage}\n\n${describeFlags(flags)}\n`);
    process.exit(0);
  }
  try {
    return parseFlags(flags, args);
  } catch (error) {
    return rejectOptions((error as Error).message);
  }
}

/** Prints the message and exits with status 2. */
export function rejectOptions(message: string): never {
  process.stderr.write(`bench: ${message}\nAdd --help to list the flags.\n`);
  return process.exit(2);
}

export const OUT_FLAG = flag.text('the directory for the report (default: bench/results)', 'DIR');

export const SYSTEMS = [
  'moldau',
  'moldau-os',
  'kafka',
  'kafka-fsync',
  'moldau-cluster',
  'moldau-loopback',
  'kafka-cluster',
] as const satisfies readonly SystemName[];
const QUICK_SCALE = 0.25;

interface Defaults {
  readonly rounds: number;
  readonly systems: readonly (typeof SYSTEMS)[number][];
}

/** The options of a benchmark that compares systems. */
export interface ComparisonOptions extends Defaults {
  readonly scale: number;
  readonly before: string | undefined;
}

/** The flags of a benchmark that compares systems. Pass their values to `applyDefaults`. */
export function comparisonFlags({ rounds, systems }: Defaults) {
  return {
    systems: flag.choices('the systems', SYSTEMS, systems),
    before: flag.text('also measure the Moldau in this checkout, as moldau-before', 'DIR'),
    quick: flag.boolean('one round at a quarter of the size'),
    rounds: flag.integer(`the number of rounds, whose median is reported (default: ${rounds})`, undefined),
    scale: flag.number('multiplies the sizes and durations of the loads (default: 1)', undefined),
    out: OUT_FLAG,
    render: flag.text('only regenerate the report and the chart from these raw results', 'FILE'),
  };
}

/** Fills in the options whose default depends on `--quick`. */
export function applyDefaults<V extends FlagValues<ReturnType<typeof comparisonFlags>>>(
  values: V,
  defaults: Defaults,
): V & ComparisonOptions {
  const { quick, rounds = quick ? 1 : defaults.rounds, scale = quick ? QUICK_SCALE : 1 } = values;
  return { ...values, rounds, scale };
}

// Selects the steps of a tier from the table of suites, and divides them into shards.
//
//   quick  ⊂  ci  ⊂  nightly
//
// Invariants:
// - A tier includes every step of the tiers below it.
// - Each step of a tier is in exactly one shard.

export const TIERS = ['quick', 'ci', 'nightly'] as const;
export type Tier = (typeof TIERS)[number];

/** A row of the table in test/main.ts. */
export interface SuiteEntry {
  /** Path of the suite's program, relative to test/. */
  readonly program: string;
  /** The npm script that runs the program, if it has its own. */
  readonly script?: string;
  readonly description: string;
  /** What the suite needs in addition to Node.js. */
  readonly needs?: string;
  /** The runs of the suite: the lowest tier, the approximate seconds within that tier's run, the flags. */
  readonly runs: readonly (readonly [tier: Tier, seconds: number, flags: string])[];
  /** True if the suite's nightly runs must not share the CPU with another suite. */
  readonly runsAlone?: boolean;
}

export interface Step {
  readonly suite: string;
  /** The arguments of npm. */
  readonly args: readonly string[];
  /** The expected duration. */
  readonly seconds: number;
  readonly runsAlone: boolean;
}

/** Returns the steps of a tier, longest first, so that the last steps of a run are short. */
export function selectSteps(suites: Readonly<Record<string, SuiteEntry>>, tier: Tier): Step[] {
  return Object.entries(suites)
    .flatMap(([name, suite]) =>
      suite.runs
        .filter(([lowest]) => TIERS.indexOf(lowest) <= TIERS.indexOf(tier))
        .map(([lowest, seconds, flags]) => ({
          suite: name,
          args: npmArguments(name, suite, flags),
          seconds,
          runsAlone: suite.runsAlone === true && lowest === 'nightly',
        })),
    )
    .sort((a, b) => b.seconds - a.seconds);
}

/**
 * Returns one of `count` shards of about equal duration.
 * @param steps longest first
 * @param shard from 1 to `count`
 */
export function selectShard(steps: readonly Step[], shard: number, count: number): Step[] {
  const seconds = Array.from({ length: count }, () => 0);
  return steps.filter((step) => {
    const shortest = seconds.indexOf(Math.min(...seconds));
    seconds[shortest]! += step.seconds;
    return shortest === shard - 1;
  });
}

/** Returns the arguments with which npm runs a suite. */
function npmArguments(name: string, { script }: SuiteEntry, flags: string): string[] {
  const words = flags.split(' ').filter((word) => word !== '');
  if (script === undefined) return ['run', 'suite', '--', name, ...words];
  return [...(script === 'test' ? [] : ['run']), script, ...(words.length > 0 ? ['--', ...words] : [])];
}

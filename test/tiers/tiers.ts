// Selects the steps of a tier or of a change from the table of suites, and divides them into shards.
//
//   quick  ⊂  ci  ⊂  nightly
//
// Invariants:
// - A tier includes every step of the tiers below it.
// - Each step of a tier is in exactly one shard.
import { posix } from 'node:path';
import { SuiteCoverage } from '../../tools/coverage/suite-coverage.ts';

export const TIERS = ['quick', 'ci', 'nightly'] as const;
export type Tier = (typeof TIERS)[number];

/** The files from which the release is built, except its pages. */
const SHIPPED_FILE = /^(?:packages|deploy|examples\/starter)\/(?!.*(?:\.test\.ts$|\.md$|\/test-support\/))/;

/** A row of the table in test/suites.ts. */
export interface SuiteEntry {
  /** Path of the suite's program, relative to test/. */
  readonly program: string;
  /** The npm script that runs the program, if it has its own. */
  readonly script?: string;
  readonly description: string;
  /** What the suite needs in addition to Node.js. */
  readonly needs?: string;
  /**
   * The suite runs the product in containers or other installations, where its coverage cannot be measured.
   * `npm run affected` therefore selects it for every change of the product.
   */
  readonly isolatesProduct?: true;
  /** With CI=true, the suite runs `moldau` from the release build, which starts twice as fast. */
  readonly usesRelease?: true;
  /** The runs of the suite: the lowest tier, the approximate seconds within that tier's run, the flags. */
  readonly runs: readonly (readonly [tier: Tier, seconds: number, flags: string])[];
}

export interface Step {
  readonly suite: string;
  /** The arguments of npm. */
  readonly args: readonly string[];
  /** The expected duration. */
  readonly seconds: number;
}

/** Returns the steps of a tier, longest first, so that the last steps of a run are short. */
export function selectSteps(suites: Readonly<Record<string, SuiteEntry>>, tier: Tier): Step[] {
  return Object.entries(suites)
    .flatMap(([name, suite]) =>
      suite.runs
        .filter(([lowest]) => TIERS.indexOf(lowest) <= TIERS.indexOf(tier))
        .map(([, seconds, flags]) => ({
          suite: name,
          args: npmArguments(name, suite, flags),
          seconds,
        })),
    )
    .sort((a, b) => b.seconds - a.seconds);
}

/**
 * Returns the static checks, the affected test files, and the short forms of the suites that cover a change.
 * @param changed the changed files, relative to the repository root
 * @param importers the files that use changed test code
 */
export function selectAffectedSteps(
  { unit, check, ...suites }: Readonly<Record<string, SuiteEntry>>,
  changed: readonly string[],
  importers: ReadonlySet<string>,
  coverage = new SuiteCoverage(),
): Step[] {
  if (changed.length === 0) return [];
  const changesProduct = changed.some((file) => SHIPPED_FILE.test(file));
  const affected = Object.entries(suites).filter(
    ([name, { program, isolatesProduct }]) =>
      importers.has(posix.join('test', program)) ||
      (isolatesProduct === true && changesProduct) ||
      changed.some((file) => coverage.affects(file, name)),
  );
  const tests = {
    suite: 'unit',
    args: ['test', '--', '--affected-by', ...changed],
    seconds: unit!.runs[0]![1],
  };
  return [...selectSteps({ check: check! }, 'ci'), tests, ...selectSteps(Object.fromEntries(affected), 'ci')];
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

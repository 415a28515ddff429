// Selects steps from the table of suites, and divides them into shards. See docs/decisions/test-tiers.md.
//
//   quick  ⊂  slow  ⊂  ci  ⊂  wide  ⊂  nightly
//
// Invariants:
// - A tier includes every step of the tiers below it.
// - Each step of a tier is in exactly one shard.
import { FILE_TIERS } from '../../tools/test-runner/file-tier.ts';
import type { Installation } from '../installations.ts';

export const TIERS = [...FILE_TIERS, 'nightly'] as const;
export type Tier = (typeof TIERS)[number];

/** A row of the table in test/suites.ts. */
export interface SuiteEntry {
  /** Path of the suite's program, relative to test/. */
  readonly program: string;
  /** The npm script that runs the program, if it has its own. */
  readonly script?: string;
  readonly description: string;
  /** What the suite needs in addition to Node.js. */
  readonly needs?: string;
  /** What is installed before a run, unless the run has its own list. */
  readonly installs?: readonly Installation[];
  /** The paths that are the suite's own, besides the directory of its program. Each is a prefix. */
  readonly owns?: readonly string[];
  /** The parts of the product that the suite never runs. Each is a prefix. */
  readonly unaffectedBy?: readonly string[];
  /** If the gate has no step of the suite: its test files or suites that guard the same main promise. */
  readonly guardedBy?: readonly string[];
  /** With CI=true, the suite runs `moldau` from the release build, which starts twice as fast. */
  readonly usesRelease?: true;
  /** For each run: the lowest tier, the approximate seconds in that tier on a good host, and the flags. */
  readonly runs: readonly Run[];
}

type Run = readonly [tier: Tier, seconds: number, flags: string, installs?: readonly Installation[]];

export type Suites = Readonly<Record<string, SuiteEntry>>;

export interface Step {
  readonly suite: string;
  /** The lowest tier that has the step. */
  readonly tier: Tier;
  /** A shell command. It identifies the step. */
  readonly command: string;
  /** The expected duration. */
  readonly seconds: number;
  readonly installs: readonly Installation[];
}

/** Returns the steps of a tier, longest first, so that the last steps of a run are short. */
export function selectSteps(suites: Suites, tier: Tier): Step[] {
  return Object.entries(suites)
    .flatMap(([name, suite]) =>
      suite.runs
        .filter(([lowest]) => TIERS.indexOf(lowest) <= TIERS.indexOf(tier))
        .map(([lowest, seconds, flags, installs = suite.installs ?? []]) => ({
          suite: name,
          tier: lowest,
          command: npmCommand(name, suite, flags),
          seconds,
          installs,
        })),
    )
    .sort((a, b) => b.seconds - a.seconds);
}

/**
 * Returns as many steps as fit into a duration.
 * @param steps longest first
 */
export function selectWithin(steps: readonly Step[], seconds: number): Step[] {
  let remaining = seconds;
  return steps
    .toReversed()
    .filter((step) => (remaining -= step.seconds) >= 0)
    .reverse();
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

function npmCommand(name: string, { script }: SuiteEntry, flags: string): string {
  if (script === undefined) return `npm run suite -- ${name} ${flags}`.trimEnd();
  return `npm ${script === 'test' ? '' : 'run '}${script}${flags === '' ? '' : ` -- ${flags}`}`;
}

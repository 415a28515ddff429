import type { AttackHarness } from './arena.ts';

/**
 * An attack, defined in attacks/. `run` calls `harness.attempt` for each case until it has no more cases or
 * `harness.exhausted` is true, and returns a summary.
 */
export interface Attack {
  readonly name: string;
  /** Share of the total time, relative to the other attacks. */
  readonly weight: number;
  /** Number of attempts in a `--short` run. Default: one per API. */
  readonly short?: number;
  run(harness: AttackHarness): Promise<string>;
}

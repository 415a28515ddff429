// Shrinks a failure: repeats its seed without some faults, limits and steps, while it fails the same way.
//
// Removing a step changes the timing of all later ones, so the result is small but rarely minimal.
//
// Invariant: the result is a run that has failed, so its replay command reproduces the failure.
import type { Outcome, SeedRun } from './seed-process.ts';

/** @param attempt runs a seed, or returns undefined if no time is left */
export async function shrink(
  failure: Failure,
  attempt: (run: SeedRun) => Promise<Outcome | undefined>,
): Promise<Failure> {
  let best = failure;
  for (let size = Math.ceil(best.outcome.removable.length / 2); size > 0;) {
    const before = best;
    for (let at = 0; at < best.outcome.removable.length;) {
      const without = [...best.run.without, ...best.outcome.removable.slice(at, at + size)];
      const run = { ...best.run, without };
      const outcome = await attempt(run);
      if (outcome === undefined) return best;
      const isSmaller = outcome.removable.length < best.outcome.removable.length;
      if (isSmaller && symptom(outcome) === symptom(failure.outcome)) best = { run, outcome };
      else at += size;
    }
    if (size > 1 || best === before) size = Math.floor(size / 2);
  }
  return best;
}

export interface Failure {
  readonly run: SeedRun;
  readonly outcome: Outcome;
}

/** The first line of the first violation, without its offsets, times and other numbers. */
const symptom = ({ violations }: Outcome): string | undefined =>
  violations[0]?.split('\n')[0]!.replaceAll(/\d+/g, '');

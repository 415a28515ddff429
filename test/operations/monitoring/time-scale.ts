// Speeds up the shipped alert rules, so that a test does not wait ten minutes for an alert.
//
// Invariant: only durations change. A rule writes a duration as `for: 5m`, `[5m]` or `offset 5m`, or as a
// threshold in minutes such as `> 5 * 60`. Other thresholds stay as they are.

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The factors by which the durations are divided. */
export interface Speedup {
  /** For ranges and thresholds. */
  readonly expressions: number;
  readonly pendingPeriods: number;
}

/** Returns the text of a rule file with shorter durations. */
export function speedUpRules(rules: string, { expressions, pendingPeriods }: Speedup): string {
  const divideBy = (factor: number) => (_: string, before: string, count: string, unit: string) =>
    `${before}${Math.round((Number(count) * UNIT_MS[unit]!) / factor)}ms`;
  return rules
    .replaceAll(/(^\s*for: )(\d+)([smhd])$/gm, divideBy(pendingPeriods))
    .replaceAll(/(\[)(\d+)([smhd])(?=\])/g, divideBy(expressions))
    .replaceAll(/( offset )(\d+)([smhd])\b/g, divideBy(expressions))
    .replaceAll(/(?<=\d \* 60)\b/g, ` / ${expressions}`);
}

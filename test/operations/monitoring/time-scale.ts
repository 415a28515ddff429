// Speeds up the shipped alert rules, so that a test does not wait ten minutes for an alert.
//
// Invariants: only durations change, and all by the same factor. A rule writes a duration as `for: 5m`, as a
// range such as `[5m]`, or as a threshold in minutes such as `> 5 * 60`. Other thresholds stay as they are.

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns the text of a rule file with every duration divided by `speedup`. */
export function speedUpRules(rules: string, speedup: number): string {
  const scale = (_: string, before: string, count: string, unit: string): string =>
    `${before}${Math.round((Number(count) * UNIT_MS[unit]!) / speedup)}ms`;
  return rules
    .replaceAll(/(^\s*for: )(\d+)([smhd])$/gm, scale)
    .replaceAll(/(\[)(\d+)([smhd])(?=\])/g, scale)
    .replaceAll(/(?<=\d \* 60)\b/g, ` / ${speedup}`);
}

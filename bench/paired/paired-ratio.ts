// Summarizes paired ratios by their median and its 95% confidence interval. The interval depends only on
// ranks (sign test), so an outlier has no more weight than any other value.
import { median } from '../measurement.ts';

export interface PairedRatio {
  readonly median: number;
  readonly lower: number;
  readonly upper: number;
}

/** The z-score for a two-sided 95% interval. */
const Z_95 = 1.96;

export function pairedRatio(ratios: readonly number[]): PairedRatio {
  const sorted = ratios.toSorted((one, other) => one - other);
  const { length } = sorted;
  // The number of values below the true median follows a binomial distribution.
  const outside = Math.max(0, Math.round((length - Z_95 * Math.sqrt(length)) / 2) - 1);
  return { median: median(sorted), lower: sorted[outside]!, upper: sorted[length - 1 - outside]! };
}

/** Formats a ratio as `0.80 (0.75 to 0.91)`. */
export function describeRatio({ median: middle, lower, upper }: PairedRatio): string {
  return `${middle.toFixed(2)} (${lower.toFixed(2)} to ${upper.toFixed(2)})`;
}

/** Measures both sides of a pair. The order alternates with `turn`, so that drift affects both equally. */
export async function inTurns<Side extends string, T>(
  turn: number,
  sides: readonly [Side, Side],
  measure: (side: Side) => Promise<T>,
): Promise<Record<Side, T>> {
  const pair = {} as Record<Side, T>;
  for (const side of turn % 2 === 0 ? sides : sides.toReversed()) pair[side] = await measure(side);
  return pair;
}

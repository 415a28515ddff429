// What many ratios of pairs say together: their median, and where the median of all such pairs lies in 19 of 20 runs. That follows from their order alone, so a
// burst that the machine has spoiled counts no more than any other.
import { median } from '../measurement.ts';

export interface PairedRatio {
  readonly median: number;
  readonly least: number;
  readonly most: number;
}

/** Standard deviations to each side that hold 95 %. */
const DEVIATIONS = 1.96;

export function pairedRatio(ratios: readonly number[]): PairedRatio {
  const sorted = ratios.toSorted((one, other) => one - other);
  const { length } = sorted;
  // How many lie below the true median is binomial.
  const outside = Math.max(0, Math.round((length - DEVIATIONS * Math.sqrt(length)) / 2) - 1);
  return { median: median(sorted), least: sorted[outside]!, most: sorted[length - 1 - outside]! };
}

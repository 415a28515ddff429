// Interprets results: which side was the bottleneck, and whether two medians differ significantly.

/** Core utilization during a run, from 0 to 1. All threads of a library share one core. */
export interface BusyCores {
  /** Utilization of the library's core. */
  readonly own: number;
  /** Utilization of the broker's core. Undefined if it was not measured. */
  readonly broker: number | undefined;
}

/** A core with at least this utilization is saturated. */
const FULL = 0.9;

export function limitOf({ own, broker }: BusyCores): string {
  const used = `ours used ${own.toFixed(2)} of its core`;
  if (own >= FULL) return `our client was the limit (${used})`;
  if (broker === undefined) return `our client was not the limit (${used})`;
  const both = `${used}, the broker ${broker.toFixed(2)} of its own`;
  return broker >= FULL
    ? `the broker was the limit (${both})`
    : `neither was the limit: they waited for each other, or for the disk (${both})`;
}

/** Returns whether the two ranges overlap, in which case the order of the medians may be due to chance. */
export function overlap(ours: readonly number[], others: readonly number[]): boolean {
  if (ours.length < 2 || others.length < 2) return false;
  return Math.max(...ours) >= Math.min(...others) && Math.min(...ours) <= Math.max(...others);
}

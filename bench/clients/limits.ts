// Interprets results: which side was the bottleneck, and whether two medians differ significantly.

/** Core utilization during a run, from 0 to 1. All threads of a library share one core. */
export interface BusyCores {
  /** Utilization of the library's core. */
  readonly client: number;
  /** Utilization of the broker's core. Undefined if it was not measured. */
  readonly broker: number | undefined;
}

/** A core with at least this utilization is saturated. */
const SATURATED = 0.9;

export function describeBottleneck({ client, broker }: BusyCores): string {
  const used = `client core ${client.toFixed(2)}`;
  if (client >= SATURATED) return `the client was the bottleneck (${used})`;
  if (broker === undefined) return `the client was not the bottleneck (${used})`;
  const both = `${used}, broker core ${broker.toFixed(2)}`;
  return broker >= SATURATED
    ? `the broker was the bottleneck (${both})`
    : `neither was saturated; they waited for each other or for the disk (${both})`;
}

/** Returns whether the two ranges overlap, in which case the order of the medians may be due to chance. */
export function overlap(ours: readonly number[], others: readonly number[]): boolean {
  if (ours.length < 2 || others.length < 2) return false;
  return Math.max(...ours) >= Math.min(...others) && Math.min(...ours) <= Math.max(...others);
}

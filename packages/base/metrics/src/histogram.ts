// A histogram with fixed buckets, cheap enough to update once per request.

/** Upper bounds for durations, in seconds. */
const LATENCY_BUCKETS: readonly number[] = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30,
];

export class Histogram {
  /** The inclusive upper bound of each bucket, in ascending order. */
  readonly bounds: readonly number[];
  /** Observations per bucket, not cumulative. The last element counts those above all bounds. */
  readonly counts: number[];
  count = 0;
  sum = 0;

  constructor(bounds: readonly number[] = LATENCY_BUCKETS) {
    this.bounds = bounds;
    this.counts = Array.from({ length: bounds.length + 1 }, () => 0);
  }

  /** Records `value`. Durations are in seconds. */
  observe(value: number): void {
    const { bounds } = this;
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]!) bucket += 1;
    this.counts[bucket]! += 1;
    this.count += 1;
    this.sum += value;
  }

  /** Returns a new histogram with the observations of this one and of `other`, which has the same bounds. */
  plus(other?: Histogram): Histogram {
    const total = new Histogram(this.bounds);
    for (const [bucket, count] of this.counts.entries())
      total.counts[bucket] = count + (other?.counts[bucket] ?? 0);
    total.count = this.count + (other?.count ?? 0);
    total.sum = this.sum + (other?.sum ?? 0);
    return total;
  }
}

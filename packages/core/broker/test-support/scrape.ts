// Reads a metric registry in tests.
import type { MetricSource } from '@moldau/metrics';

/**
 * Returns every series, keyed by its name and label values with spaces between them, such as
 * `kafka_consumergroup_lag_sum billing orders`. A histogram gives its count, and its sum under `NAME_sum`.
 */
export async function scrape(metrics: MetricSource): Promise<Map<string, number>> {
  const series = new Map<string, number>();
  for (const { name, labels, values, labelValues } of await metrics.collect()) {
    for (const [index, value] of values.entries()) {
      const suffix = labelValues.slice(index * labels.length, (index + 1) * labels.length);
      const key = [name, ...suffix].join(' ');
      if (series.has(key)) throw new Error(`the series ${key} was reported twice`);
      series.set(key, typeof value === 'number' ? value : value.count);
      if (typeof value !== 'number') series.set([`${name}_sum`, ...suffix].join(' '), value.sum);
    }
  }
  return series;
}

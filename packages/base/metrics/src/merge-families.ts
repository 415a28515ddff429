// Merges the metrics of several processes into one collection, with a label that names the process.
//
// Invariants:
// - Each metric name appears once, and no two series have the same labels.
// - Values are never added up, so a counter resets only for the process that has restarted.
import type { Clock } from '@moldau/runtime';
import type { LabelValue, MetricFamily } from './registry.ts';
import { TimeSlicer } from './time-slicer.ts';

/**
 * @param label the name of the added label. No family may have it already.
 * @param sources the families of each process, by its value of `label`
 */
export async function mergeFamilies(
  label: string,
  sources: ReadonlyMap<string, readonly MetricFamily[]>,
  clock: Clock,
): Promise<MetricFamily[]> {
  const all = [...sources].flatMap(([source, families]) => families.map((family) => ({ source, family })));
  const merged: MetricFamily[] = [];
  await new TimeSlicer(clock).forEach(Map.groupBy(all, ({ family }) => family.name).values(), (named) => {
    const first = named[0]!.family;
    // Clients choose the type and the labels of the metrics that they push, so both can differ by process.
    const parts = named.filter(({ family }) => family.type === first.type);
    const labels = [...new Set(parts.flatMap(({ family }) => family.labels))].filter((name) => name !== '');
    const labelValues: LabelValue[] = [];
    for (const { source, family } of parts) {
      const positions = labels.map((name) => family.labels.indexOf(name));
      for (let i = 0; i < family.values.length; i++) {
        for (const position of positions)
          labelValues.push(position < 0 ? '' : family.labelValues[i * family.labels.length + position]!);
        labelValues.push(source);
      }
    }
    const values = parts.flatMap(({ family }) => family.values);
    merged.push({
      name: first.name,
      type: first.type,
      help: first.help,
      labels: [...labels, label],
      values,
      labelValues,
    });
  });
  return merged;
}

// Renders the tables of docs/reference/metrics.md from the metric catalogs.
import { BROKER_METRICS } from '@moldau/broker/metrics';
import { CONNECT_METRICS } from '@moldau/connect/metrics';
import type { Catalog } from '@moldau/metrics';
import { MIRROR_METRICS } from '@moldau/mirror/metrics';
import { SCHEMA_REGISTRY_METRICS } from '@moldau/registry/metrics';
import { SCHEDULER_METRICS } from '@moldau/scheduler/metrics';
import { markdownTable } from './replace-section.ts';

/** The catalogs of all programs. A metric that several programs export is listed once. */
const CATALOGS: readonly Catalog[] = [
  BROKER_METRICS,
  SCHEDULER_METRICS,
  MIRROR_METRICS,
  SCHEMA_REGISTRY_METRICS,
  CONNECT_METRICS,
];

function renderMetrics(): string {
  const metrics = new Map(CATALOGS.flatMap((catalog) => Object.entries(catalog)));
  return Array.from(
    Map.groupBy(metrics, ([, { section }]) => section),
    ([section, entries]) => {
      const rows = entries.map(([name, { type, labels, help }]) => [
        `\`${name}\``,
        type,
        labels.map((label) => `\`${label}\``).join(', '),
        help.replaceAll('*', String.raw`\*`),
      ]);
      return `## ${section}\n\n${markdownTable(['Metric', 'Type', 'Labels', 'Meaning'], rows)}`;
    },
  ).join('\n\n');
}

export const METRIC_SECTIONS = { metrics: renderMetrics };

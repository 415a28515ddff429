// The metrics of the schema registry. They are plain metric families, because the registry is loaded after
// the metric catalog of its process is fixed.
//
// Invariant: labels never contain a subject, so the number of series is bounded by the number of routes.

import { counter, defineMetrics, gauge, Histogram, histogram, type MetricFamily } from '@moldau/metrics';

export const SCHEMA_REGISTRY_METRICS = defineMetrics('Schema registry', {
  moldau_schema_registry_up: gauge(
    [],
    '1 if the registry is loaded and can read its topic, otherwise 0. A broker reports the metrics of this ' +
      'section after the first request to the registry.',
  ),
  moldau_schema_registry_subjects: gauge([], 'Subjects.'),
  moldau_schema_registry_versions: gauge([], 'Versions of all subjects.'),
  moldau_schema_registry_schemas: gauge([], 'Schema ids.'),
  moldau_schema_registry_size_bytes: gauge([], 'Approximate size of the schemas, which are held in memory.'),
  moldau_schema_registry_skipped_records_total: counter(
    [],
    'Records of the schemas topic that could not be parsed.',
  ),
  moldau_schema_registry_write_conflicts_total: counter(
    [],
    'Changes that were retried because another process wrote first.',
  ),
  moldau_schema_registry_requests_total: counter(
    ['route', 'status'],
    'Requests that reached the REST API, by HTTP status.',
  ),
  moldau_schema_registry_request_duration_seconds: histogram(['route'], 'Time taken to handle a request.'),
});

type MetricName = keyof typeof SCHEMA_REGISTRY_METRICS;

/** The values that the state and the log of a loaded registry provide. */
export interface RegistryStatus {
  readonly isAvailable: boolean;
  readonly subjects: number;
  readonly versions: number;
  readonly schemas: number;
  readonly bytes: number;
  readonly skippedRecords: number;
  readonly conflicts: number;
}

export class RegistryMetrics {
  readonly #routes = new Map<
    string,
    { readonly durations: Histogram; readonly statuses: Map<number, number> }
  >();

  readonly observe = (route: string, status: number, durationMs: number): void => {
    let entry = this.#routes.get(route);
    if (entry === undefined)
      this.#routes.set(route, (entry = { durations: new Histogram(), statuses: new Map() }));
    entry.durations.observe(durationMs / 1000);
    entry.statuses.set(status, (entry.statuses.get(status) ?? 0) + 1);
  };

  /** @param status undefined if the registry is not loaded */
  collect(status: RegistryStatus | undefined): MetricFamily[] {
    const up = toFamily('moldau_schema_registry_up', [Number(status?.isAvailable ?? false)]);
    if (status === undefined) return [up];
    const routes = [...this.#routes];
    const requests = routes.flatMap(([route, { statuses }]) =>
      Array.from(statuses, ([code, count]) => ({ labels: [route, code], count })),
    );
    return [
      up,
      toFamily('moldau_schema_registry_subjects', [status.subjects]),
      toFamily('moldau_schema_registry_versions', [status.versions]),
      toFamily('moldau_schema_registry_schemas', [status.schemas]),
      toFamily('moldau_schema_registry_size_bytes', [status.bytes]),
      toFamily('moldau_schema_registry_skipped_records_total', [status.skippedRecords]),
      toFamily('moldau_schema_registry_write_conflicts_total', [status.conflicts]),
      toFamily(
        'moldau_schema_registry_requests_total',
        requests.map(({ count }) => count),
        requests.flatMap(({ labels }) => labels),
      ),
      toFamily(
        'moldau_schema_registry_request_duration_seconds',
        routes.map(([, { durations }]) => durations.plus()),
        routes.map(([route]) => route),
      ),
    ].filter(({ values }) => values.length > 0);
  }
}

function toFamily(
  name: MetricName,
  values: MetricFamily['values'],
  labelValues: MetricFamily['labelValues'] = [],
): MetricFamily {
  const { type, labels, help } = SCHEMA_REGISTRY_METRICS[name];
  return { name, type, labels, help, values, labelValues };
}

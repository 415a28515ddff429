// Formats the counters and gauges of an OpenTelemetry meter for Prometheus, with the names that Prometheus
// and the OpenTelemetry Collector give them.
import type { Meter } from '@opentelemetry/api';
import { DataPointType, MeterProvider, type MetricData, MetricReader } from '@opentelemetry/sdk-metrics';

const UNIT_SUFFIXES: Readonly<Record<string, string>> = { s: '_seconds', By: '_bytes' };

export class PrometheusReader extends MetricReader {
  readonly meter: Meter = new MeterProvider({ readers: [this] }).getMeter('test');

  /** Returns the body of a response to a scrape. */
  async scrape(): Promise<string> {
    const { scopeMetrics } = (await this.collect()).resourceMetrics;
    return scopeMetrics.flatMap(({ metrics }) => metrics.flatMap(toLines)).join('');
  }

  protected override async onShutdown(): Promise<void> {}
  protected override async onForceFlush(): Promise<void> {}
}

function toLines({ descriptor, dataPointType, dataPoints }: MetricData): string[] {
  const total = dataPointType === DataPointType.SUM ? '_total' : '';
  const name = toName(descriptor.name) + (UNIT_SUFFIXES[descriptor.unit] ?? '') + total;
  return dataPoints.map(({ attributes, value }) => {
    const labels = Object.entries(attributes).map(([key, text]) => `${toName(key)}=${JSON.stringify(text)}`);
    return `${name}{${labels.join()}} ${JSON.stringify(value)}\n`;
  });
}

function toName(name: string): string {
  return name.replaceAll('.', '_');
}

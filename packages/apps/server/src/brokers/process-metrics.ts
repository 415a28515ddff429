// The metrics of `moldau serve`: the process's own metrics, the /metrics app and the OTLP export.
//
// Invariant: the Prometheus and OpenTelemetry libraries are loaded only when they are first needed.
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import type { RunningBrokers } from '@moldau/broker';
import type { Logger } from '@moldau/broker/logger';
import { HttpError, type NodeHandler } from '@moldau/http';
import type { MetricSource } from '@moldau/metrics';
import { monitorProcess } from '@moldau/metrics/process';
import type { Clock } from '@moldau/runtime';
import { VERSION } from '../version.ts';

interface MetricsOptions {
  readonly engine: 'local' | 'cluster';
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Registers the metrics of the process, and starts the OTLP export if it is configured. */
export async function startMetrics(
  running: RunningBrokers,
  { engine, clock, logger }: MetricsOptions,
): Promise<void> {
  const { metrics } = running;
  const eventLoop = monitorProcess(metrics, { clock, version: VERSION, engine });
  metrics.register((out) => {
    out.set('kafka_network_socketserver_networkprocessoravgidle_percent', eventLoop.idleFraction);
    out.set('kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent', eventLoop.idleFraction);
    const disk = readDiskBytes();
    if (disk === undefined) return;
    out.set('kafka_server_kafkaserver_linux_disk_read_bytes', disk.read);
    out.set('kafka_server_kafkaserver_linux_disk_write_bytes', disk.written);
  });
  const { staticConfig, metadata, brokerId } = running.brokers[0]!.context;
  const { otlpEndpoint, otlpHeaders, otlpIntervalMs } = staticConfig;
  if (otlpEndpoint === undefined) return;
  const { OtlpExporter } = await import('@moldau/metrics/otlp');
  const exporter = new OtlpExporter(metrics, {
    url: otlpEndpoint,
    headers: Object.fromEntries(otlpHeaders),
    intervalMs: otlpIntervalMs,
    resource: {
      'service.name': 'moldau',
      'service.version': VERSION,
      'service.instance.id': `${metadata.image.clusterId}-${brokerId}`,
      'host.name': hostname(),
    },
    clock,
    onError: (err) => logger.warn({ event: 'metrics.export_failed', err }, 'otlp export failed, will retry'),
  });
  exporter.start();
}

/** Returns the bytes that the process has read from and written to disk, or undefined if they are unknown. */
function readDiskBytes(): { readonly read: number; readonly written: number } | undefined {
  try {
    const match = /^read_bytes: (\d+)\nwrite_bytes: (\d+)$/m.exec(readFileSync('/proc/self/io', 'latin1'));
    return match === null ? undefined : { read: Number(match[1]), written: Number(match[2]) };
  } catch {
    // Only Linux has this file, and some sandboxes hide it.
    return undefined;
  }
}

/** Creates the handler of GET /metrics. */
export async function loadMetricsApp(metrics: MetricSource, clock: Clock): Promise<NodeHandler> {
  const { PrometheusEndpoint } = await import('@moldau/metrics/prometheus');
  const endpoint = new PrometheusEndpoint(metrics, clock);
  return async (request, response) => {
    if (request.method !== 'GET' && request.method !== 'HEAD')
      throw new HttpError(405, 'HTTP 405 Method Not Allowed');
    const { headers, chunks } = await endpoint.scrape(request.headers['accept-encoding']);
    response.writeHead(200, headers);
    // The chunks are already in memory and shared with other scrapes, so backpressure would save nothing.
    for (const chunk of chunks) response.write(chunk);
    response.end();
  };
}

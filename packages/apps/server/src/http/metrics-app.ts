// Serves metrics in the Prometheus format.
//
// Invariant: the Prometheus library is loaded only when it is first needed.
import { HttpError, type NodeHandler } from '@moldau/http';
import type { MetricSource } from '@moldau/metrics';
import type { Clock } from '@moldau/runtime';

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

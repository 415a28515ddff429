// Counts the requests of a process by API, and its connections by listener. All brokers of the process share
// one RequestMetrics.
//
// Invariant: clients cannot create series. Only supported APIs, supported versions, error codes that the
// broker returned and configured listeners are counted.
import { Histogram } from '@moldau/metrics';
import { ApiKey, errorName, Writer } from '@moldau/protocol';
import type { BrokerCollection } from './catalog.ts';

export class RequestMetrics {
  /** Indexed by API key. An entry is created by the API's first request. */
  readonly #apis: (ApiMetrics | undefined)[] = [];
  readonly #listeners = new Map<string, ListenerMetrics>();

  constructor() {
    // Alert rules divide by the request rates of these APIs, so their series exist from the start.
    this.api(ApiKey.Produce);
    this.api(ApiKey.Fetch);
  }

  api(apiKey: number): ApiMetrics {
    return (this.#apis[apiKey] ??= new ApiMetrics());
  }

  listener(name: string): ListenerMetrics {
    let metrics = this.#listeners.get(name);
    if (metrics === undefined) this.#listeners.set(name, (metrics = new ListenerMetrics()));
    return metrics;
  }

  openConnections(): number {
    return this.#listeners.values().reduce((sum, { opened, closed }) => sum + opened - closed, 0);
  }

  collect(out: BrokerCollection): void {
    for (const [api, apiKey] of Object.entries(ApiKey)) {
      const metrics = this.#apis[apiKey];
      if (metrics !== undefined) collectApi(out, api, metrics);
    }
    for (const [name, { opened, closed, rejected, authenticationFailures }] of this.#listeners) {
      out.set('kafka_server_socket_server_metrics_connection_count', opened - closed, name);
      out.set('kafka_server_socket_server_metrics_connection_creation_total', opened, name);
      out.set('kafka_server_socket_server_metrics_connection_close_total', closed, name);
      out.set('moldau_connections_rejected_total', rejected, name);
      out.set('moldau_authentication_failures_total', authenticationFailures, name);
    }
  }
}

/** A Writer that counts the error codes it encodes, so that no second pass over the response is needed. */
export class ErrorCountingWriter extends Writer {
  /** The number of occurrences of each error code other than NONE. Undefined if there is none. */
  errors: Map<number, number> | undefined;

  override int16(value: number, field: string): void {
    super.int16(value, field);
    if (value === 0) return;
    if (field !== 'errorCode' && field !== 'partitionErrorCode' && field !== 'acknowledgeErrorCode') return;
    this.errors ??= new Map();
    this.errors.set(value, (this.errors.get(value) ?? 0) + 1);
  }
}

export class ApiMetrics {
  /** The time from the start of a request until its response is encoded, in seconds. */
  readonly durations = new Histogram();
  /** The number of requests, indexed by API version. The array is sparse. */
  readonly requests: (number | undefined)[] = [];
  /** The number of occurrences in responses, by error code. */
  readonly errors = new Map<number, number>();
  requestBytes = 0;
  responseBytes = 0;
  throttledRequests = 0;
  throttleMs = 0;

  recordRequest(version: number, bytes: number): void {
    this.requests[version] = (this.requests[version] ?? 0) + 1;
    this.requestBytes += bytes;
  }

  /** @param writer contains the complete response */
  recordResponse({ length, errors }: ErrorCountingWriter): void {
    this.responseBytes += length;
    if (errors === undefined) return;
    for (const [code, count] of errors) this.errors.set(code, (this.errors.get(code) ?? 0) + count);
  }

  recordCompletion(durationMs: number, throttleMs: number): void {
    this.durations.observe(durationMs / 1000);
    if (throttleMs === 0) return;
    this.throttledRequests += 1;
    this.throttleMs += throttleMs;
  }
}

export class ListenerMetrics {
  opened = 0;
  closed = 0;
  /** Connections that were closed immediately because of a limit. They are not included in `opened`. */
  rejected = 0;
  authenticationFailures = 0;
}

function collectApi(out: BrokerCollection, api: string, metrics: ApiMetrics): void {
  out.set('moldau_request_duration_seconds', metrics.durations, api);
  out.set('moldau_request_bytes_total', metrics.requestBytes, api);
  out.set('moldau_response_bytes_total', metrics.responseBytes, api);
  out.set('moldau_throttled_requests_total', metrics.throttledRequests, api);
  out.set('moldau_throttle_seconds_total', metrics.throttleMs / 1000, api);
  for (const [version, count] of metrics.requests.entries())
    if (count !== undefined) out.set('kafka_network_requestmetrics_requests_total', count, api, version);
  for (const [code, count] of metrics.errors) {
    out.set('moldau_request_errors_total', count, api, errorName(code));
    out.set('kafka_network_requestmetrics_errors_total', count, api, errorName(code));
  }
}

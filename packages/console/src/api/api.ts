// Assembles the HTTP API from its endpoint groups, and applies the rules that hold for all of them.
//
// Invariants:
// - A GET request changes nothing. In read-only mode, every other request is rejected.
// - Every error response is JSON with a `code` and a `message`.
import type { Kafka } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { Activity } from '../activity/activity.ts';
import { ApiError, toApiError } from './api-error.ts';
import { clusterEndpoints } from './cluster/cluster-endpoints.ts';
import { transactionEndpoints } from './cluster/transaction-endpoints.ts';
import { createEndpoints, type Endpoints } from './endpoint.ts';
import { overviewEndpoints } from './overview/overview-endpoints.ts';
import { sessionEndpoints } from './session/session-endpoints.ts';
import { topicEndpoints } from './topics/topic-endpoints.ts';

export const API_PREFIX = '/api/v1';

/** The timeout of each call to the cluster. It is short, so that the page reports an outage promptly. */
const CALL_TIMEOUT_MS = 10_000;

export interface ApiOptions {
  readonly kafka: Kafka;
  readonly clock: Clock;
  readonly readOnly?: boolean;
  readonly version: string;
  readonly onError: (error: unknown) => void;
}

export function createApi({ kafka, clock, readOnly = false, version, onError }: ApiOptions): Endpoints {
  const api = createEndpoints();
  api.use(async (c, next) => {
    c.header('cache-control', 'no-store');
    c.header('x-content-type-options', 'nosniff');
    const isChange = c.req.method !== 'GET' && c.req.method !== 'HEAD';
    if (readOnly && isChange)
      throw new ApiError(403, 'READ_ONLY', 'The console is read-only. Use the CLI or a Kafka client.');
    c.set('kafka', kafka);
    c.set('call', { signal: c.req.raw.signal, timeout: CALL_TIMEOUT_MS });
    c.set('clock', clock);
    c.set('activity', Activity.of(kafka, clock));
    await next();
    if (isChange) c.var.activity.invalidate();
  });

  api.route('/', sessionEndpoints({ readOnly, version }));
  api.route('/', overviewEndpoints());
  api.route('/', topicEndpoints());
  api.route('/', clusterEndpoints());
  api.route('/', transactionEndpoints());

  api.doc31('/openapi.json', {
    openapi: '3.1.0',
    info: { title: 'Moldau HTTP API', version },
    servers: [{ url: API_PREFIX }],
  });
  api.all('*', (c) => {
    const hint = `${API_PREFIX}/openapi.json lists the endpoints.`;
    throw new ApiError(404, 'NO_SUCH_ENDPOINT', `${c.req.method} ${c.req.path} does not exist. ${hint}`);
  });
  api.onError((error, c) => {
    const known = toApiError(error);
    if (known !== undefined) return c.json({ code: known.code, message: known.message }, known.status);
    onError(error);
    return c.json({ code: 'INTERNAL_ERROR', message: "The request failed. See the server's log." }, 500);
  });
  return api;
}

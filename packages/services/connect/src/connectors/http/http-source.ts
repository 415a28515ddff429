// Source `http`: collects events, such as clicks, that web pages send.
//
// Its HTTP server turns the JSON body of a POST into records. The body is one JSON object, or an array of
// objects. The clients are anonymous.
//
//     navigator.sendBeacon('/collect', JSON.stringify({ page: '/books' }))
//
//     204   the records are stored
//     400   the body is not JSON, or not a valid record
//     413   the request is too large
//     429   this client address sent too many requests
//     503   not all records were stored; the client should retry
//
// Invariants:
// - The status is 204 only if every record of the request is stored.
// - Memory is bounded by `maxBodyBytes` times `maxRequests`.
// - At the limits, idle connections and slow uploads are closed in favour of new ones.

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { limitConnections } from '@moldau/http';
import type { Clock } from '@moldau/runtime';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import { integer, list, nonEmptyString, optional } from '../../config/config-def.ts';
import { ConnectorFailure, defineSource } from '../../api/connector.ts';
import { errorMessage } from '../../toolkit/retry.ts';
import { classifyRecordError } from '../../source/source-record.ts';

/**
 * Maximum number of records per request. A record can be as small as three bytes of JSON, but takes far more
 * memory.
 */
const MAX_RECORDS = 1000;
/** Timeout for receiving a complete request. */
const REQUEST_TIMEOUT_MS = 10_000;
/** The fraction of `maxRequests` that one client address is allowed to use. */
const MAX_FRACTION_PER_ADDRESS = 0.1;

const STATUS_BY_ERROR_KIND = { invalid: 400, 'too-large': 413, internal: 503 } as const;

export const httpSource = defineSource({
  name: 'http',
  doc: 'receives JSON events that web pages send with navigator.sendBeacon or POST',
  configDef: {
    port: integer('the port to listen on; 0 picks a free port', { max: 65_535 }),
    host: nonEmptyString('the address to listen on', { default: '127.0.0.1' }),
    path: nonEmptyString('the URL path that accepts events', { default: '/collect' }),
    'key.field': optional(nonEmptyString('the field to use as the record key')),
    'cors.origins': list('the allowed CORS origins, such as https://shop.example; * allows all', {
      default: ['*'],
    }),
    'max.body.bytes': integer('maximum size of a request body, in bytes', { default: 65_536, min: 1 }),
    'max.requests': integer(
      'maximum number of concurrent requests; one client address may use a tenth of them',
      {
        default: 1000,
        min: 1,
      },
    ),
    'max.connections': integer(
      'maximum number of open connections; at the limit, the client address with the most ' +
        'connections loses its oldest idle one',
      {
        default: 4000,
        min: 1,
      },
    ),
    'max.rate': integer('maximum number of requests per second from one client address', {
      default: 100,
      min: 1,
    }),
    'address.header': optional(
      nonEmptyString(
        'the header in which a reverse proxy reports the client address; its last entry is used',
      ),
    ),
  },
  check: ({ path }) => (path.startsWith('/') ? [] : ['"path" must start with /.']),
  async open({ config, clock, sendMany }) {
    const field = config['key.field'];
    const server = createCollector({
      path: config.path,
      origins: config['cors.origins'],
      maxConnections: config['max.connections'],
      maxBodyBytes: config['max.body.bytes'],
      maxRequests: config['max.requests'],
      maxRate: config['max.rate'],
      addressHeader: config['address.header'],
      clock,
      store: (values) =>
        sendMany(
          values.map((value) => ({ key: field === undefined ? null : getField(value, field), value })),
        ),
    });
    server.listen(config.port, config.host);
    await once(server, 'listening').catch((error: unknown) => {
      throw new ConnectorFailure(
        `Cannot listen on ${config.host}:${config.port}: ${errorMessage(error)}. Choose another ` +
          '"port" or "host".',
      );
    });
    const { port } = server.address() as AddressInfo;
    return {
      address: `http://${config.host}:${port}${config.path}`,
      async close() {
        server.close();
        server.closeIdleConnections();
        const timer = clock.setTimer(2000, () => server.closeAllConnections());
        await once(server, 'close');
        timer.cancel();
      },
    };
  },
});

interface CollectorOptions {
  readonly path: string;
  /** CORS origins that are allowed to read the response, such as `https://shop.example`. `*` allows all. */
  readonly origins: readonly string[];
  readonly maxBodyBytes: number;
  readonly maxConnections: number;
  /** Maximum number of concurrent requests, across all clients. */
  readonly maxRequests: number;
  /** Maximum number of requests per second from one address. */
  readonly maxRate: number;
  /**
   * The header in which a reverse proxy reports the client's address. Only the header's last entry is used,
   * because the client can forge the others.
   */
  readonly addressHeader: string | undefined;
  readonly clock: Clock;
  readonly store: (values: readonly Readonly<Record<string, unknown>>[]) => Promise<void>;
}

function createCollector(options: CollectorOptions): Server {
  const limiter = new RateLimiter(options.maxRate, options.clock);
  const maxPerAddress = Math.ceil(options.maxRequests * MAX_FRACTION_PER_ADDRESS);
  const countByAddress = new Map<string, number>();
  /** The client address of each request in progress, oldest request first. */
  const active = new Map<IncomingMessage, string>();

  const release = (request: IncomingMessage): void => {
    const address = active.get(request);
    if (address === undefined) return;
    active.delete(request);
    const count = countByAddress.get(address)! - 1;
    if (count === 0) countByAddress.delete(address);
    else countByAddress.set(address, count);
  };

  /**
   * Registers a request as active. Returns the HTTP status if the request is rejected, otherwise undefined.
   */
  const admit = (request: IncomingMessage): 429 | 503 | undefined => {
    const address = clientAddress(request, options.addressHeader);
    if (!limiter.tryAcquire(address) || (countByAddress.get(address) ?? 0) >= maxPerAddress) return 429;
    if (active.size >= options.maxRequests) {
      const slow = active.keys().find(({ complete }) => !complete);
      if (slow === undefined) return 503;
      release(slow.destroy());
    }
    active.set(request, address);
    countByAddress.set(address, (countByAddress.get(address) ?? 0) + 1);
    return undefined;
  };

  const server = createServer({
    requestTimeout: REQUEST_TIMEOUT_MS,
    headersTimeout: REQUEST_TIMEOUT_MS,
    connectionsCheckingInterval: 1000,
  });
  limitConnections(server, options.maxConnections);
  return server.on('request', (request, response) => {
    allowOrigin(request, response, options.origins);
    const status = route(request, options.path) ?? admit(request);
    if (status !== undefined) return respond(request, response, status);
    void collect(request, options)
      .catch((error: unknown) => STATUS_BY_ERROR_KIND[classifyRecordError(error) ?? 'internal'])
      .then((result) => respond(request, response, result))
      .finally(() => release(request));
  });
}

/** Returns the status for a request that is not a POST to `path`. Returns undefined for a POST to `path`. */
function route({ method, url = '' }: IncomingMessage, path: string): number | undefined {
  if (url.split('?')[0] !== path) return 404;
  if (method === 'OPTIONS') return 204;
  return method === 'POST' ? undefined : 405;
}

async function collect(request: IncomingMessage, { maxBodyBytes, store }: CollectorOptions): Promise<number> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBodyBytes) return 413;
    chunks.push(chunk);
  }
  const body = parseJsonBytes(Buffer.concat(chunks));
  const values: readonly unknown[] = Array.isArray(body) ? body : [body];
  if (values.length > MAX_RECORDS) return 413;
  if (!values.every(isPlainObject)) return 400;
  await store(values);
  return 204;
}

function respond(request: IncomingMessage, response: ServerResponse, status: number): void {
  // Close the connection if the request body has not fully arrived. Otherwise the rest of the body would keep
  // the connection busy.
  if (!request.complete) response.setHeader('connection', 'close');
  response.writeHead(status).end();
}

function allowOrigin(request: IncomingMessage, response: ServerResponse, origins: readonly string[]): void {
  const { origin } = request.headers;
  if (origin === undefined || !(origins.includes('*') || origins.includes(origin))) return;
  response.setHeader('access-control-allow-origin', origin);
  response.setHeader('vary', 'origin');
  // sendBeacon always includes cookies, so its preflight requires this header.
  response.setHeader('access-control-allow-credentials', 'true');
  response.setHeader('access-control-allow-headers', 'content-type');
  response.setHeader('access-control-max-age', '86400');
}

function clientAddress(request: IncomingMessage, header: string | undefined): string {
  const forwarded = header === undefined ? undefined : request.headers[header.toLowerCase()];
  const last = (Array.isArray(forwarded) ? forwarded.at(-1) : forwarded)?.split(',').at(-1)?.trim();
  return last ?? request.socket.remoteAddress ?? '';
}

/** Counts requests per address in fixed one-second windows. */
class RateLimiter {
  readonly #maxRate: number;
  readonly #clock: Clock;
  #counts = new Map<string, number>();
  #second = -1;

  constructor(maxRate: number, clock: Clock) {
    this.#maxRate = maxRate;
    this.#clock = clock;
  }

  tryAcquire(address: string): boolean {
    const second = Math.floor(this.#clock.monotonic() / 1000);
    if (second !== this.#second) {
      this.#counts = new Map();
      this.#second = second;
    }
    const count = (this.#counts.get(address) ?? 0) + 1;
    this.#counts.set(address, count);
    return count <= this.#maxRate;
  }
}

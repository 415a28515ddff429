// Handles the requests of the source `http`.

import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Clock } from '@moldau/runtime';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { isPlainObject } from '@moldau/schemas/data/schema';
import { classifyRecordError } from '../../source/source-record.ts';

/**
 * Maximum number of records per request. A record can be as small as three bytes of JSON, but takes far more
 * memory.
 */
const MAX_RECORDS = 1000;
/** The fraction of `maxRequests` that one client address is allowed to use. */
const MAX_FRACTION_PER_ADDRESS = 0.1;

const STATUS_BY_ERROR_KIND = { invalid: 400, 'too-large': 413, internal: 503 } as const;

interface CollectorOptions {
  readonly path: string;
  /** CORS origins that are allowed to read the response, such as `https://shop.example`. `*` allows all. */
  readonly origins: readonly string[];
  readonly maxBodyBytes: number;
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

export function createCollector(options: CollectorOptions): RequestListener {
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

  return (request, response) => {
    allowOrigin(request, response, options.origins);
    const status = route(request, options.path) ?? admit(request);
    if (status !== undefined) return respond(request, response, status);
    void collect(request, options)
      .catch((error: unknown) => STATUS_BY_ERROR_KIND[classifyRecordError(error) ?? 'internal'])
      .then((result) => respond(request, response, result))
      .finally(() => release(request));
  };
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

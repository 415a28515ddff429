// Serves Kafka Connect's REST API over HTTP.
//
//     request ──> route ──> JSON body ──> leader-only route? ──on a follower──> forward, relay the response
//                                                └──on the leader──> one change at a time ──> response
//
// Invariants:
// - Request bodies have a size limit.
// - A request is forwarded at most twice.
// - Cross-site requests from browsers are rejected.

import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { Mutex } from '@moldau/primitives';
import { basicAuthHeader } from '../connectors/http-client.ts';
import { errorMessage } from '../sink/retry.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { RestError } from './rest-error.ts';
import type { RestResponse, Route } from './routes.ts';

// checkBrowserRequest() rejects requests that a hostile web page makes through the browser of a user who can
// reach the worker. It stops two attacks:
//
// - Cross-site request forgery: a POST that needs no CORS preflight, because it does not declare a JSON body.
// - DNS rebinding: the page's own host name resolves to the worker, so the browser treats requests as
//   same-origin.
//
// The Host header is always checked. The check for cross-site request forgery applies only to a POST with an
// Origin header, because browsers send that header with every cross-site POST.

/** Returns the lower-case host of `host:port`, without IPv6 brackets or a trailing dot. */
function hostName(address: string): string {
  if (isIP(address) !== 0) return address;
  return address
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$|\.$/, '$1')
    .toLowerCase();
}

/**
 * Returns the reason to reject the request, or undefined to accept it.
 *
 * @param allowedHosts the worker's host names. IP addresses and `localhost` are always accepted, because DNS
 *   rebinding cannot affect them.
 */
export function checkBrowserRequest(
  method: string,
  headers: IncomingHttpHeaders,
  allowedHosts: readonly string[],
): string | undefined {
  const name = hostName(headers.host ?? '');
  const isAllowed =
    name === '' ||
    isIP(name) !== 0 ||
    /(?:^|\.)localhost$/.test(name) ||
    allowedHosts.some((allowed) => hostName(allowed) === name);
  if (!isAllowed)
    return `The Host header "${name}" is not a name of this worker. If it should be, start the worker with --allow-host ${name}.`;
  const { origin } = headers;
  const isCrossSite =
    method === 'POST' &&
    origin !== undefined &&
    headers['sec-fetch-site'] !== 'same-origin' &&
    URL.parse(origin)?.host !== headers.host &&
    !/^application\/json\b/.test(headers['content-type'] ?? '');
  return isCrossSite ? `A request from ${origin} must have content-type: application/json.` : undefined;
}

// HTTP Basic authentication for the REST API, with a single user.

export interface RestCredentials {
  readonly user: string;
  readonly password: string;
}

/**
 * Verifies the Authorization header in constant time.
 *
 * @throws RestError 401 if the credentials are missing or wrong
 */
function authenticate(
  { user, password }: RestCredentials,
  { authorization = '' }: IncomingHttpHeaders,
): void {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  if (!timingSafeEqual(digest(authorization), digest(basicAuthHeader(user, password)['authorization']!)))
    throw new RestError(401, 'User cannot access the resource.');
}

const MAX_BODY_BYTES = 1_048_576;
const FORWARD_TIMEOUT_MS = 90_000;

interface RouteMatch {
  readonly route: Route;
  readonly path: readonly string[];
}

export interface RestServerOptions {
  /** The host names that are accepted in a request's Host header. */
  readonly allowedHosts: readonly string[];
  /** The scheme that all workers of the group use. */
  readonly scheme: 'http' | 'https';
  /** The credentials that all workers of the group share. Undefined disables authentication. */
  readonly credentials: RestCredentials | undefined;
}

export class RestServer {
  readonly #worker: ConnectWorker;
  readonly #routes: readonly Route[];
  readonly #options: RestServerOptions;
  readonly #changeMutex = new Mutex();

  constructor(worker: ConnectWorker, routes: readonly Route[], options: RestServerOptions) {
    this.#options = options;
    this.#worker = worker;
    this.#routes = routes;
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const result = await this.#respond(request).catch(toErrorResponse);
    write(request, response, result);
  }

  async #respond(request: IncomingMessage): Promise<RestResponse> {
    const { method = 'GET', headers } = request;
    const { allowedHosts, credentials } = this.#options;
    if (credentials !== undefined) authenticate(credentials, headers);
    const reason = checkBrowserRequest(method, headers, allowedHosts);
    if (reason !== undefined) throw new RestError(403, reason);
    const url = URL.parse(request.url ?? '/', 'http://worker');
    if (url === null) throw new RestError(404, 'HTTP 404 Not Found');
    const { route, path } = this.#find(method, url.pathname);
    const text = await readBody(request);
    if (text !== '' && !/^application\/json\b/.test(headers['content-type'] ?? ''))
      throw new RestError(415, 'HTTP 415 Unsupported Media Type');
    if (route.leaderOnly === true && !(await this.#worker.isLeader()))
      return this.#forward(route.method, url, text);
    const respond = (): RestResponse | Promise<RestResponse> =>
      route.handle({ path, query: url.searchParams, body: text === '' ? undefined : parseBody(text) });
    return route.leaderOnly === true ? this.#changeMutex.run(respond) : respond();
  }

  #find(method: string, pathname: string): RouteMatch {
    const candidates = this.#routes.flatMap((route) => {
      const path = matchPath(route.path, pathname);
      return path === undefined ? [] : [{ route, path }];
    });
    if (candidates.length === 0) throw new RestError(404, 'HTTP 404 Not Found');
    const found = candidates.find(({ route }) => route.method === (method === 'HEAD' ? 'GET' : method));
    if (found === undefined) throw new RestError(405, 'HTTP 405 Method Not Allowed');
    return found;
  }

  /**
   * Forwards a request to the leader. As in Kafka Connect, the `forward` query parameter specifies whether
   * the receiving worker may forward the request again. It is true on the first hop and false on the second.
   */
  async #forward(method: string, url: URL, body: string): Promise<RestResponse> {
    const { leader } = this.#worker.connectors;
    const forwardParam = url.searchParams.get('forward');
    if (forwardParam === 'false')
      throw new RestError(
        409,
        'Cannot complete request because of a conflicting operation (e.g. worker rebalance)',
      );
    if (leader === undefined || leader === this.#worker.options.worker)
      throw new RestError(
        409,
        'Cannot complete request momentarily due to no known leader URL, likely because a rebalance was underway.',
      );
    url.searchParams.set('forward', String(forwardParam === null));
    let response: Response;
    try {
      const { scheme, credentials } = this.#options;
      response = await fetch(`${scheme}://${leader}${url.pathname}${url.search}`, {
        method,
        headers: {
          ...basicAuthHeader(credentials?.user, credentials?.password),
          ...(body === '' ? {} : { 'content-type': 'application/json' }),
        },
        ...(body === '' ? {} : { body }),
        signal: AbortSignal.timeout(FORWARD_TIMEOUT_MS),
      });
    } catch (error) {
      throw new RestError(500, `IO Error trying to forward REST request: ${errorMessage(error)}`);
    }
    const text = await response.text();
    const location = response.headers.get('location');
    return {
      status: response.status,
      ...(text === '' ? {} : { body: JSON.parse(text) as unknown }),
      ...(location === null ? {} : { location }),
    };
  }
}

/** Returns the values of the path parameters, such as `:name`, or undefined if the path does not match. */
function matchPath(pattern: string, pathname: string): readonly string[] | undefined {
  const expected = pattern.split('/').filter((part) => part !== '');
  const actual = pathname.split('/').filter((part) => part !== '');
  if (expected.length !== actual.length) return undefined;
  if (!expected.every((part, index) => part.startsWith(':') || part === actual[index])) return undefined;
  try {
    return actual.filter((_, index) => expected[index]!.startsWith(':')).map(decodeURIComponent);
  } catch {
    return undefined;
  }
}

async function readBody(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > MAX_BODY_BYTES)
      throw new RestError(413, `The request body exceeds the limit of ${MAX_BODY_BYTES} bytes.`);
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

function parseBody(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new RestError(400, `The request body is not valid JSON: ${errorMessage(error)}`);
  }
}

function toErrorResponse(error: unknown): RestResponse {
  const status = error instanceof RestError ? error.status : 500;
  return { status, body: { error_code: status, message: errorMessage(error) } };
}

function write(
  request: IncomingMessage,
  response: ServerResponse,
  { status, body, location }: RestResponse,
): void {
  // If the request body has not been fully received, close the connection instead of waiting for the rest.
  if (!request.complete) response.setHeader('connection', 'close');
  if (status === 401) response.setHeader('www-authenticate', 'Basic realm="connect"');
  if (location !== undefined) response.setHeader('location', location);
  if (body !== undefined) response.setHeader('content-type', 'application/json');
  response
    .writeHead(status)
    .end(body === undefined || request.method === 'HEAD' ? undefined : JSON.stringify(body));
}

// Serves Kafka Connect's REST API as a Hono app. The listener (@moldau/http) has already authenticated the
// request, limited the size of its body and rejected cross-site requests from browsers.
//
//     request ──> route ──> JSON body ──> leader-only route? ──on a follower──> forward, relay the response
//                                                └──on the leader──> one change at a time ──> response
//
// Invariant: a request is forwarded at most twice.

import { createHash, timingSafeEqual } from 'node:crypto';
import type { Authenticator, HttpApp, HttpEnv } from '@moldau/http';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { Hono, type HonoRequest } from 'hono';
import { basicAuthHeader } from '../toolkit/http-client.ts';
import { errorMessage } from '../toolkit/retry.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { RestError } from './rest-error.ts';
import type { RestResponse, Route } from './routes.ts';

const FORWARD_TIMEOUT_MS = 90_000;
/** The listener limits concurrent attempts, so this delay limits the rate of password guesses. */
const FAILURE_DELAY_MS = 1000;

interface RestCredentials {
  readonly user: string;
  readonly password: string;
}

export interface RestAppOptions {
  /** The scheme that all workers of the group use. */
  readonly scheme: 'http' | 'https';
  /** The credentials that all workers of the group share. Undefined if authentication is disabled. */
  readonly credentials: RestCredentials | undefined;
}

/** @param options how to reach the leader. If undefined, this worker applies every change itself. */
export function createRestApp(
  worker: ConnectWorker,
  routes: readonly Route[],
  options: RestAppOptions | undefined,
): HttpApp {
  const dispatcher = new RestDispatcher(worker, options);
  const app = new Hono<HttpEnv>({ getPath: ({ url }) => toRoutePath(url) });
  for (const route of routes)
    app.on(route.method, route.path, async ({ req }) =>
      toResponse(await dispatcher.respond(route, req).catch(toErrorResponse)),
    );
  const reject = (status: number, reason: string) => (): Response =>
    toResponse(toErrorResponse(new RestError(status, `HTTP ${status} ${reason}`)));
  for (const path of new Set(routes.map((route) => route.path)))
    app.all(path, reject(405, 'Method Not Allowed'));
  return app.all('*', reject(404, 'Not Found'));
}

/** Creates HTTP Basic authentication with a single user. Credentials are compared in constant time. */
export function createRestAuthenticator(expected: RestCredentials, clock: Clock): Authenticator {
  const digest = ({ user, password }: RestCredentials): Buffer =>
    createHash('sha256').update(`${user}:${password}`).digest();
  return {
    challenges: ['Basic realm="connect"'],
    async authenticate(given) {
      if (given.scheme === 'basic' && timingSafeEqual(digest(given), digest(expected))) return given.user;
      await sleep(clock, FAILURE_DELAY_MS);
      return undefined;
    },
  };
}

/** Ignores repeated and trailing slashes. Returns a path without a route if an escape sequence is invalid. */
function toRoutePath(url: string): string {
  const { pathname } = new URL(url);
  try {
    decodeURIComponent(pathname);
  } catch {
    return '/invalid';
  }
  return pathname.replaceAll(/\/+/g, '/').replace(/(?<=.)\/$/, '');
}

class RestDispatcher {
  readonly #worker: ConnectWorker;
  readonly #options: RestAppOptions | undefined;

  constructor(worker: ConnectWorker, options: RestAppOptions | undefined) {
    this.#worker = worker;
    this.#options = options;
  }

  async respond(route: Route, request: HonoRequest<string>): Promise<RestResponse> {
    const url = new URL(request.url);
    const text = await request.text();
    if (text !== '' && !/^application\/json\b/.test(request.header('content-type') ?? ''))
      throw new RestError(415, 'HTTP 415 Unsupported Media Type');
    // Another worker can have applied the previous change.
    if (route.leaderOnly === true && this.#options === undefined) await this.#worker.refreshConfigs();
    else if (route.leaderOnly === true && !(await this.#worker.isLeader()))
      return this.#forward(route.method, url, text);
    const respond = (): RestResponse | Promise<RestResponse> =>
      route.handle({
        params: request.param(),
        query: url.searchParams,
        body: text === '' ? undefined : parseBody(text),
        signal: request.raw.signal,
      });
    return route.leaderOnly === true ? this.#worker.changeMutex.run(respond) : respond();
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
    const timeout = new AbortController();
    const timer = this.#worker.clock.setTimer(FORWARD_TIMEOUT_MS, () =>
      timeout.abort(new Error(`The leader ${leader} did not respond within ${FORWARD_TIMEOUT_MS} ms.`)),
    );
    let response: Response;
    let text: string;
    try {
      const { scheme, credentials } = this.#options!;
      response = await fetch(`${scheme}://${leader}${url.pathname}${url.search}`, {
        method,
        headers: {
          ...basicAuthHeader(credentials?.user, credentials?.password),
          ...(body === '' ? {} : { 'content-type': 'application/json' }),
        },
        ...(body === '' ? {} : { body }),
        signal: timeout.signal,
      });
      text = await response.text();
    } catch (error) {
      throw new RestError(500, `IO Error trying to forward REST request: ${errorMessage(error)}`);
    } finally {
      timer.cancel();
    }
    const location = response.headers.get('location');
    return {
      status: response.status,
      ...(text === '' ? {} : { body: JSON.parse(text) as unknown }),
      ...(location === null ? {} : { location }),
    };
  }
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

function toResponse({ status, body, location }: RestResponse): Response {
  const init = { status, headers: location === undefined ? {} : { location } };
  if (body instanceof ReadableStream)
    return new Response(body, {
      status,
      headers: { 'content-type': 'application/octet-stream' },
    });
  return body === undefined ? new Response(null, init) : Response.json(body, init);
}

// Serves Kafka Connect's REST API over HTTP.
//
//     request ──> route ──> JSON body ──> leader-only route? ──on a follower──> forward, relay the response
//                                                └──on the leader──> one change at a time ──> response
//
// Invariants:
// - Request bodies have a size limit.
// - A request is forwarded at most twice.
// - Cross-site requests from browsers are rejected.

import type { IncomingMessage, ServerResponse } from 'node:http';
import { basicLogin } from '../connectors/http-request.ts';
import { messageOf } from '../sink/patience.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { browserProblem } from './browser-guard.ts';
import { RestError } from './rest-error.ts';
import { expectLogin, type RestLogin } from './rest-login.ts';
import type { Answer, Route } from './routes.ts';

export const MOST_BODY_BYTES = 1_048_576;
const FORWARD_MS = 90_000;

interface Found {
  readonly route: Route;
  readonly path: readonly string[];
}

export interface RestPlace {
  /** The names that a request's Host header may have. */
  readonly allowedHosts: readonly string[];
  /** The scheme that all workers of the group use. */
  readonly scheme: 'http' | 'https';
  /** The credentials that all workers of the group share. Undefined disables authentication. */
  readonly login: RestLogin | undefined;
}

export class RestServer {
  readonly #worker: ConnectWorker;
  readonly #routes: readonly Route[];
  readonly #place: RestPlace;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(worker: ConnectWorker, routes: readonly Route[], place: RestPlace) {
    this.#place = place;
    this.#worker = worker;
    this.#routes = routes;
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const answer = await this.#answer(request).catch(failed);
    write(request, response, answer);
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const { method = 'GET', headers } = request;
    const { allowedHosts, login } = this.#place;
    if (login !== undefined) expectLogin(login, headers);
    const problem = browserProblem(method, headers, allowedHosts);
    if (problem !== undefined) throw new RestError(403, problem);
    const url = URL.parse(request.url ?? '/', 'http://worker');
    if (url === null) throw new RestError(404, 'HTTP 404 Not Found');
    const { route, path } = this.#find(method, url.pathname);
    const text = await bodyOf(request);
    if (text !== '' && !/^application\/json\b/.test(headers['content-type'] ?? ''))
      throw new RestError(415, 'HTTP 415 Unsupported Media Type');
    if (route.leader === true && !(await this.#worker.leads())) return this.#handOn(route.method, url, text);
    const answer = (): Answer | Promise<Answer> =>
      route.answer({ path, query: url.searchParams, body: text === '' ? undefined : parsed(text) });
    if (route.leader !== true) return answer();
    const turn = this.#turn.then(answer);
    this.#turn = turn.catch(() => {});
    return turn;
  }

  #find(method: string, pathname: string): Found {
    const at = this.#routes.flatMap((route) => {
      const path = matched(route.path, pathname);
      return path === undefined ? [] : [{ route, path }];
    });
    if (at.length === 0) throw new RestError(404, 'HTTP 404 Not Found');
    const found = at.find(({ route }) => route.method === (method === 'HEAD' ? 'GET' : method));
    if (found === undefined) throw new RestError(405, 'HTTP 405 Method Not Allowed');
    return found;
  }

  /**
   * Forwards a request to the leader. As in Kafka Connect, the `forward` parameter is true on the first hop
   * and false on the second.
   */
  async #handOn(method: string, url: URL, body: string): Promise<Answer> {
    const { leader } = this.#worker.connectors;
    const forward = url.searchParams.get('forward');
    if (forward === 'false')
      throw new RestError(
        409,
        'Cannot complete request because of a conflicting operation (e.g. worker rebalance)',
      );
    if (leader === undefined || leader === this.#worker.options.worker)
      throw new RestError(
        409,
        'Cannot complete request momentarily due to no known leader URL, likely because a rebalance was underway.',
      );
    url.searchParams.set('forward', String(forward === null));
    let answer: Response;
    try {
      const { scheme, login } = this.#place;
      answer = await fetch(`${scheme}://${leader}${url.pathname}${url.search}`, {
        method,
        headers: {
          ...basicLogin(login?.user, login?.password),
          ...(body === '' ? {} : { 'content-type': 'application/json' }),
        },
        ...(body === '' ? {} : { body }),
        signal: AbortSignal.timeout(FORWARD_MS),
      });
    } catch (error) {
      throw new RestError(500, `IO Error trying to forward REST request: ${messageOf(error)}`);
    }
    const text = await answer.text();
    const location = answer.headers.get('location');
    return {
      status: answer.status,
      ...(text === '' ? {} : { body: JSON.parse(text) as unknown }),
      ...(location === null ? {} : { location }),
    };
  }
}

/** Returns the values of the path parameters, such as `:name`, or undefined if the path does not match. */
function matched(pattern: string, pathname: string): readonly string[] | undefined {
  const wanted = pattern.split('/').filter((part) => part !== '');
  const given = pathname.split('/').filter((part) => part !== '');
  if (wanted.length !== given.length) return undefined;
  if (!wanted.every((part, at) => part.startsWith(':') || part === given[at])) return undefined;
  try {
    return given.filter((_, at) => wanted[at]!.startsWith(':')).map(decodeURIComponent);
  } catch {
    return undefined;
  }
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > MOST_BODY_BYTES)
      throw new RestError(413, `The request body exceeds the limit of ${MOST_BODY_BYTES} bytes.`);
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new RestError(400, `The request body is not valid JSON: ${messageOf(error)}`);
  }
}

function failed(error: unknown): Answer {
  const status = error instanceof RestError ? error.status : 500;
  return { status, body: { error_code: status, message: messageOf(error) } };
}

function write(request: IncomingMessage, response: ServerResponse, { status, body, location }: Answer): void {
  // An unread body would keep the connection busy.
  if (!request.complete) response.setHeader('connection', 'close');
  if (status === 401) response.setHeader('www-authenticate', 'Basic realm="connect"');
  if (location !== undefined) response.setHeader('location', location);
  if (body !== undefined) response.setHeader('content-type', 'application/json');
  response
    .writeHead(status)
    .end(body === undefined || request.method === 'HEAD' ? undefined : JSON.stringify(body));
}

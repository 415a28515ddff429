// The checks that a request passes before it reaches an endpoint.
//
// Invariants:
// - Another site's page can change nothing, whether or not the console needs a login.
// - The user's Kafka client is leased until the response has ended, even if the response is a stream.
import { getHeapStatistics } from 'node:v8';
import { BodyBudget } from '@moldau/http';
import type { Clock } from '@moldau/runtime';
import type { Context, MiddlewareHandler } from 'hono';
import { Activity } from '../../activity/activity.ts';
import { ApiError } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';
import { type Authenticator, clientAddress } from './authenticator.ts';

/** The timeout of each call to the cluster. It is short, so that the page reports an outage promptly. */
const CALL_TIMEOUT_MS = 10_000;

const MAX_BODY_BUDGET_BYTES = 512 * 1024 * 1024;
/**
 * The heap holds the text of a body and two parsed copies, at up to two bytes per character. Validation
 * creates several error objects for each invalid value.
 */
const BODY_COSTS = { perByte: 6, perValue: 400 };

/** These reads use POST, because their arguments can be too long for a URL or a header. */
const READ_BY_POST =
  /^\/api\/v1\/(?:topics\/[^/]+\/records\/(?:search|follow)|subjects\/[^/]+\/check|sql|sql\/events)$/;

const isGet = (c: Context): boolean => c.req.method === 'GET' || c.req.method === 'HEAD';
const isChange = (c: Context): boolean => !isGet(c) && !READ_BY_POST.test(c.req.path);

/** Browsers send Sec-Fetch-Site only to HTTPS and localhost. They send Origin with every change. */
function isCrossSite(c: Context): boolean {
  const [site, origin] = [c.req.header('sec-fetch-site'), c.req.header('origin')];
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return (
    origin !== undefined && URL.parse(origin)?.host !== (c.req.header('host') ?? new URL(c.req.url).host)
  );
}

/** Rejects requests from other origins. A link is allowed, because an OIDC provider redirects to the API. */
export const rejectCrossSite: MiddlewareHandler<ApiEnv> = async (c, next) => {
  const isLink = isGet(c) && c.req.header('sec-fetch-dest') === 'document';
  if (!isLink && isCrossSite(c))
    throw new ApiError(
      403,
      'CROSS_SITE_REQUEST',
      "The API does not accept requests from another site's page.",
    );
  await next();
};

/** Creates the budget that all request bodies of a console share. */
export const createBodyBudget = (): BodyBudget =>
  new BodyBudget({
    budgetBytes: Math.min(MAX_BODY_BUDGET_BYTES, getHeapStatistics().heap_size_limit / 4),
    ...BODY_COSTS,
  });

/** Reads the request body. Responds with 413 if it is too large, or with 429 if it exceeds the budget now. */
export function limitBody(budget: BodyBudget, maxBytes: number): MiddlewareHandler<ApiEnv> {
  return (c, next) => {
    if (isGet(c)) return next();
    const { url, method, headers, signal, body } = c.req.raw;
    const incoming = {
      owner: c.var.user ? `User:${c.var.user}` : clientAddress(c),
      chunks: (body?.values({ preventCancel: true }) ?? []) as AsyncIterable<Uint8Array> | [],
      declaredBytes: Number(headers.get('content-length') ?? 0),
      maxBytes,
    };
    return budget.run(incoming, (bytes) => {
      if (body !== null) c.req.raw = new Request(url, { method, headers, signal, body: bytes });
      return next();
    });
  };
}

export interface AccessOptions {
  readonly authorize: ((user: string | undefined, clientAddress: string) => string | undefined) | undefined;
  readonly authenticator: Authenticator;
  readonly clock: Clock;
  readonly readOnly: boolean;
}

/** Authenticates the request, enforces read-only mode and fills `c.var`. */
export function actAsUser({
  authenticator,
  authorize,
  clock,
  readOnly,
}: AccessOptions): MiddlewareHandler<ApiEnv> {
  return async (c, next) => {
    const lease = await authenticator.authenticate(c);
    const request = new AbortController();
    const abort = (): void => request.abort();
    const disconnected = c.req.raw.signal;
    for (const signal of [disconnected, lease.closed, lease.ended])
      if (signal?.aborted === true) abort();
      else signal?.addEventListener('abort', abort);
    const finish = (): void => {
      lease.closed.removeEventListener('abort', abort);
      lease.release();
    };
    let streamEnded: Promise<void> | undefined;
    try {
      const denial = authorize?.(lease.user, clientAddress(c));
      if (denial !== undefined) throw new ApiError(403, 'FORBIDDEN', denial);
      if (readOnly && isChange(c))
        throw new ApiError(403, 'READ_ONLY', 'The console is read-only. Use the CLI or a Kafka client.');
      c.set('kafka', lease.kafka);
      c.set('user', lease.user);
      c.set('credentials', lease.credentials);
      c.set('call', { signal: request.signal, timeout: CALL_TIMEOUT_MS });
      c.set('clock', clock);
      c.set('activity', Activity.of(lease.kafka, clock));
      await next();
      if (isChange(c)) c.var.activity.invalidate();
      streamEnded = watchStream(c)?.then(abort);
    } finally {
      if (streamEnded === undefined) finish();
      else void streamEnded.then(finish);
    }
  };
}

/** Resolves when a streaming response has ended or was cancelled. Returns undefined for a JSON response. */
function watchStream(c: Context): Promise<void> | undefined {
  if (/^application\/json\b/.test(c.res.headers.get('content-type') ?? '')) return undefined;
  const { body } = c.res;
  if (body === null) return undefined;
  if (c.req.method === 'HEAD') return body.cancel().catch(() => {});
  const { readable, writable } = new TransformStream();
  c.res = new Response(readable, c.res);
  return body.pipeTo(writable, { signal: c.req.raw.signal }).catch(() => {});
}

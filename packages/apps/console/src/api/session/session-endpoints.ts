// Logs users in and out, and describes the current session.
//
// Invariants:
// - An OIDC login completes only in the browser that started it.
// - After a login, the browser returns only to a URL of the console.
import { createRoute, z } from '@hono/zod-openapi';
import type { Clock } from '@moldau/runtime';
import type { Context } from 'hono';
import { ApiError } from '../api-error.ts';
import { createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import type { Authenticator } from './authenticator.ts';
import type { OidcChecks, OidcClient } from './oidc-client.ts';
import { isHttps } from './sealed-cookie.ts';
import { type LoginFailure, LoginMethods, PasswordLogin, Session } from './session-contract.ts';

/** How long a user may take on the provider's login page. */
const OIDC_LOGIN_TIMEOUT_MS = 15 * 60_000;

const PUBLIC = { tags: ['Session'], security: [] };
const Empty = z.object({});

export function sessionEndpoints(session: Omit<Session, 'user'>): Endpoints {
  const endpoints = createEndpoints();
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/session',
      tags: ['Session'],
      summary: 'Describe the session',
      responses: returnsJson('The session.', Session),
    }),
    (c) => c.json({ ...session, user: c.var.user ?? null }, 200),
  );
  return endpoints;
}

interface LoginDeps {
  readonly authenticator: Authenticator;
  readonly clock: Clock;
  readonly onError: (error: unknown) => void;
}

/** These endpoints run without authentication, so `c.var` is empty. */
export function loginEndpoints(deps: LoginDeps): Endpoints {
  const { authenticator } = deps;
  const endpoints = createEndpoints();
  endpoints.openapi(
    createRoute({
      ...PUBLIC,
      method: 'get',
      path: '/login',
      summary: 'List the ways to log in',
      responses: returnsJson('The login methods.', LoginMethods),
    }),
    (c) => c.json(authenticator.methods, 200),
  );
  endpoints.openapi(
    createRoute({
      ...PUBLIC,
      method: 'post',
      path: '/login',
      summary: 'Start a browser session with a password',
      request: { body: jsonBody(PasswordLogin) },
      responses: returnsJson('The response sets the session cookie.', Empty),
    }),
    async (c) => {
      await authenticator.logIn(c, { scheme: 'basic', ...c.req.valid('json') });
      return c.json({}, 200);
    },
  );
  endpoints.openapi(
    createRoute({
      ...PUBLIC,
      method: 'post',
      path: '/logout',
      summary: 'End the browser session',
      responses: returnsJson('The session has ended. The response deletes its cookie.', Empty),
    }),
    async (c) => {
      await authenticator.logOut(c);
      return c.json({}, 200);
    },
  );
  if (authenticator.oidc !== undefined) addOidcRedirects(endpoints, authenticator.oidc, deps);
  return endpoints;
}

/** Only browsers follow these redirects, so the OpenAPI document omits them. */
function addOidcRedirects(
  endpoints: Endpoints,
  oidc: OidcClient,
  { authenticator, clock, onError }: LoginDeps,
) {
  const pending = authenticator.createCookie<{ checks: OidcChecks; next: string }>('oidc');
  endpoints.get('/login/oidc', async (c) => {
    const next = c.req.query('next')?.slice(0, 2000) ?? '/';
    try {
      const { url, checks } = await oidc.start(`${publicUrl(c).origin}${c.req.path}/callback`);
      await pending.write(c, { checks, next }, clock.now() + OIDC_LOGIN_TIMEOUT_MS);
      return c.redirect(url);
    } catch (error) {
      onError(describeOidcError(error));
      return c.redirect(toPageUrl(next, 'provider'));
    }
  });
  endpoints.get('/login/oidc/callback', async (c) => {
    const login = await pending.read(c);
    if (login === undefined || login.checks.expectedState !== c.req.query('state'))
      return c.redirect(toPageUrl('/', 'expired'));
    pending.clear(c);
    try {
      const { accessToken, refresh } = await oidc.finish(publicUrl(c), login.checks);
      await authenticator.logIn(c, { scheme: 'bearer', token: accessToken }, refresh);
      return c.redirect(toPageUrl(login.next));
    } catch (error) {
      const isRejected = error instanceof ApiError && error.status === 401;
      if (!isRejected) onError(describeOidcError(error));
      return c.redirect(toPageUrl(login.next, isRejected ? 'rejected' : 'provider'));
    }
  });
}

/** Drops the library's error object, whose properties can contain tokens. */
function describeOidcError(error: unknown): Error {
  const { message, error: code, cause } = error as Error & { readonly error?: string };
  const detail = code ?? (cause instanceof Error ? cause.message : undefined);
  return new Error(`The OIDC login failed: ${message}${detail === undefined ? '' : ` (${detail})`}`);
}

/** Returns the request's URL as the browser sees it. */
const publicUrl = (c: Context): URL =>
  new URL(isHttps(c) ? c.req.url.replace(/^http:/, 'https:') : c.req.url);

/** Reduces an untrusted URL to a path and query on this server. */
function toPageUrl(next: string, failure?: LoginFailure): string {
  const base = 'http://console';
  const parsed = URL.parse(next, base);
  const url = parsed?.origin === base && !parsed.pathname.startsWith('/api/') ? parsed : new URL(base);
  if (failure !== undefined) url.searchParams.set('loginError', failure);
  return `${url.pathname.replace(/^\/+/, '/')}${url.search}`;
}

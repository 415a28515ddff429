// Finds the credentials of a request, and leases the Kafka client that is authenticated with them.
//
//   Authorization header ──> rate limit ──┐
//   login ─────────────────> rate limit ──┼──> ClientPool ──> SASL ──> the cluster
//   session cookie ──> logouts, refresh ──┘
//
// Invariants:
// - The console verifies no password or token itself. The cluster does.
// - Processes share a cookie key only together with a session store. Without one, a session is valid only in
//   the process that started it, so no process accepts a session whose logout it could have missed.
// - A password change ends a session. Returning to the earlier password does not revive it.
// - Every guess passes the rate limit, even one that matches a pooled client. Otherwise an attacker who is
//   over the limit could still tell a correct password from a wrong one.
import { randomBytes, randomUUID } from 'node:crypto';
import type { ConnectOptions } from '@moldau/client';
import { AuthenticationLimiter, type Credentials, HttpError, parseAuthorization } from '@moldau/http';
import { isRevoked, type Revocable, sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { Context } from 'hono';
import { decodeJwt } from 'jose';
import { ApiError } from '../api-error.ts';
import { type ClientLease, ClientPool, PASSWORD_MECHANISMS, VERIFY_INTERVAL_MS } from './client-pool.ts';
import { OidcClient, type OidcOptions, type Tokens } from './oidc-client.ts';
import { SealedCookie } from './sealed-cookie.ts';
import type { LoginMethods } from './session-contract.ts';
import { createMemorySessionStore, type SessionStore } from './session-store.ts';

export const SESSION_LIFETIME_MS = 12 * 3_600_000;
const DEFAULT_FAILURE_DELAY_MS = 1000;

export interface LoginOptions {
  /** The SASL mechanisms that the cluster offers. */
  readonly mechanisms: readonly string[];
  readonly oidc?: OidcOptions | undefined;
  /** The JWT claim that holds the user name. Default: `sub`. */
  readonly userClaim?: string | undefined;
  /** How long the response to wrong credentials is delayed, in ms. Default: 1,000. */
  readonly failureDelayMs?: number;
  /** Lets sessions outlast this process, and work in others. Default: they do not. */
  readonly shared?:
    | {
        /** Encrypts the cookies, which contain passwords and tokens. It must be long and random. */
        readonly secret: string;
        readonly sessions: SessionStore;
      }
    | undefined;
}

interface SessionCookie extends Revocable {
  readonly credentials: Credentials;
  /** The version of the user's stored credentials at the login. */
  readonly credentialVersion: string;
  /** Replaces `credentialVersion` if no shared store knows it. See `ClientLease.passwordId`. */
  readonly passwordId?: string | undefined;
  readonly refresh?: Tokens['refresh'];
}

type UserAccess = Awaited<ReturnType<SessionStore['describe']>>;

export interface UserLease extends ClientLease {
  /** Undefined if the console needs no login. */
  readonly user?: string;
  readonly credentials?: Credentials;
  /** Aborted when the browser session ends. Undefined for a request without a session. */
  readonly ended?: AbortSignal;
}

type VerifiedLease = UserLease & Pick<UserAccess, 'credentialVersion'>;

export const clientAddress = (c: Context): string =>
  (c.env as { readonly clientAddress?: string } | undefined)?.clientAddress ?? '';

const isRejection = (error: unknown): boolean => error instanceof ApiError && error.status === 401;

/** A session with a token does not depend on the user's password. */
const hasEnded = (session: SessionCookie, { logouts, credentialVersion }: UserAccess): boolean =>
  isRevoked(logouts, session) ||
  (session.credentials.scheme === 'basic' && session.credentialVersion !== credentialVersion);

const hasOtherPassword = ({ passwordId }: SessionCookie, lease: ClientLease): boolean =>
  passwordId !== undefined && passwordId !== lease.passwordId();

const unauthenticated = (): ApiError =>
  new ApiError(401, 'UNAUTHENTICATED', 'Log in, or send Basic or Bearer credentials.');

const storeFailure =
  (problem: string) =>
  (cause: Error): never => {
    throw new ApiError(503, 'SESSIONS_UNAVAILABLE', `${problem}: ${cause.message}`, { cause });
  };

export class Authenticator {
  readonly methods: LoginMethods;
  readonly oidc: OidcClient | undefined;
  readonly #pool: ClientPool;
  readonly #login: LoginOptions | undefined;
  readonly #clock: Clock;
  readonly #secret: string;
  readonly #cookie: SealedCookie<SessionCookie>;
  readonly #sessions: SessionStore;
  readonly #limiter = new AuthenticationLimiter();

  constructor(connection: ConnectOptions, login: LoginOptions | undefined, clock: Clock) {
    const mechanisms = login?.mechanisms ?? [];
    this.#pool = new ClientPool(connection, mechanisms, clock);
    this.#login = login;
    this.#clock = clock;
    this.#secret = login?.shared?.secret ?? randomBytes(32).toString('hex');
    this.#cookie = this.createCookie('session');
    this.#sessions = login?.shared?.sessions ?? createMemorySessionStore(clock);
    this.oidc = login?.oidc && new OidcClient(login.oidc, clock);
    this.methods = {
      password: PASSWORD_MECHANISMS.some((name) => mechanisms.includes(name)),
      oidc: this.oidc !== undefined,
    };
  }

  createCookie<Value>(purpose: string): SealedCookie<Value> {
    return new SealedCookie(purpose, this.#secret, this.#clock);
  }

  /** @throws ApiError 401 if the credentials are missing or wrong, or 429 after too many attempts */
  async authenticate(c: Context): Promise<UserLease> {
    if (this.#login === undefined) return this.#pool.acquire(undefined);
    const credentials = parseAuthorization(c.req.header('authorization'));
    if (credentials !== undefined) return this.#attempt(c, credentials);
    try {
      return await this.#resumeSession(c);
    } catch (error) {
      if (isRejection(error)) this.#cookie.clear(c);
      throw error;
    }
  }

  /**
   * Starts a session if the cluster accepts the credentials now.
   *
   * @throws ApiError 401 if it does not, or 429 after too many attempts
   */
  async logIn(c: Context, credentials: Credentials, refresh?: Tokens['refresh']): Promise<void> {
    const lease = await this.#attempt(c, credentials, 0);
    lease.release();
    const { credentialVersion } = lease;
    const [id, expiresMs] = [randomUUID(), this.#clock.now() + SESSION_LIFETIME_MS];
    const needsWatch = credentials.scheme === 'basic' && this.#login?.shared === undefined;
    const passwordId = needsWatch ? lease.passwordId() : undefined;
    if (needsWatch) lease.addSession({ id, expiresMs });
    await this.#cookie.write(
      c,
      { id, credentials, credentialVersion, passwordId, refresh, expiresMs },
      expiresMs,
    );
  }

  /**
   * @throws ApiError 409 if the session may still be valid in another process, or 503 if the logout cannot be
   * stored. After a 503, the browser still loses its cookie.
   */
  async logOut(c: Context): Promise<void> {
    const session = await this.#cookie.read(c);
    this.#cookie.clear(c);
    if (session === undefined && this.#login?.shared === undefined && this.#cookie.isSentWithAnyKey(c))
      throw new ApiError(
        409,
        'UNKNOWN_SESSION',
        'Another console process started this session. It ends when you log out there, or when that process exits.',
      );
    if (session === undefined) return;
    const { id, expiresMs, credentials } = session;
    const user = this.#userName(credentials);
    await this.#sessions
      .logOut(user, { id, expiresMs })
      .catch(storeFailure('This browser is logged out, but a copy of its cookie would still work'));
    if (session.passwordId !== undefined)
      this.#pool.endSessions(user, (await this.#describeUser(credentials)).logouts);
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  async #resumeSession(c: Context): Promise<UserLease> {
    const stored = await this.#cookie.read(c);
    const access = stored && (await this.#describeUser(stored.credentials));
    const session = stored && !hasEnded(stored, access!) ? await this.#refresh(c, stored) : undefined;
    if (session === undefined) throw unauthenticated();
    const lease = await this.#acquire(session.credentials, access!.credentialVersion);
    if (!hasOtherPassword(session, lease)) return this.#watchSession(lease, session);
    lease.release();
    throw unauthenticated();
  }

  /** Checks the session until the lease is released, because a stream sends no further request. */
  #watchSession(lease: UserLease, session: SessionCookie): UserLease {
    const ended = new AbortController();
    const check = (): void => {
      timer = this.#clock.setTimer(VERIFY_INTERVAL_MS, check);
      if (this.#clock.now() >= session.expiresMs || hasOtherPassword(session, lease)) return ended.abort();
      this.#describeUser(session.credentials).then(
        (access) => hasEnded(session, access) && ended.abort(),
        // After an outage, the next check retries.
        () => {},
      );
    };
    let timer = this.#clock.setTimer(VERIFY_INTERVAL_MS, check);
    const release = (): void => {
      timer.cancel();
      lease.release();
    };
    return { ...lease, ended: ended.signal, release };
  }

  #describeUser(credentials: Credentials): Promise<UserAccess> {
    return this.#sessions
      .describe(this.#userName(credentials))
      .catch(storeFailure('The login cannot be checked'));
  }

  /** Renews the token if that is due. Resolves to undefined if the provider has ended the session. */
  async #refresh(c: Context, session: SessionCookie): Promise<SessionCookie | undefined> {
    if (session.refresh === undefined || this.#clock.now() < session.refresh.atMs) return session;
    const tokens = await this.oidc?.refresh(session.refresh.token);
    if (tokens === undefined) return undefined;
    const credentials = { scheme: 'bearer', token: tokens.accessToken } as const;
    const renewed = { ...session, credentials, refresh: tokens.refresh };
    await this.#cookie.write(c, renewed, session.expiresMs);
    return renewed;
  }

  async #attempt(c: Context, credentials: Credentials, maxAgeMs?: number): Promise<VerifiedLease> {
    const attempt = async (): Promise<VerifiedLease> => {
      const { credentialVersion } = await this.#describeUser(credentials);
      return this.#acquire(credentials, credentialVersion, maxAgeMs).catch(async (error: unknown) => {
        await sleep(this.#clock, this.#login?.failureDelayMs ?? DEFAULT_FAILURE_DELAY_MS);
        throw error;
      });
    };
    return this.#limiter.run(clientAddress(c), attempt).catch((error: unknown) => {
      throw error instanceof HttpError ? new ApiError(429, 'TOO_MANY_ATTEMPTS', error.message) : error;
    });
  }

  async #acquire(
    credentials: Credentials,
    credentialVersion: string,
    maxAgeMs?: number,
  ): Promise<VerifiedLease> {
    const user = this.#userName(credentials);
    const lease = await this.#pool.acquire(credentials, user, maxAgeMs, credentialVersion);
    return { ...lease, user, credentials, credentialVersion };
  }

  /** The name can be trusted once the cluster has accepted the credentials. */
  #userName(credentials: Credentials): string {
    if (credentials.scheme === 'basic') return credentials.user;
    try {
      const claim = decodeJwt(credentials.token)[this.#login?.userClaim ?? 'sub'];
      return typeof claim === 'string' ? claim : '';
    } catch {
      // Other Kafka distributions also accept tokens that are not JWTs.
      return '';
    }
  }
}

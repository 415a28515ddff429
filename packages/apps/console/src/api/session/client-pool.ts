// Keeps one Kafka client for each credential, so that requests of one user share connections and caches.
//
// Invariants:
// - A client is handed out only for a credential that the cluster has recently accepted on a new connection.
//   An established connection proves nothing, because it outlives a password change.
// - A rejected credential never takes a place in the pool.
// - One user cannot fill the pool, although a user can have any number of tokens.
// - A client is not closed while it is leased, unless its credential is rejected or the pool is closed.
// - The pool forgets a password when its last session has logged out and no request uses it.
import { createHash, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { connect, type ConnectOptions, type Kafka, type KafkaError } from '@moldau/client';
import type { ScramOptions } from '@moldau/client/cluster';
import type { Credentials } from '@moldau/http';
import { isRevoked, type Revocable, type RevocationList } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { ApiError } from '../api-error.ts';

export const MAX_CLIENTS = 64;
export const MAX_CLIENTS_PER_USER = 16;
/** Users behind one proxy have the same address, so the listener cannot limit them separately. */
export const MAX_REQUESTS_PER_USER = 128;
/** A changed password or a deleted user is noticed after this time at the latest. */
export const VERIFY_INTERVAL_MS = 5000;
/** A PLAIN password that the cluster has not accepted for longer may have been changed and changed back. */
export const MAX_UNVERIFIED_MS = 30_000;
export const IDLE_TIMEOUT_MS = 600_000;
/** Beyond it, the pool forgets the oldest session, which then ends at the latest with the newer ones. */
const MAX_SESSIONS_PER_CLIENT = 64;
const VERIFY_TIMEOUT_MS = 5000;
const CLOSE_TIMEOUT_MS = 1000;

/** In the order in which they are tried. Kafka stores separate credentials for each. */
export const PASSWORD_MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN'] as const;

type Sasl = NonNullable<ConnectOptions['sasl']>;

export interface ClientLease {
  readonly kafka: Kafka;
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
  /**
   * Returns an id that changes when the user's password is set, even to an earlier value. For SCRAM, it is
   * the salt of the stored credential. PLAIN reveals no salt, so the id is random, and lasts only while the
   * cluster keeps accepting the password.
   */
  passwordId(): string;
  /** Keeps verifying a PLAIN password until the session expires or logs out, also if the client is idle. */
  addSession(session: Revocable): void;
  /** Call it exactly once. */
  release(): void;
}

/** A credential's hash, and its user's name. The name is empty if it is unknown. */
interface Identity {
  readonly key: string;
  readonly user: string;
}

interface Entry extends Identity {
  readonly kafka: Kafka;
  /** Undefined for the client that uses the connection options as they are. */
  readonly sasl: Sasl | undefined;
  readonly closed: AbortController;
  leases: number;
  usedMs: number;
  verifiedMs: number;
  /** It uses the wall clock, because the monotonic clock stops while the machine is suspended. */
  password?: { readonly id: string; readonly acceptedMs: number };
  /** The sessions that logged in with the credential and have not logged out, oldest first. */
  sessions?: readonly Revocable[];
  /** True if the last session has logged out, and no request has come since. */
  isLoggedOut?: boolean;
  timer?: Timer;
}

export class ClientPool {
  readonly #connection: ConnectOptions;
  readonly #mechanisms: readonly string[];
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();
  /** The verifications in progress. Concurrent requests with one credential share one. */
  readonly #verifying = new Map<string, Promise<void>>();
  #isClosed = false;

  constructor(connection: ConnectOptions, mechanisms: readonly string[], clock: Clock) {
    this.#connection = { clientId: 'moldau-console', ...connection };
    this.#mechanisms = mechanisms;
    this.#clock = clock;
  }

  /**
   * @param credentials undefined selects the client that uses the connection options as they are
   * @param user the name of the user that the credentials belong to, or '' if it is unknown
   * @param maxAgeMs how long ago the cluster may have last accepted the credentials
   * @param version credentials that the cluster has accepted under another version are verified again
   * @throws ApiError 401 if the cluster rejects the credentials, 429 if the user has too many requests or
   * clients in use, or 503 if all clients are in use
   * @throws KafkaError if the cluster cannot be reached
   */
  async acquire(
    credentials: Credentials | undefined,
    user = '',
    maxAgeMs = VERIFY_INTERVAL_MS,
    version = '',
  ): Promise<ClientLease> {
    const key = credentials
      ? createHash('sha256')
          .update(JSON.stringify([credentials, version]))
          .digest('hex')
      : '';
    const cached = this.#entries.get(key);
    if (credentials === undefined) {
      if (cached === undefined) this.#add({ key, user }, undefined);
    } else if (cached === undefined) await this.#verify({ key, user }, this.#candidates(credentials));
    else if (this.#clock.monotonic() - cached.verifiedMs >= maxAgeMs)
      await this.#verify(cached, [cached.sasl!]);
    const entry = this.#entries.get(key);
    if (entry === undefined) throw unavailable();
    if (user !== '') this.#checkRequestCount(user);
    entry.leases += 1;
    entry.isLoggedOut = false;
    return {
      kafka: entry.kafka,
      closed: entry.closed.signal,
      passwordId: () => entry.password!.id,
      addSession: (session) => {
        entry.sessions = [...this.#liveSessions(entry), session].slice(-MAX_SESSIONS_PER_CLIENT);
      },
      release: () => {
        entry.leases -= 1;
        entry.usedMs = this.#clock.monotonic();
      },
    };
  }

  /** Closes the user's clients whose last session has logged out, each as soon as it is unused. */
  endSessions(user: string, logouts: RevocationList | undefined): void {
    for (const entry of this.#entries.values()) {
      if (entry.user !== user || entry.sessions === undefined) continue;
      entry.sessions = this.#liveSessions(entry).filter((session) => !isRevoked(logouts, session));
      entry.isLoggedOut = entry.sessions.length === 0;
      if (this.#isUnwanted(entry)) void this.#remove(entry);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(Array.from(this.#entries.values(), (entry) => this.#remove(entry)));
  }

  #liveSessions({ sessions = [] }: Entry): Revocable[] {
    return sessions.filter(({ expiresMs }) => this.#clock.now() < expiresMs);
  }

  /** A verification in progress counts as a use, because it would add the entry again. */
  #isUnwanted({ key, leases, isLoggedOut }: Entry): boolean {
    return isLoggedOut === true && leases === 0 && !this.#verifying.has(key);
  }

  #checkRequestCount(user: string): void {
    const count = this.#entries
      .values()
      .reduce((sum, each) => sum + (each.user === user ? each.leases : 0), 0);
    if (count >= MAX_REQUESTS_PER_USER)
      throw new ApiError(
        429,
        'TOO_MANY_REQUESTS',
        `The user "${user}" has ${count} requests in progress. Retry in a moment.`,
      );
  }

  #candidates(credentials: Credentials): Sasl[] {
    if (credentials.scheme === 'bearer')
      return this.#mechanisms.includes('OAUTHBEARER')
        ? [{ mechanism: 'OAUTHBEARER', token: () => ({ value: credentials.token }) }]
        : [];
    const { user: username, password } = credentials;
    const isWellFormed = username !== '' && !`${username}${password}`.includes('\0');
    return PASSWORD_MECHANISMS.filter((name) => isWellFormed && this.#mechanisms.includes(name)).map(
      (mechanism) => ({ mechanism, username, password }),
    );
  }

  #verify(identity: Identity, candidates: readonly Sasl[]): Promise<void> {
    const { key } = identity;
    const verifying =
      this.#verifying.get(key) ??
      this.#tryEach(identity, candidates).finally(() => this.#verifying.delete(key));
    this.#verifying.set(key, verifying);
    return verifying;
  }

  async #tryEach(identity: Identity, candidates: readonly Sasl[]): Promise<void> {
    const { key } = identity;
    for (const sasl of candidates) {
      let salt: string | undefined;
      const observer: Pick<ScramOptions, 'onSalt'> = { onSalt: (bytes) => (salt = bytes.toString('base64')) };
      const error = await probe({ ...this.#connection, sasl: { ...sasl, ...observer } }, VERIFY_TIMEOUT_MS);
      if (error === undefined) return this.#accept(this.#entries.get(key) ?? this.#add(identity, sasl), salt);
      if (!/^(?:SASL_AUTHENTICATION_FAILED|INVALID_ARGUMENT)$/.test(error.code)) throw error;
    }
    const entry = this.#entries.get(key);
    if (entry !== undefined) void this.#remove(entry);
    throw new ApiError(401, 'SASL_AUTHENTICATION_FAILED', 'The cluster rejected the credentials.');
  }

  #accept(entry: Entry, salt: string | undefined): void {
    const { password } = entry;
    const acceptedMs = this.#clock.now();
    const isContinuous = password !== undefined && acceptedMs - password.acceptedMs <= MAX_UNVERIFIED_MS;
    entry.password = { id: salt ?? (isContinuous ? password.id : randomUUID()), acceptedMs };
    // The sessions with the previous id have ended.
    if (entry.password.id !== password?.id) delete entry.sessions;
    entry.verifiedMs = this.#clock.monotonic();
  }

  #add({ key, user }: Identity, sasl: Sasl | undefined): Entry {
    if (this.#isClosed) throw unavailable();
    const all = [...this.#entries.values()];
    const own = all.filter((entry) => user !== '' && entry.user === user);
    if (own.length >= MAX_CLIENTS_PER_USER && !this.#removeOldestUnused(own))
      throw new ApiError(
        429,
        'TOO_MANY_SESSIONS',
        `The user "${user}" has requests in progress with ${own.length} tokens. End one, or retry later.`,
      );
    if (this.#entries.size >= MAX_CLIENTS && !this.#removeOldestUnused(all)) throw unavailable();
    const kafka = connect(sasl === undefined ? this.#connection : { ...this.#connection, sasl });
    const closed = new AbortController();
    const nowMs = this.#clock.monotonic();
    setMaxListeners(0, closed.signal);
    const entry = { key, user, kafka, sasl, closed, leases: 0, usedMs: nowMs, verifiedMs: nowMs };
    this.#entries.set(key, entry);
    if (sasl !== undefined) this.#scheduleCheck(entry);
    return entry;
  }

  /** Returns false if all of the entries are leased. */
  #removeOldestUnused(entries: readonly Entry[]): boolean {
    const [oldest] = entries.filter(({ leases }) => leases === 0).sort((a, b) => a.usedMs - b.usedMs);
    if (oldest !== undefined) void this.#remove(oldest);
    return oldest !== undefined;
  }

  /** Closes an idle client. Verifies a leased or watched one, which may get no further HTTP request. */
  #scheduleCheck(entry: Entry): void {
    entry.timer = this.#clock.setTimer(VERIFY_INTERVAL_MS, () => {
      this.#scheduleCheck(entry);
      const isWatched = entry.sasl!.mechanism === 'PLAIN' && this.#liveSessions(entry).length > 0;
      // After an outage, the next check retries.
      if (entry.leases > 0 || isWatched) this.#verify(entry, [entry.sasl!]).catch(() => {});
      else if (this.#isUnwanted(entry) || this.#clock.monotonic() - entry.usedMs >= IDLE_TIMEOUT_MS)
        void this.#remove(entry);
    });
  }

  async #remove(entry: Entry): Promise<void> {
    this.#entries.delete(entry.key);
    entry.timer?.cancel();
    entry.closed.abort();
    // A request whose record was not delivered reports that itself.
    await entry.kafka.close({ timeout: CLOSE_TIMEOUT_MS }).catch(() => {});
  }
}

const unavailable = (): ApiError =>
  new ApiError(
    503,
    'CONSOLE_BUSY',
    `The console is stopping or is serving ${MAX_CLIENTS} users. Retry later.`,
  );

/** Returns the error of a request on a new connection, or undefined if the request succeeds. */
async function probe(options: ConnectOptions, timeout: number): Promise<KafkaError | undefined> {
  await using kafka = connect(options);
  return (await kafka.health({ timeout })).error;
}

/**
 * Returns the SASL mechanisms that the cluster offers, or undefined if it needs no SASL authentication.
 *
 * @param timeout how long to retry, in ms
 * @throws KafkaError if the cluster cannot be reached
 */
export async function detectMechanisms(
  connection: ConnectOptions,
  timeout: number,
): Promise<string[] | undefined> {
  // A broker lists its mechanisms when a client requests an unknown one.
  const exchange = () => ({ first: () => new Uint8Array(), next: () => Promise.resolve(undefined) });
  const error = await probe({ ...connection, sasl: { mechanism: 'LIST-MECHANISMS', exchange } }, timeout);
  if (error === undefined || error.code === 'ILLEGAL_SASL_STATE') return undefined;
  if (error.code !== 'UNSUPPORTED_SASL_MECHANISM') throw error;
  // The client can wrap the error of the handshake.
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    const { offeredMechanisms } = cause as { offeredMechanisms?: string[] };
    if (offeredMechanisms !== undefined) return offeredMechanisms.length > 0 ? offeredMechanisms : undefined;
  }
  return undefined;
}

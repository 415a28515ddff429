// The broker's side of one client connection. Parses incoming bytes into requests, sends responses in request
// order, and stops reading when a limit is reached.
//
// Invariants:
// - Closing a connection releases everything it held.
// - No client can make the broker exceed its memory limits.
import { ApiKey } from '@moldau/protocol';
import type { Address, Connection, ConnectionHandler, Timer } from '@moldau/runtime';
import type { ClientConnection } from '../handlers/services.ts';
import type { BatchMemory } from '../log/batch-memory.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access.ts';
import { ANONYMOUS, Login } from '../security/sasl/login.ts';
import type { ConnectionServerOptions } from './connection-server.ts';
import { bareAnswer, frameLimits, refusalAtTheDoor, type Door } from './door.ts';
import { BadRequest, type Fail, type Peer } from './dispatch.ts';
import { FrameReader } from './frame-reader.ts';
import { RequestMemory } from './request-memory.ts';
import { RequestPipeline, isProduce, type Answered, type Received } from './request-pipeline.ts';
import { UnsentAnswers } from './unsent-answers.ts';

/** The maximum number of queued requests per connection. */
export const MAX_WAITING_REQUESTS = 100;
/** A partly received request must be complete within this time, plus one second per 100 KB. */
export const HALF_REQUEST_MS = 60_000;
const BYTES_OF_MS = 100;
/** A connection must authenticate within this time. */
export const LOGIN_MS = 30_000;
/** How long a client has to read its remaining responses after the broker starts closing the connection. */
const LINGER_MS = 10_000;

const NO_BINDING = Buffer.alloc(0);

/** Prefers OpenSSL's `reason`, because its full message is cluttered with source locations. */
const said = (error: Error & { readonly reason?: string }): string => error.reason ?? error.message;

/** A connection's entry in the connection limits. */
export interface Place {
  /**
   * Counts the connection against its principal. Returns the limit that is exceeded, or undefined on success.
   */
  enter(user: string): string | undefined;
  /**
   * Called when the connection closes.
   *
   * @param user the principal that the connection was counted against, if any
   */
  leave(user: string | undefined): void;
}

export class ClientSession implements ConnectionHandler, Peer {
  readonly #connection: Connection;
  readonly #options: ConnectionServerOptions;
  readonly #frames: FrameReader;
  readonly #pipeline: RequestPipeline;
  readonly #onClosed = new Set<() => void>();
  readonly #place: Place;
  /** The principal that the connection is counted against. Set by the first authenticated request. */
  #user: string | undefined;
  readonly #requests: RequestMemory;
  readonly #answers: UnsentAnswers;
  #receivedBytes = 0;
  /** When reading was paused. Undefined while reading. */
  #pausedMs: number | undefined;
  /** When the current partial request began, adjusted to exclude time during which reading was paused. */
  #halfSinceMs: number | undefined;
  /** Set while the connection is muted for exceeding a quota. */
  #muted: Timer | undefined;
  #mutedUntilMs = 0;
  /**
   * True once the client has sent a Produce request. Storage backpressure applies only to such connections.
   */
  #produces = false;
  #closed = false;
  lastActiveMs: number;
  readonly clientHost: string;
  readonly connection: ClientConnection;
  /** Whether another broker in this process opened the connection. */
  #isOwn: boolean | undefined;
  /**
   * When the connection was opened, or when it last sent a request while authenticated (including the request
   * that starts reauthentication).
   */
  #admittedMs: number;
  /** Response bytes sent as of the last idle check. */
  #takenBytes = 0;
  #linger: Timer | undefined;
  readonly #door: Door;
  #userOfCertificate: string | undefined;
  #requestsBeforeLogin = 0;
  /** Fires when the connection's delegation token expires. */
  #credentialTimer: Timer | undefined;
  #credentialValidUntilMs = Infinity;

  constructor(connection: Connection, door: Door, options: ConnectionServerOptions, place: Place) {
    this.#connection = connection;
    this.#door = door;
    this.#options = options;
    this.#place = place;
    this.clientHost = `/${connection.remote.host}`;
    const binding = (): Uint8Array => connection.secured?.binding() ?? NO_BINDING;
    const login = new Login(door.login, { address: connection.remote.host, binding });
    this.connection = { port: connection.remote.port, listener: door.name, login, software: undefined };
    this.#admittedMs = options.clock.monotonic();
    this.lastActiveMs = this.#admittedMs;
    const expel = (): void => this.#expel();
    this.#answers = new UnsentAnswers(connection, options.clock, options.accounts, expel);
    const holder = { moved: () => this.#moved(), expel };
    this.#requests = new RequestMemory(options.accounts, holder, () => this.regulate());
    this.#frames = new FrameReader(frameLimits(login, options.settings()), options.memory, (frame, memory) =>
      this.#received(frame, memory),
    );
    this.#pipeline = new RequestPipeline({
      pause: () => options.turns.pause(this),
      start: (received, answer) => {
        const fail = (error: Error): void => {
          this.#fail(error);
          // Nothing is sent, but this releases the request's memory.
          answer(undefined);
        };
        if (login.done) this.#admittedMs = this.lastActiveMs;
        if (!login.done || !login.admits(ApiKey.Produce)) this.#atTheDoor(received, answer, fail);
        else if (this.#user !== undefined || this.#enter(fail))
          options.dispatcher.dispatch(received, this, answer, fail);
      },
      send: (answered) => {
        this.lastActiveMs = options.clock.monotonic();
        this.#answers.send(answered);
      },
      soon: (callback) => queueMicrotask(callback),
      finished: (bytes) => {
        this.#requests.finished(bytes);
        this.regulate();
      },
    });
  }

  /**
   * Evaluated lazily. By the first request, a broker in this process has registered its end of the
   * connection.
   */
  get principal(): string {
    this.#isOwn ??= this.#options.ownConnections.has(this.#connection);
    if (this.#isOwn) return BROKER_PRINCIPAL;
    const { user = ANONYMOUS } = this.connection.login;
    return user === ANONYMOUS ? this.#certified : user;
  }

  /** The principal from the client certificate, or ANONYMOUS. */
  get #certified(): string {
    const certificate = this.#door.tls === undefined ? undefined : this.#connection.secured?.certificate;
    if (certificate === undefined) return ANONYMOUS;
    try {
      this.#userOfCertificate ??= this.#door.tls?.userOf(certificate) ?? ANONYMOUS;
      return this.#userOfCertificate;
    } catch (error) {
      throw new BadRequest(`cannot map the client certificate to a principal: ${(error as Error).message}`, {
        cause: error,
      });
    }
  }

  get remote(): Address {
    return this.#connection.remote;
  }

  /**
   * Returns true if the client has neither sent nor read since `oldestMs` and is not waiting for the broker.
   * Must be called periodically.
   */
  isIdleSince(oldestMs: number): boolean {
    const { taken, tooMany } = this.#answers;
    if (taken > this.#takenBytes && this.#connection.unsent > 0)
      this.lastActiveMs = this.#options.clock.monotonic();
    this.#takenBytes = taken;
    const waitsForBroker = (this.#pipeline.depth > 0 && !tooMany) || this.#muted !== undefined;
    return !waitsForBroker && this.lastActiveMs < oldestMs;
  }

  mute(ms: number): void {
    const { clock } = this.#options;
    const untilMs = clock.monotonic() + ms;
    if (this.#closed || (this.#muted !== undefined && untilMs <= this.#mutedUntilMs)) return;
    this.#muted?.cancel();
    this.#mutedUntilMs = untilMs;
    this.#muted = clock.setTimer(ms, () => {
      this.#muted = undefined;
      // Time spent muted does not count as idle time.
      this.lastActiveMs = clock.monotonic();
      this.regulate();
    });
    this.regulate();
  }

  answerRoom(wanted: number, atOnce: boolean): number | Promise<number> {
    return this.#answers.room(wanted, atOnce);
  }

  onClosed(callback: () => void): () => void {
    if (this.#closed) {
      // The connection closed while the caller was working. Defer the callback so that the caller can finish
      // recording what it must release.
      const timer = this.#options.clock.setTimer(0, callback);
      return () => timer.cancel();
    }
    this.#onClosed.add(callback);
    return () => this.#onClosed.delete(callback);
  }

  end(): void {
    if (this.#closed) return;
    this.#linger ??= this.#options.clock.setTimer(LINGER_MS, () => this.#connection.destroy());
    this.#connection.end();
  }

  /**
   * Called at shutdown. Completed responses are still sent. No further request or read is started, because
   * shutdown would have to wait for it.
   */
  stop(): void {
    this.end();
    this.#pipeline.close();
    this.#answers.close();
  }

  /**
   * Closes the connection if its credential was revoked or has expired. Pending requests are dropped, so a
   * waiting fetch returns nothing that was written after the revocation.
   */
  checkCredential(): void {
    if (this.#closed) return;
    const { audit, clock } = this.#options;
    const { login, listener } = this.connection;
    const validUntilMs = login.credentialValidUntilMs();
    const remainingMs = validUntilMs - clock.now();
    if (remainingMs <= 0) {
      const actor = { principal: login.user ?? ANONYMOUS, clientHost: this.clientHost };
      audit.doneOften(actor, 'connection.revoke', [`listener ${listener}`]);
      this.#connection.destroy();
      this.closed(undefined);
      return;
    }
    if (validUntilMs === this.#credentialValidUntilMs) return;
    this.#credentialValidUntilMs = validUntilMs;
    this.#credentialTimer?.cancel();
    if (validUntilMs === Infinity) return;
    this.#credentialTimer = clock.setTimer(remainingMs, () => {
      // Timers are monotonic and expiry is wall-clock time, so the token may still be valid.
      this.#credentialValidUntilMs = Infinity;
      this.checkCredential();
    });
  }

  data(bytes: Uint8Array): void {
    if (this.#closed) return;
    const nowMs = this.#options.clock.monotonic();
    this.lastActiveMs = nowMs;
    this.#receivedBytes += bytes.length;
    this.#pipeline.begin();
    try {
      this.#frames.push(bytes);
    } catch (error) {
      this.#fail(new BadRequest((error as Error).message, { cause: error }));
      return;
    }
    if (this.#frames.begun === 0) this.#halfSinceMs = undefined;
    else this.#halfSinceMs ??= nowMs;
    this.regulate();
  }

  room(): Uint8Array | undefined {
    return this.#closed ? undefined : this.#frames.room;
  }

  drain(): void {
    this.regulate();
  }

  closed(error: Error | undefined): void {
    if (this.#closed) return;
    this.#closed = true;
    if (error !== undefined && this.#door.tls !== undefined && this.#connection.secured === undefined)
      this.#options.logger.warn(
        { event: 'connection.tls_handshake_failed', remote: this.remote, listener: this.#door.name, reason: said(error) },
        'TLS handshake failed',
      );
    else if (error !== undefined)
      this.#options.logger.debug({ event: 'connection.error', remote: this.remote, err: error }, 'connection failed');
    this.#muted?.cancel();
    this.#linger?.cancel();
    this.#credentialTimer?.cancel();
    this.#requests.close();
    this.#answers.close();
    this.#pipeline.close();
    for (const callback of this.#onClosed) callback();
    this.#onClosed.clear();
    this.#place.leave(this.#user);
  }

  #received(frame: Buffer, memory: BatchMemory | undefined): void {
    this.#halfSinceMs = undefined;
    this.#requests.received(frame.length);
    this.#produces ||= isProduce(frame);
    this.#pipeline.receive({ frame, memory });
  }

  /** Counts the connection against its principal. Calls `fail` and returns false if that fails. */
  #enter(fail: Fail): boolean {
    try {
      const user = this.principal;
      const refusal = this.#place.enter(user);
      if (refusal !== undefined) throw new BadRequest(`the principal has reached its connection limit: ${refusal}`);
      this.#user = user;
      return true;
    } catch (error) {
      fail(error as Error);
      return false;
    }
  }

  /** Handles a request from a client that has not authenticated, or whose session has expired. */
  #atTheDoor(received: Received, answer: (answered: Answered | undefined) => void, fail: Fail): void {
    const { login } = this.connection;
    const { dispatcher } = this.#options;
    if (this.principal === BROKER_PRINCIPAL) return dispatcher.dispatch(received, this, answer, fail);
    this.#requestsBeforeLogin += 1;
    const leave = (answered: Answered | undefined): void => {
      answer(answered);
      if (login.done) this.#requestsBeforeLogin = 0;
      if (login.failed) this.#refuse();
      else this.checkCredential();
    };
    if (login.expectsBareMessage) {
      const authenticated = login.authenticate(received.frame);
      authenticated.then(({ message }) => leave(login.failed ? undefined : bareAnswer(message)), fail);
      return;
    }
    const refusal = refusalAtTheDoor(received.frame, login, this.#requestsBeforeLogin);
    if (refusal === undefined) dispatcher.dispatch(received, this, leave, fail);
    else fail(new BadRequest(refusal));
  }

  #refuse(): void {
    const stranger = { principal: ANONYMOUS, clientHost: this.clientHost };
    this.#options.audit.authenticationFailed(stranger, `listener ${this.connection.listener}`);
    this.stop();
  }

  /** Pauses or resumes reading according to the current limits. */
  regulate(): void {
    if (this.#closed) return;
    const deaf = this.#answers.tooMany;
    const muted = this.#muted !== undefined;
    this.#pipeline.hold(deaf || muted);
    const flooded = this.#produces && this.#options.logs.pressure;
    const stop =
      deaf ||
      muted ||
      flooded ||
      this.#pipeline.depth > MAX_WAITING_REQUESTS ||
      this.#requests.mustWait(this.#frames.begun);
    if (stop === (this.#pausedMs !== undefined)) return;
    const nowMs = this.#options.clock.monotonic();
    if (stop) {
      this.#pausedMs = nowMs;
      this.#connection.pause();
      return;
    }
    if (this.#halfSinceMs !== undefined) this.#halfSinceMs += nowMs - (this.#pausedMs as number);
    this.#pausedMs = undefined;
    this.#connection.resume();
  }

  /** Returns true if the client has missed the deadline for the TLS handshake and authentication. */
  late(nowMs: number): boolean {
    if (nowMs - this.#admittedMs <= LOGIN_MS) return false;
    if (this.#door.tls !== undefined && this.#connection.secured === undefined) return true;
    return !this.connection.login.done && this.principal !== BROKER_PRINCIPAL;
  }

  /** Returns true if a partly received request has missed its deadline. */
  overdue(nowMs: number): boolean {
    if (this.#halfSinceMs === undefined || this.#pausedMs !== undefined) return false;
    return nowMs - this.#halfSinceMs > HALF_REQUEST_MS + this.#frames.begun / BYTES_OF_MS;
  }

  /**
   * Returns the total bytes that the client has sent and read. Returns undefined while it is waiting for the
   * broker, either to write its records or to resume reading.
   */
  #moved(): number | undefined {
    const { depth, produces } = this.#pipeline;
    if (
      this.#closed ||
      (!this.#answers.tooMany && (produces || (depth === 0 && this.#pausedMs !== undefined)))
    )
      return undefined;
    return this.#receivedBytes + this.#answers.taken;
  }

  #expel(): void {
    this.#options.logger.warn(
      { event: 'connection.evicted', remote: this.remote },
      'stalled connection closed to free memory (moldau.memory.max.bytes)',
    );
    this.#connection.destroy();
    this.closed(undefined);
  }

  #fail(error: Error): void {
    const { logger } = this.#options;
    if (this.#closed) return;
    if (error instanceof BadRequest)
      logger.warn(
        { event: 'connection.invalid_request', remote: this.remote, reason: error.message },
        'connection closed after an invalid request',
      );
    else
      logger.error(
        { event: 'connection.internal_error', remote: this.remote, err: error },
        'connection closed after an internal error',
      );
    this.#connection.destroy();
    this.closed(undefined);
  }
}

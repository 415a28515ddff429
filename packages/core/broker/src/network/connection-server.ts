// Accepts connections on a broker's listeners and enforces connection limits and timeouts.
//
//   bytes -> FrameReader -> RequestPipeline -> Dispatcher -> handler
//   response <- in order  <------------------------------------+
//
// Backpressure: the broker stops reading from a connection while any of these is true:
// - The client is not reading its responses.
// - The connection has too many queued requests.
// - The request memory pool is full.
// - Storage cannot keep up (producers only).
// - The connection is muted by a quota. Responses are still sent, but no request is read or started.
//
// Invariants:
// - Closing a connection releases everything it held.
// - No client can make the broker exceed its memory limits.
import type { Address, Clock, Connection, ConnectionHandler, Listener, Timer } from '@moldau/runtime';
import type { ListenerMetrics } from '../instrumentation/metrics/request-metrics.ts';
import { ClientSession, type ConnectionContext } from './client-session.ts';
import { ConnectionLimits } from './connection-limits.ts';
import type { ListenerContext } from './listener-context.ts';

const IDLE_CHECK_INTERVAL_MS = 10_000;

export class ConnectionServer {
  readonly #context: ConnectionContext;
  readonly #limits: ConnectionLimits;
  readonly #sessions = new Set<ClientSession>();
  readonly #throttled = new Set<ThrottledConnection>();
  readonly #listeners: Listener[] = [];
  #open = false;
  #unsubscribePressure: () => void = () => {};
  #idleTimer: Timer | undefined;

  constructor(context: ConnectionContext) {
    this.#context = context;
    this.#limits = new ConnectionLimits(() => context.broker.config, context.maxSocketsPerBroker);
  }

  /** Binds the listeners. Resolves to their addresses, with the ports that were actually bound. */
  async listen(
    endpoints: readonly { readonly listenerContext: ListenerContext; readonly address: Address }[],
  ): Promise<Address[]> {
    for (const { listenerContext, address } of endpoints) {
      const metrics = this.#context.broker.requestMetrics.listener(listenerContext.name);
      const accept = (connection: Connection) => this.#accept(connection, listenerContext, metrics);
      this.#listeners.push(
        await this.#context.network.listen(address, accept, listenerContext.tls?.listener),
      );
    }
    this.#scheduleIdleCheck();
    this.#unsubscribePressure = this.#context.broker.logs.onPressure(() => {
      for (const session of this.#sessions) session.updateFlowControl();
    });
    return this.#listeners.map(({ address }) => address);
  }

  /**
   * Starts serving connections. Ports are bound before recovery completes, and connections are rejected until
   * this is called.
   */
  open(): void {
    this.#open = true;
  }

  /**
   * Closes all connections and rejects new ones until `open` is called, so that clients move to another
   * broker.
   */
  suspend(): void {
    this.#open = false;
    for (const session of this.#sessions) session.end();
  }

  /** Closes all connections, and ignores the requests that still arrive on them. */
  disconnectAll(): void {
    for (const session of this.#sessions) session.stop();
  }

  /** Closes the connections whose credential was revoked. Call it when credentials or tokens change. */
  checkCredentials(): void {
    for (const session of this.#sessions) session.checkCredential();
  }

  get sessions(): ReadonlySet<ClientSession> {
    return this.#sessions;
  }

  /** Stops accepting connections. Existing connections stay open. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  /** Closes all connections after their completed responses have been sent. */
  close(): void {
    this.#idleTimer?.cancel();
    this.#unsubscribePressure();
    for (const session of this.#sessions) session.stop();
    for (const throttled of this.#throttled) throttled.end();
  }

  #accept(
    connection: Connection,
    listenerContext: ListenerContext,
    metrics: ListenerMetrics,
  ): ConnectionHandler | undefined {
    if (!this.#open) return undefined;
    const origin = { address: connection.remote.host, listener: listenerContext.name };
    const exceededLimit = this.#limits.findExceededLimit(origin);
    if (exceededLimit !== undefined) {
      metrics.rejected += 1;
      this.#context.broker.logger.warn(
        { event: 'connection.limit_reached', remote: connection.remote, limit: exceededLimit },
        'connection rejected, connection limit reached',
      );
      return undefined;
    }
    this.#limits.opened(origin);
    metrics.opened += 1;
    const release = (): void => {
      this.#limits.closed(origin);
      metrics.closed += 1;
    };
    const { clock, quotas } = this.#context.broker;
    const delayMs = quotas.active ? quotas.recordConnection(origin.address, clock.monotonic()) : 0;
    if (delayMs > 0) return this.#throttle(connection, delayMs, release);
    if (this.#limits.isOverMaxConnections) this.#closeLeastRecentlyActive(listenerContext);
    const session: ClientSession = new ClientSession(connection, listenerContext, this.#context, {
      assignPrincipal: (user) => this.#limits.addUserConnection(user),
      release: (user) => {
        this.#sessions.delete(session);
        if (user !== undefined) this.#limits.removeUserConnection(user);
        release();
      },
    });
    this.#sessions.add(session);
    const waitMs = this.#limits.recordCreation(listenerContext.name, clock.monotonic());
    if (waitMs > 0) session.mute(waitMs);
    return session;
  }

  /**
   * Closes the least recently active connection on another listener. Called when a new inter-broker
   * connection takes the total above `max.connections`.
   */
  #closeLeastRecentlyActive(listenerContext: ListenerContext): void {
    let oldest: ClientSession | undefined;
    for (const session of this.#sessions) {
      if (session.connection.listener === listenerContext.name) continue;
      if (oldest === undefined || session.lastActiveMs < oldest.lastActiveMs) oldest = session;
    }
    if (oldest === undefined) return;
    this.#context.broker.logger.warn(
      { event: 'connection.displaced', remote: oldest.remote },
      'connection closed to admit an inter-broker connection (max.connections)',
    );
    oldest.end();
  }

  #throttle(connection: Connection, delayMs: number, release: () => void): ConnectionHandler {
    const { clock, logger } = this.#context.broker;
    logger.debug(
      { event: 'connection.throttled', remote: connection.remote, delayMs },
      'connection throttled (connection_creation_rate)',
    );
    const throttled: ThrottledConnection = new ThrottledConnection(connection, clock, delayMs, () => {
      this.#throttled.delete(throttled);
      release();
    });
    this.#throttled.add(throttled);
    return throttled;
  }

  #scheduleIdleCheck(): void {
    const { clock, logger } = this.#context.broker;
    this.#idleTimer = clock.setTimer(IDLE_CHECK_INTERVAL_MS, () => {
      const { connectionsMaxIdleMs } = this.#context.broker.config;
      const nowMs = clock.monotonic();
      const idleCutoffMs = nowMs - connectionsMaxIdleMs;
      for (const session of this.#sessions) {
        if (session.isAuthenticationOverdue(nowMs)) {
          logger.warn(
            { event: 'connection.authentication_timeout', remote: session.remote },
            'connection closed, authentication timed out',
          );
          session.end();
          continue;
        }
        if (session.isPartialRequestOverdue(nowMs)) {
          logger.warn(
            { event: 'connection.request_timeout', remote: session.remote },
            'connection closed, partial request timed out',
          );
          session.end();
          continue;
        }
        if (connectionsMaxIdleMs < 0 || !session.checkIdleSince(idleCutoffMs)) continue;
        logger.debug(
          { event: 'connection.idle', remote: session.remote },
          'idle connection closed (connections.max.idle.ms)',
        );
        session.end();
      }
      this.#scheduleIdleCheck();
    });
  }
}

/**
 * A connection that exceeded the connection creation rate of its IP address (KIP-612). It is never served. It
 * stays open for the throttle time and is then closed, because an immediate rejection would make the client
 * reconnect immediately.
 */
export class ThrottledConnection implements ConnectionHandler {
  readonly #connection: Connection;
  readonly #release: () => void;
  readonly #timer: Timer;
  #isClosed = false;

  /** @param release called once, when the connection closes */
  constructor(connection: Connection, clock: Clock, delayMs: number, release: () => void) {
    this.#connection = connection;
    this.#release = release;
    this.#timer = clock.setTimer(delayMs, () => this.end());
  }

  end(): void {
    this.#timer.cancel();
    this.#connection.destroy();
    this.closed();
  }

  /** Incoming data is discarded. */
  data(): void {}

  drain(): void {}

  closed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer.cancel();
    this.#release();
  }
}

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
import type {
  Address,
  Clock,
  Connection,
  ConnectionHandler,
  Listener,
  Network,
  Timer,
} from '@moldau/runtime';
import type { OwnConnections } from '../peers/own-connections.ts';
import type { ClientQuotas } from '../security/quotas/client-quotas.ts';
import type { BrokerSettings } from '../settings/broker-settings.ts';
import type { Audit } from '../telemetry/audit.ts';
import type { Logger } from '../telemetry/logger.ts';
import { ClientSession } from './client-session.ts';
import type { ConnectionAccounts } from './connection-accounts.ts';
import type { Turns } from '../fairness/turns.ts';
import type { LogStore } from '../log/partition-log.ts';
import { ConnectionLimits } from './connection-limits.ts';
import type { Dispatcher } from './dispatch.ts';
import type { Door } from './door.ts';
import type { ReusedMemory } from '../log/reused-memory.ts';
import { ThrottledConnection } from './throttled-connection.ts';

const IDLE_CHECK_MS = 10_000;

export interface ConnectionServerOptions {
  readonly network: Network;
  /** Connections opened by brokers in this process. */
  readonly ownConnections: OwnConnections;
  readonly clock: Clock;
  /** Time-slices connections that send many requests in a burst. */
  readonly turns: Turns;
  /** Returns the current broker config. */
  readonly settings: () => BrokerSettings;
  readonly dispatcher: Dispatcher;
  readonly quotas: ClientQuotas;
  readonly accounts: ConnectionAccounts;
  readonly memory: ReusedMemory;
  /** The number of sockets that this broker may use. */
  readonly maxSockets: number;
  /** The source of storage backpressure for producers. */
  readonly logs: Pick<LogStore, 'pressure' | 'onPressure'>;
  readonly logger: Logger;
  readonly audit: Audit;
}

export class ConnectionServer {
  readonly #options: ConnectionServerOptions;
  readonly #limits: ConnectionLimits;
  readonly #sessions = new Set<ClientSession>();
  readonly #throttled = new Set<ThrottledConnection>();
  readonly #listeners: Listener[] = [];
  #open = false;
  #forgetPressure: () => void = () => {};
  #idleTimer: Timer | undefined;

  constructor(options: ConnectionServerOptions) {
    this.#options = options;
    this.#limits = new ConnectionLimits(options.settings, options.maxSockets);
  }

  get connections(): number {
    return this.#sessions.size;
  }

  /** Binds the listeners. Resolves to their addresses, with the ports that were actually bound. */
  async listen(places: readonly { readonly door: Door; readonly address: Address }[]): Promise<Address[]> {
    for (const { door, address } of places) {
      const accept = (connection: Connection) => this.#accept(connection, door);
      this.#listeners.push(await this.#options.network.listen(address, accept, door.tls?.listener));
    }
    this.#watchIdle();
    this.#forgetPressure = this.#options.logs.onPressure(() => {
      for (const session of this.#sessions) session.regulate();
    });
    return this.#listeners.map(({ address }) => address);
  }

  /**
   * Starts serving connections. Until then they are rejected, because ports are bound before recovery
   * completes.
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

  /** Closes the connections whose credential was revoked. Call it when credentials or tokens change. */
  checkCredentials(): void {
    for (const session of this.#sessions) session.checkCredential();
  }

  /** Stops accepting connections. Existing connections stay open. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  /** Closes all connections after their completed responses have been sent. */
  close(): void {
    this.#idleTimer?.cancel();
    this.#forgetPressure();
    for (const session of this.#sessions) session.stop();
    for (const throttled of this.#throttled) throttled.end();
  }

  #accept(connection: Connection, door: Door): ConnectionHandler | undefined {
    if (!this.#open) return undefined;
    const arrival = { address: connection.remote.host, listener: door.name };
    const refusal = this.#limits.refusal(arrival);
    if (refusal !== undefined) {
      this.#options.logger.warn(
        { event: 'connection.limit_reached', remote: connection.remote, limit: refusal },
        'connection rejected, connection limit reached',
      );
      return undefined;
    }
    this.#limits.opened(arrival);
    const leave = (): void => this.#limits.closed(arrival);
    const { clock, quotas } = this.#options;
    const delayMs = quotas.active ? quotas.connected(arrival.address, clock.monotonic()) : 0;
    if (delayMs > 0) return this.#throttle(connection, delayMs, leave);
    if (this.#limits.exceeded) this.#makeRoom(door);
    const session: ClientSession = new ClientSession(connection, door, this.#options, {
      enter: (user) => this.#limits.entered(user),
      leave: (user) => {
        this.#sessions.delete(session);
        if (user !== undefined) this.#limits.left(user);
        leave();
      },
    });
    this.#sessions.add(session);
    const waitMs = this.#limits.delayMs(door.name, clock.monotonic());
    if (waitMs > 0) session.mute(waitMs);
    return session;
  }

  /**
   * Closes the least recently active connection on another listener. Called when an inter-broker connection
   * exceeds `max.connections`.
   */
  #makeRoom(door: Door): void {
    let oldest: ClientSession | undefined;
    for (const session of this.#sessions) {
      if (session.connection.listener === door.name) continue;
      if (oldest === undefined || session.lastActiveMs < oldest.lastActiveMs) oldest = session;
    }
    if (oldest === undefined) return;
    this.#options.logger.warn(
      { event: 'connection.displaced', remote: oldest.remote },
      'connection closed to admit an inter-broker connection (max.connections)',
    );
    oldest.end();
  }

  #throttle(connection: Connection, delayMs: number, leave: () => void): ConnectionHandler {
    const { clock, logger } = this.#options;
    logger.debug(
      { event: 'connection.throttled', remote: connection.remote, delayMs },
      'connection throttled (connection_creation_rate)',
    );
    const throttled: ThrottledConnection = new ThrottledConnection(connection, clock, delayMs, () => {
      this.#throttled.delete(throttled);
      leave();
    });
    this.#throttled.add(throttled);
    return throttled;
  }

  #watchIdle(): void {
    const { clock, logger } = this.#options;
    this.#idleTimer = clock.setTimer(IDLE_CHECK_MS, () => {
      const { connectionsMaxIdleMs } = this.#options.settings();
      const nowMs = clock.monotonic();
      const oldest = nowMs - connectionsMaxIdleMs;
      for (const session of this.#sessions) {
        if (session.late(nowMs)) {
          logger.warn({ event: 'connection.authentication_timeout', remote: session.remote }, 'connection closed, authentication timed out');
          session.end();
          continue;
        }
        if (session.overdue(nowMs)) {
          logger.warn(
            { event: 'connection.request_timeout', remote: session.remote },
            'connection closed, partial request timed out',
          );
          session.end();
          continue;
        }
        if (connectionsMaxIdleMs < 0 || !session.isIdleSince(oldest)) continue;
        logger.debug({ event: 'connection.idle', remote: session.remote }, 'idle connection closed (connections.max.idle.ms)');
        session.end();
      }
      this.#watchIdle();
    });
  }
}

// The listeners of a broker and their connections: takes bytes in, runs each connection's requests through its pipeline, sends answers, and keeps the limits.
//
//   bytes -> FrameReader -> RequestPipeline -> Dispatcher -> handler
//   answer <- in order    <------------------------------------+
//
// Back-pressure: reading stops while the peer does not take its answers, while too many of its requests wait, while requests of
// all connections hold too many bytes, while the log cannot keep up, and while a quota says so (muted: answers leave, nothing is read or started).
//
// Must stay true: a connection that ends gives back all it held; no peer can make the broker hold more than the limits name.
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

/** How often idle connections are looked for, in ms. */
const IDLE_CHECK_MS = 10_000;

export interface ConnectionServerOptions {
  readonly network: Network;
  /** Connections that come from brokers of this process. */
  readonly ownConnections: OwnConnections;
  readonly clock: Clock;
  /** Of connections that send many requests at once. */
  readonly turns: Turns;
  /** As they are now. */
  readonly settings: () => BrokerSettings;
  readonly dispatcher: Dispatcher;
  readonly quotas: ClientQuotas;
  readonly accounts: ConnectionAccounts;
  readonly memory: ReusedMemory;
  /** Connections that the process can have open for this broker. */
  readonly maxSockets: number;
  /** Whose pressure holds producers back. */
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

  /** @param places where each of the doors is. Resolves to their addresses, with their real ports */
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

  /** From now on connections are served; before, they are refused: a port that is bound does not mean that the broker has recovered. */
  open(): void {
    this.#open = true;
  }

  /** Ends every connection at once and refuses new ones, until `open`: clients look for another broker. */
  suspend(): void {
    this.#open = false;
    for (const session of this.#sessions) session.end();
  }

  /** Closes the connections whose credential was revoked. Call it when credentials or tokens change. */
  checkCredentials(): void {
    for (const session of this.#sessions) session.checkCredential();
  }

  /** Stops accepting; connections go on. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  /** Ends every connection, after what is answered has been sent. */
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
        { remote: connection.remote, limit: refusal },
        'a connection was refused: too many',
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

  /** A broker was let in beyond the limit: in its stead goes whoever has been silent longest at another listener. */
  #makeRoom(door: Door): void {
    let oldest: ClientSession | undefined;
    for (const session of this.#sessions) {
      if (session.connection.listener === door.name) continue;
      if (oldest === undefined || session.lastActiveMs < oldest.lastActiveMs) oldest = session;
    }
    if (oldest === undefined) return;
    this.#options.logger.warn(
      { remote: oldest.remote },
      'a connection was closed: a broker needed its place (max.connections)',
    );
    oldest.end();
  }

  #throttle(connection: Connection, delayMs: number, leave: () => void): ConnectionHandler {
    const { clock, logger } = this.#options;
    logger.debug(
      { remote: connection.remote, delayMs },
      'a connection was throttled (connection_creation_rate)',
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
          logger.warn({ remote: session.remote }, 'a connection was closed: nobody has logged in over it');
          session.end();
          continue;
        }
        if (session.overdue(nowMs)) {
          logger.warn(
            { remote: session.remote },
            'a connection was closed: the rest of its request did not come',
          );
          session.end();
          continue;
        }
        if (connectionsMaxIdleMs < 0 || !session.isIdleSince(oldest)) continue;
        logger.debug({ remote: session.remote }, 'an idle connection was closed (connections.max.idle.ms)');
        session.end();
      }
      this.#watchIdle();
    });
  }
}

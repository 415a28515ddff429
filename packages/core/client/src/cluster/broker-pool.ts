// Manages the connections to the bootstrap addresses and to the brokers listed in metadata.
//
// The client can have several connections to one broker. A request's connection key selects one of them, and
// `main` is the default. A link (`BrokerLink`) manages the connection for one broker and key.
//
//   request for broker 3   ──> the link for its connection key ──> connection
//   request for any broker ──> the least loaded open `main` connection, or else the first to connect
//                              (known brokers are tried in random order, then bootstrap addresses)
//
// A link connects on demand and reconnects with backoff:
//
//   idle ──request──> connecting ──> connected ──disconnect──> idle
//                         | failure
//                         v
//                     backing off ──> connecting if requests are queued, else idle
//
// The backoff ends early when another connection to the same address succeeds.
//
// Invariants:
// - Every request is submitted to a connection, queued until its link is ready, rejected, or passed to
//   `onUnreachable`.
// - At most one connection is in use per broker and connection key.
// - Every request in a link's queue that has not settled is passed to a connection or to `onFailed`, or is
//   returned by close().

import { backoff, type BackoffPolicy } from '@moldau/primitives';
import type { Clock, Random, Timer } from '@moldau/runtime';
import { withDetails } from '../connection/connection-errors.ts';
import type { KafkaConnection } from '../connection/kafka-connection.ts';
import type { PendingRequest } from '../connection/pending-request.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import { sameEndpoint } from './cluster-image.ts';
import type { BrokerInfo, RequestOptions } from './cluster.ts';

export type ConnectionKey = NonNullable<RequestOptions['connectionKey']> | 'probe';

/** If a connection attempt takes this long, another broker is tried in parallel. */
const PARALLEL_CONNECT_DELAY_MS = 1_000;

export interface BrokerPoolOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly bootstrap: readonly { readonly host: string; readonly port: number }[];
  readonly reconnectBackoff: { readonly initial: number; readonly max: number };
  /**
   * How long, in ms, the client keeps trying an advertised address that has never worked. After that,
   * requests to this address fail with a non-retriable error.
   */
  readonly advertisedTimeout: number;
  /** Opens a connection, and calls `onNegotiated` before authentication. Rejects with a KafkaError. */
  connect(broker: BrokerInfo, onNegotiated: () => void): Promise<KafkaConnection>;
  /** Called after each failed connection attempt, also to a bootstrap address. */
  onConnectFailed(): void;
  /** Called when connecting to a known broker fails, with the requests that were queued for the link. */
  onUnreachable(error: KafkaError, waiting: PendingRequest[]): void;
  /** Called when a broker with queued requests is removed or changes its address. */
  onRetired(error: KafkaError, waiting: PendingRequest[]): void;
  /** Called when a connection is lost. A former primary closes it until the client reads its metadata. */
  onDisconnected(broker: BrokerInfo): void;
  onConnected(connection: KafkaConnection): void;
}

export class BrokerPool {
  readonly #options: BrokerPoolOptions;
  readonly #known = new Map<number, KnownBroker>();
  readonly #bootstrap: KnownBroker[];
  /**
   * Brokers that were removed from the metadata or changed their address while requests were pending on their
   * connections. Each stays in this set until those connections close.
   */
  readonly #retired = new Set<KnownBroker>();
  /** Connected `main` links. */
  readonly #ready = new Set<BrokerLink>();
  /** Whether a connection to any address has ever succeeded. */
  #everReached = false;
  #waitingForAny: PendingRequest[] = [];
  #parallelConnectTimer: Timer | undefined;
  #lastError: KafkaError | undefined;
  #closed = false;

  constructor(options: BrokerPoolOptions) {
    this.#options = options;
    this.#bootstrap = options.bootstrap.map(({ host, port }) =>
      this.#createBroker({ id: -1, host, port, rack: null }),
    );
  }

  get known(): ReadonlyMap<number, KnownBroker> {
    return this.#known;
  }

  get bootstrap(): readonly KnownBroker[] {
    return this.#bootstrap;
  }

  /**
   * The connection error if no broker is reachable, otherwise undefined. The cluster also counts as
   * unreachable if a connection to an advertised address has failed and no advertised address has ever
   * worked, even if a bootstrap address works.
   */
  get unreachable(): KafkaError | undefined {
    if (this.#lastError !== undefined) return this.#lastError;
    const known = [...this.#known.values()];
    if (known.some(({ reached }) => reached)) return undefined;
    return known.flatMap(({ links }) => links).find(({ lastError }) => lastError !== undefined)?.lastError;
  }

  /** Sends a request to broker `id`. Returns false if the broker is unknown. */
  submit(id: number, connectionKey: ConnectionKey, request: PendingRequest): boolean {
    const broker = this.#known.get(id);
    if (broker === undefined) return false;
    broker.link(connectionKey).submit(request);
    return true;
  }

  /** Sends a request only if a connection to the broker exists. Returns false otherwise. */
  submitIfConnected(id: number, connectionKey: ConnectionKey, request: PendingRequest): boolean {
    const connection = this.#known.get(id)?.link(connectionKey).connection;
    if (connection === undefined) return false;
    connection.submit(request);
    return true;
  }

  /**
   * Sends a request over the least loaded `main` connection. If there is none, queues the request until a
   * `main` connection to any broker opens.
   */
  submitAny(request: PendingRequest): void {
    const connection = this.#leastLoadedConnection();
    if (connection !== undefined) {
      connection.submit(request);
      return;
    }
    this.#waitingForAny.push(request);
    this.#connectToAny();
  }

  /** Applies the broker list from new metadata. */
  update(brokers: ReadonlyMap<number, BrokerInfo>): void {
    for (const [id, broker] of this.#known) {
      const info = brokers.get(id);
      if (info === undefined || !sameEndpoint(broker.info, info)) this.#retire(id, broker);
    }
    for (const info of brokers.values()) this.add(info);
  }

  /** Adds a broker unless its id is known. Unlike `update()`, it retires no other broker. */
  add(info: BrokerInfo): void {
    if (this.#known.has(info.id)) return;
    this.#known.set(info.id, this.#reuseBootstrapConnection(info) ?? this.#createBroker(info));
  }

  /** Drops all known brokers and keeps only the bootstrap addresses. */
  rebootstrap(): void {
    for (const [id, broker] of this.#known) this.#retire(id, broker);
    for (const broker of this.#retired)
      this.#disconnect(broker, 'the client is rebootstrapping from its bootstrap addresses');
  }

  /** Drops all other brokers, and fails their requests in flight. Returns whether there were any. */
  disconnectAllBut(ids: ReadonlySet<number>): boolean {
    const others = [...this.#known.values(), ...this.#retired].filter(({ info }) => !ids.has(info.id));
    for (const [id, broker] of this.#known) if (!ids.has(id)) this.#retire(id, broker);
    for (const broker of others) this.#disconnect(broker, `broker ${broker.info.id} has left the cluster`);
    return others.length > 0;
  }

  close(error: KafkaError): void {
    this.#closed = true;
    this.#parallelConnectTimer?.cancel();
    this.#waitingForAny = [];
    for (const broker of [...this.#known.values(), ...this.#bootstrap, ...this.#retired]) {
      for (const link of broker.links) link.close(error);
    }
  }

  /**
   * If a connected bootstrap entry has the same address as `info`, converts it into the entry for that broker
   * and returns it. A new, unconnected entry replaces it in the bootstrap list.
   */
  #reuseBootstrapConnection(info: BrokerInfo): KnownBroker | undefined {
    const index = this.#bootstrap.findIndex(
      (entry) => sameEndpoint(entry.info, info) && entry.main.connection !== undefined,
    );
    const broker = this.#bootstrap[index];
    if (broker === undefined) return undefined;
    this.#bootstrap[index] = this.#createBroker(broker.info);
    broker.info = info;
    broker.main.connection!.broker = info.id;
    return broker;
  }

  #createBroker(info: BrokerInfo): KnownBroker {
    const { clock, random, reconnectBackoff } = this.#options;
    const broker: KnownBroker = new KnownBroker(info, (connectionKey) => {
      return new BrokerLink({
        clock,
        random,
        reconnectBackoff,
        connect: () =>
          this.#options
            .connect(broker.info, () => (broker.responded = true))
            .catch((error: KafkaError) => {
              throw this.#refineError(broker, error);
            }),
        onReady: (link) => this.#onLinkReady(broker, connectionKey, link),
        onFailed: (_, error, waiting) => this.#onLinkFailed(broker, connectionKey, error, waiting),
        onDisconnected: (link, connection) => {
          this.#ready.delete(link);
          broker.removeIdleLink(connectionKey);
          if (this.#retired.has(broker) && broker.links.every((entry) => entry.connection === undefined)) {
            this.#retired.delete(broker);
          }
          if (!this.#closed && !connection.closedByClient) this.#options.onDisconnected(broker.info);
        },
        onIdle: () => {
          if (this.#waitingForAny.length > 0) this.#connectToAny();
        },
      });
    });
    return broker;
  }

  /**
   * Makes a connection error retriable or adds a hint to it, depending on whether the address has worked
   * before.
   */
  #refineError(broker: KnownBroker, error: KafkaError): KafkaError {
    // If a Kafka broker has responded at this address before, the port is correct, so we treat a non-Kafka
    // response as transient. For example, a load balancer might respond while the broker restarts.
    if (error.code === 'PROTOCOL_ERROR' && this.#hasKafkaResponded(broker))
      return withDetails(error, { retriable: true });
    const { id, host, port } = broker.info;
    // The hint of a permanent TLS error already names its cause.
    const isTlsError = error.code === 'CONNECTION_FAILED' && !error.retriable;
    if (broker.responded || id < 0 || error.code === 'CLOSED' || isTlsError) return error;
    // A common misconfiguration: the bootstrap address works, but the advertised address does not.
    return withDetails(error, {
      retriable: error.retriable,
      hint:
        `The broker advertises ${host}:${port}, which is not reachable from this machine. Check its ` +
        'advertised.listeners.',
    });
  }

  /**
   * Whether a Kafka broker has responded at this address before. For a bootstrap address, it is enough that a
   * broker has responded at any address.
   */
  #hasKafkaResponded({ reached, info }: KnownBroker): boolean {
    return reached || (info.id < 0 && this.#everReached);
  }

  #retire(id: number, broker: KnownBroker): void {
    this.#known.delete(id);
    const error = clientError(
      'CONNECTION_FAILED',
      `broker ${id} is no longer at ${broker.info.host}:${broker.info.port}`,
      {
        retriable: true,
        broker: String(id),
      },
    );
    let hasPendingRequests = false;
    for (const link of broker.links) {
      this.#ready.delete(link);
      if (link.connection !== undefined && link.connection.load > 0) hasPendingRequests = true;
      else {
        const waiting = link.close(error);
        if (waiting.length > 0) this.#options.onRetired(error, waiting);
      }
    }
    if (hasPendingRequests) this.#retired.add(broker);
  }

  /** Closes the remaining connections of a retired broker. */
  #disconnect(broker: KnownBroker, reason: string): void {
    this.#retired.delete(broker);
    for (const link of broker.links)
      link.close(clientError('CONNECTION_FAILED', reason, { retriable: true }));
  }

  #onLinkReady(broker: KnownBroker, connectionKey: ConnectionKey, link: BrokerLink): void {
    const connection = link.connection!;
    broker.reached = true;
    this.#everReached = true;
    this.#skipBackoff(broker.info);
    if (connectionKey === 'main') {
      this.#ready.add(link);
      this.#lastError = undefined;
      for (const request of this.#waitingForAny.splice(0)) connection.submit(request);
      if (broker.info.id >= 0) this.#closeBootstrapConnections();
    }
    this.#options.onConnected(connection);
  }

  /** Skips the reconnect backoff of all links to an address that has just worked. */
  #skipBackoff(info: BrokerInfo): void {
    for (const broker of [...this.#known.values(), ...this.#bootstrap]) {
      if (sameEndpoint(broker.info, info)) for (const link of broker.links) link.skipBackoff();
    }
  }

  /**
   * Closes the bootstrap connections that have no pending requests. Bootstrap connections are not needed once
   * an advertised address works.
   */
  #closeBootstrapConnections(): void {
    for (const { main } of this.#bootstrap) {
      const { connection } = main;
      if (connection !== undefined && connection.load === 0) {
        connection.close(
          clientError('CONNECTION_FAILED', 'the bootstrap address is no longer needed', { retriable: true }),
        );
      }
    }
  }

  #onLinkFailed(
    broker: KnownBroker,
    connectionKey: ConnectionKey,
    error: KafkaError,
    waiting: PendingRequest[],
  ): void {
    if (this.#closed) return;
    if (connectionKey === 'main' && this.#ready.size === 0) {
      this.#lastError = error;
      for (const request of this.#waitingForAny) request.failure = error;
      // Fail immediately on a non-retriable error, because waiting will not fix it.
      if (!error.retriable) for (const request of this.#waitingForAny.splice(0)) request.reject(error);
      if (this.#waitingForAny.length > 0) this.#connectToAny();
    }
    this.#options.onConnectFailed();
    if (broker.info.id < 0) return;
    const now = this.#options.clock.monotonic();
    broker.failingSince = Math.min(broker.failingSince, now);
    const timedOut = !broker.reached && now - broker.failingSince >= this.#options.advertisedTimeout;
    this.#options.onUnreachable(timedOut ? withDetails(error, { retriable: false }) : error, waiting);
  }

  #leastLoadedConnection(): KafkaConnection | undefined {
    let best: KafkaConnection | undefined;
    let ties = 1;
    for (const link of this.#ready) {
      const connection = link.connection;
      if (connection === undefined || !connection.open) continue;
      if (best === undefined || connection.load < best.load) {
        best = connection;
        ties = 1;
      } else if (connection.load === best.load && this.#options.random.integer(++ties) === 0) {
        best = connection;
      }
    }
    return best;
  }

  /** Starts connecting to one more broker if requests for "any broker" are still queued. */
  #connectToAny(): void {
    this.#waitingForAny = this.#waitingForAny.filter((request) => !request.settled);
    if (this.#waitingForAny.length === 0 || this.#closed) return;
    const known = [...this.#known.values()];
    if (
      [...known, ...this.#bootstrap].some(({ main }) => main.state === 'connecting') &&
      this.#parallelConnectTimer !== undefined
    )
      return;
    const next = this.#pickIdle(known) ?? this.#pickIdle(this.#bootstrap);
    // If all links are backing off, this method is called again when the first backoff ends.
    next?.main.start();
    this.#parallelConnectTimer?.cancel();
    this.#parallelConnectTimer = this.#options.clock.setTimer(PARALLEL_CONNECT_DELAY_MS, () => {
      this.#parallelConnectTimer = undefined;
      this.#connectToAny();
    });
  }

  #pickIdle(brokers: readonly KnownBroker[]): KnownBroker | undefined {
    const idle = brokers.filter(({ main }) => main.state === 'idle');
    return idle.length === 0 ? undefined : idle[this.#options.random.integer(idle.length)];
  }
}

export type LinkState = 'idle' | 'connecting' | 'connected' | 'backing off';

export interface LinkOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly reconnectBackoff: BackoffPolicy;
  /** Opens a connection and completes the handshake. Rejects with a KafkaError. */
  connect(): Promise<KafkaConnection>;
  /** Called when the connection is ready. */
  onReady(link: BrokerLink): void;
  /** Called when connecting fails. The callback becomes responsible for the queued requests in `waiting`. */
  onFailed(link: BrokerLink, error: KafkaError, waiting: PendingRequest[]): void;
  /** Called when the connection closes. */
  onDisconnected(link: BrokerLink, connection: KafkaConnection): void;
  /** Called when the backoff ends and no request is queued. */
  onIdle(link: BrokerLink): void;
}

export class BrokerLink {
  readonly #options: LinkOptions;
  #state: LinkState = 'idle';
  #connection: KafkaConnection | undefined;
  #waiting: PendingRequest[] = [];
  #timer: Timer | undefined;
  #failures = 0;
  #lastError: KafkaError | undefined;
  #closed = false;

  constructor(options: LinkOptions) {
    this.#options = options;
  }

  get state(): LinkState {
    return this.#state;
  }

  get connection(): KafkaConnection | undefined {
    return this.#connection;
  }

  /** The error of the last connection attempt, or undefined if it succeeded. */
  get lastError(): KafkaError | undefined {
    return this.#lastError;
  }

  /** Sends the request, or queues it until the connection is ready. */
  submit(request: PendingRequest): void {
    if (this.#connection !== undefined) {
      this.#connection.submit(request);
      return;
    }
    request.failure = this.#lastError;
    this.#waiting.push(request);
    this.start();
  }

  /** Starts connecting if the link is idle. */
  start(): void {
    if (this.#state !== 'idle' || this.#closed) return;
    this.#state = 'connecting';
    this.#options.connect().then(
      (connection) => this.#handleConnected(connection),
      (error: KafkaError) => this.#handleFailure(error),
    );
  }

  /** Ends the backoff early, because another connection has reached the broker. */
  skipBackoff(): void {
    if (this.#state !== 'backing off') return;
    this.#timer?.cancel();
    this.#failures = 0;
    this.#endBackoff();
  }

  /** Closes the link permanently. Returns the queued requests, which the caller must reject or reroute. */
  close(error: KafkaError): PendingRequest[] {
    this.#closed = true;
    this.#timer?.cancel();
    this.#state = 'idle';
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.close(error);
    return this.#waiting.splice(0);
  }

  #handleConnected(connection: KafkaConnection): void {
    if (this.#closed) {
      connection.close(clientError('CLOSED', 'the client was closed'));
      return;
    }
    if (!connection.open) {
      this.#handleFailure(
        clientError('CONNECTION_FAILED', 'the connection closed immediately after the handshake', {
          retriable: true,
        }),
      );
      return;
    }
    this.#state = 'connected';
    this.#failures = 0;
    this.#lastError = undefined;
    this.#connection = connection;
    connection.onClosed = () => this.#handleDisconnect(connection);
    for (const request of this.#waiting.splice(0)) connection.submit(request);
    this.#options.onReady(this);
  }

  #handleFailure(error: KafkaError): void {
    if (this.#closed) return;
    const { clock, random, reconnectBackoff } = this.#options;
    this.#failures++;
    this.#lastError = error;
    this.#state = 'backing off';
    this.#timer = clock.setTimer(backoff(reconnectBackoff, this.#failures, random), () => this.#endBackoff());
    const waiting = this.#waiting.splice(0).filter((request) => !request.settled);
    for (const request of waiting) request.failure = error;
    this.#options.onFailed(this, error, waiting);
  }

  #endBackoff(): void {
    this.#state = 'idle';
    if (this.#waiting.some((request) => !request.settled)) this.start();
    else {
      this.#waiting = [];
      this.#options.onIdle(this);
    }
  }

  #handleDisconnect(connection: KafkaConnection): void {
    if (this.#connection !== connection) return;
    this.#connection = undefined;
    this.#state = 'idle';
    this.#options.onDisconnected(this, connection);
  }
}

export class KnownBroker {
  /**
   * The broker's id and address. The id is -1 for a bootstrap address that is not yet matched to a broker.
   */
  info: BrokerInfo;
  /** Whether a connection to this address has ever succeeded. */
  reached = false;
  /** Whether the broker has ever responded at this address, even if authentication then failed. */
  responded = false;
  /** Monotonic time of the first failed connection attempt, in ms. */
  failingSince = Infinity;
  readonly main: BrokerLink;
  readonly #links = new Map<ConnectionKey, BrokerLink>();
  readonly #createLink: (connectionKey: ConnectionKey) => BrokerLink;

  constructor(info: BrokerInfo, createLink: (connectionKey: ConnectionKey) => BrokerLink) {
    this.info = info;
    this.#createLink = createLink;
    this.main = this.link('main');
  }

  /** The links for all connection keys in use. */
  get links(): readonly BrokerLink[] {
    return [...this.#links.values()];
  }

  /**
   * Drops the link for this key if it is idle. The `main` link is never dropped. Each group member has its
   * own connection key, so unused links would otherwise accumulate.
   */
  removeIdleLink(connectionKey: ConnectionKey): void {
    if (connectionKey !== 'main' && this.#links.get(connectionKey)?.state === 'idle')
      this.#links.delete(connectionKey);
  }

  link(connectionKey: ConnectionKey): BrokerLink {
    let link = this.#links.get(connectionKey);
    if (link === undefined) {
      link = this.#createLink(connectionKey);
      this.#links.set(connectionKey, link);
    }
    return link;
  }
}

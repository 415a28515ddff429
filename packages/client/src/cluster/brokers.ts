// Manages the connections to the bootstrap addresses and to the brokers listed in metadata.
//
//   request for broker 3   ──> the link for its connection key ──> connection
//   request for any broker ──> the least loaded open connection, or else the first to connect
//                              (known brokers are tried in turn, then bootstrap addresses)
//
// Invariants:
// - Every request is submitted, queued until its link is ready, or returned with an error.
// - At most one connection is in use per broker and connection key.

import type { Clock, Random, Timer } from '@moldau/runtime';

import { BrokerLink } from '../connection/broker-link.ts';
import { withDetails } from '../connection/connect-error.ts';
import type { KafkaConnection } from '../connection/kafka-connection.ts';
import type { PendingRequest } from '../connection/pending-request.ts';
import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import { sameEndpoint } from './cluster-image.ts';
import type { BrokerInfo, RequestOptions } from './cluster.ts';

export type ConnectionKey = NonNullable<RequestOptions['connectionKey']>;

/** If a connection attempt takes this long, another broker is tried in parallel. */
const PARALLEL_CONNECT_DELAY_MS = 1_000;

export interface BrokerPoolOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly bootstrap: readonly { readonly host: string; readonly port: number }[];
  readonly reconnectBackoff: { readonly initial: number; readonly max: number };
  /** Time in ms after which requests to an advertised address that has never worked fail permanently. */
  readonly advertisedTimeout: number;
  /** Opens a connection. Rejects with a KafkaError. */
  connect(broker: number, host: string, port: number): Promise<KafkaConnection>;
  /**
   * Called when connecting to a known broker fails. `waiting` holds the requests queued for that connection.
   */
  onUnreachable(broker: KnownBroker, error: KafkaError, waiting: PendingRequest[]): void;
  /** Called when a connection to a known broker is lost. */
  onDisconnected(broker: BrokerInfo): void;
  onConnected(connection: KafkaConnection): void;
}

export class KnownBroker {
  /** The id is -1 for a bootstrap address that is not yet matched to a broker. */
  info: BrokerInfo;
  /** Whether a connection to this address has ever succeeded. */
  reached = false;
  /** Monotonic time of the first failed connection attempt, in ms. */
  failingSince = Infinity;
  readonly main: BrokerLink;
  readonly #links = new Map<ConnectionKey, BrokerLink>();
  readonly #createLink: (connectionKey: ConnectionKey) => BrokerLink;

  constructor(info: BrokerInfo, link: (connectionKey: ConnectionKey) => BrokerLink) {
    this.info = info;
    this.#createLink = link;
    this.main = this.link('main');
  }

  /** The links for all connection keys in use. */
  get links(): readonly BrokerLink[] {
    return [...this.#links.values()];
  }

  /** Drops an idle link. Otherwise one link would remain for every group member that ever existed. */
  removeIdleLink(connectionKey: ConnectionKey): void {
    if (connectionKey !== 'main' && this.#links.get(connectionKey)?.state === 'idle') this.#links.delete(connectionKey);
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

export class BrokerPool {
  readonly #options: BrokerPoolOptions;
  readonly #known = new Map<number, KnownBroker>();
  readonly #bootstrap: KnownBroker[];
  /** Brokers that are no longer in the metadata but still have open connections. */
  readonly #retired = new Set<KnownBroker>();
  /** Connected `main` links. */
  readonly #ready = new Set<BrokerLink>();
  /** Whether any broker has ever been reached. */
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
   * The connection error if no broker is reachable, otherwise undefined. A working bootstrap address does not
   * count if none of the advertised addresses has ever worked.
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
  submitConnected(id: number, connectionKey: ConnectionKey, request: PendingRequest): boolean {
    const connection = this.#known.get(id)?.link(connectionKey).connection;
    if (connection === undefined) return false;
    connection.submit(request);
    return true;
  }

  /** Sends a request over the least loaded connection, or queues it until any broker is connected. */
  submitAny(request: PendingRequest): void {
    const connection = this.#minLoaded();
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
    for (const info of brokers.values()) {
      if (!this.#known.has(info.id)) this.#known.set(info.id, this.#reuseBootstrapConnection(info) ?? this.#createBroker(info));
    }
  }

  /** Drops all known brokers and keeps only the bootstrap addresses. */
  rebootstrap(): void {
    for (const [id, broker] of this.#known) this.#retire(id, broker);
    for (const broker of this.#retired) {
      for (const link of broker.links) {
        link.close(
          clientError('CONNECTION_FAILED', 'the client is rebootstrapping from its bootstrap addresses', {
            retriable: true,
          }),
        );
      }
    }
    this.#retired.clear();
  }

  close(error: KafkaError): void {
    this.#closed = true;
    this.#parallelConnectTimer?.cancel();
    this.#waitingForAny = [];
    for (const broker of [...this.#known.values(), ...this.#bootstrap, ...this.#retired]) {
      for (const link of broker.links) link.close(error);
    }
  }

  /** Reuses a bootstrap connection for a broker that has the same address. */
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
          this.#options.connect(broker.info.id, info.host, info.port).catch((error: KafkaError) => {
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
          if (!this.#closed && broker.info.id >= 0 && !connection.closedByClient)
            this.#options.onDisconnected(broker.info);
        },
        onIdle: () => {
          if (this.#waitingForAny.length > 0) this.#connectToAny();
        },
      });
    });
    return broker;
  }

  /** Adjusts a connection error based on the history of the address. */
  #refineError(broker: KnownBroker, error: KafkaError): KafkaError {
    // A non-Kafka response from a former broker address is transient, unlike a wrong port. For example, a
    // load balancer may respond while the broker restarts.
    if (error.code === 'PROTOCOL_ERROR' && this.#wasKafka(broker)) return withDetails(error, { retriable: true });
    const { id, host, port } = broker.info;
    if (broker.reached || id < 0 || error.code === 'CLOSED') return error;
    // A common misconfiguration: the bootstrap address works, but the advertised address does not.
    return withDetails(error, {
      retriable: error.retriable,
      hint: `The broker advertises ${host}:${port}, which is not reachable from this machine. Check its ` + 'advertised.listeners.',
    });
  }

  /** Whether a Kafka broker has responded at this address before. */
  #wasKafka({ reached, info }: KnownBroker): boolean {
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
    let connected = false;
    for (const link of broker.links) {
      this.#ready.delete(link);
      if (link.connection !== undefined && link.connection.load > 0) connected = true;
      else {
        const waiting = link.close(error);
        if (waiting.length > 0) this.#options.onUnreachable(broker, error, waiting);
      }
    }
    if (connected) this.#retired.add(broker);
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

  /** Closes idle bootstrap connections, which are not needed once an advertised address works. */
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

  #onLinkFailed(broker: KnownBroker, connectionKey: ConnectionKey, error: KafkaError, waiting: PendingRequest[]): void {
    if (this.#closed) return;
    if (connectionKey === 'main' && this.#ready.size === 0) {
      this.#lastError = error;
      for (const request of this.#waitingForAny) request.failure = error;
      // Fail immediately on a non-retriable error, because waiting will not fix it.
      if (!error.retriable) for (const request of this.#waitingForAny.splice(0)) request.reject(error);
      if (this.#waitingForAny.length > 0) this.#connectToAny();
    }
    if (broker.info.id < 0) return;
    const now = this.#options.clock.monotonic();
    broker.failingSince = Math.min(broker.failingSince, now);
    const timedOut = !broker.reached && now - broker.failingSince >= this.#options.advertisedTimeout;
    this.#options.onUnreachable(broker, timedOut ? withDetails(error, { retriable: false }) : error, waiting);
  }

  #minLoaded(): KafkaConnection | undefined {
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

  /** Starts connecting to one more broker for the requests that can go to any broker. */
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
    // If all brokers are backing off, the first one to finish calls this method again.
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

// Implements Peers over the Kafka protocol, with one lazily opened connection per remote broker. A request
// that the broker sends to itself goes directly to the API handler. All brokers run the same Moldau version,
// so there is no ApiVersions negotiation.
import type { Address, Clock, Dialer, Random } from '@moldau/runtime';
import type { Membership } from '../security/sasl/peer-authentication.ts';
import { PeerConnection } from './peer-connection.ts';
import {
  type InProcessConnections,
  PEER_CLIENT_ID_PREFIX,
  type PeerApi,
  PeerError,
  type Peers,
} from './peers.ts';

export interface PeerConnectionsOptions {
  readonly brokerId: number;
  readonly network: Dialer;
  readonly clock: Clock;
  readonly random: Random;
  readonly inProcessConnections: InProcessConnections;
  /**
   * Returns a broker's inter-broker address, or undefined if the broker is unknown. This address can differ
   * from the one advertised to clients.
   */
  findAddress(brokerId: number): Address | undefined;
  /**
   * Returns the credentials for authenticating to a broker, or undefined if that broker runs in this process.
   */
  getMembership(brokerId: number): Membership | undefined;
  /** Handles a request from this broker to itself, at the highest API version. */
  handleLocally(apiKey: number, request: unknown): Promise<unknown>;
  /** How long to wait for a response, in milliseconds. Default: 30 seconds. */
  readonly requestTimeoutMs?: number;
  /** The initial and maximum backoff after a failed connection attempt. */
  readonly reconnectBackoffMs?: number;
  readonly reconnectBackoffMaxMs?: number;
}

const REQUEST_TIMEOUT_MS = 30_000;
const RECONNECT_BACKOFF_MS = 50;
const RECONNECT_BACKOFF_MAX_MS = 1_000;

export class PeerConnections implements Peers {
  readonly #options: PeerConnectionsOptions;
  readonly #connections = new Map<number, PeerConnection>();
  #closed = false;

  constructor(options: PeerConnectionsOptions) {
    this.#options = options;
  }

  async send<Request, Response>(
    brokerId: number,
    { request, response }: PeerApi<Request, Response>,
    message: Request,
  ): Promise<Response> {
    if (this.#closed) throw new PeerError('CLOSED', 'this broker is shutting down');
    if (brokerId === this.#options.brokerId) {
      try {
        return (await this.#options.handleLocally(request.apiKey, message)) as Response;
      } catch (error) {
        throw new PeerError('UNREACHABLE', 'this broker failed to handle its own request', { cause: error });
      }
    }
    return this.#getConnection(brokerId).request(request, response, message);
  }

  /** Fails the pending requests to brokers that are no longer in the metadata. */
  onBrokersChanged(): void {
    for (const [id, connection] of this.#connections)
      if (this.#options.findAddress(id) === undefined) connection.onBrokerRemoved();
  }

  /** Fails all pending requests. Later ones use new connections. */
  disconnectAll(): void {
    for (const connection of this.#connections.values()) connection.reset();
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  #getConnection(brokerId: number): PeerConnection {
    let connection = this.#connections.get(brokerId);
    if (connection === undefined) {
      const { network, clock, random, brokerId: localId } = this.#options;
      connection = new PeerConnection({
        inProcessConnections: this.#options.inProcessConnections,
        network,
        clock,
        random,
        clientId: `${PEER_CLIENT_ID_PREFIX}${localId}`,
        address: () => this.#options.findAddress(brokerId),
        membership: this.#options.getMembership(brokerId),
        requestTimeoutMs: this.#options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS,
        reconnectBackoffMs: this.#options.reconnectBackoffMs ?? RECONNECT_BACKOFF_MS,
        reconnectBackoffMaxMs: this.#options.reconnectBackoffMaxMs ?? RECONNECT_BACKOFF_MAX_MS,
      });
      this.#connections.set(brokerId, connection);
    }
    return connection;
  }
}

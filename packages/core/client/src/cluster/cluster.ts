// The interface through which producers, consumers and the admin client reach brokers. Callers name a target
// (a broker, the controller or a coordinator). The implementation handles connections, versions,
// authentication, backoff and metadata.
//
//   producer, consumer, admin, share consumer ──> Cluster ──> Connections ──> Network
//
// Invariants:
// - `request()` never resends a request that was written to a socket, because only the caller knows whether
//   that is safe.
// - A request that has not been written yet waits for a connection until the request times out.
// - Every promise settles, at the latest when the client closes.

import type { Codec } from '@moldau/protocol';
import type { Clock, Random } from '@moldau/runtime';

import type { Logger } from '../diagnostics/logger.ts';
import type { KafkaError } from '../errors/kafka-error.ts';

/** The generated codecs of one API, such as `{ request: produceRequest, response: produceResponse }`. */
export interface ApiCodecs<Request, Response> {
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

export type CoordinatorType = 'group' | 'transaction' | 'share';

/**
 * The destination of a request: a broker id, any broker, the controller, or the coordinator of a key (looked
 * up and cached).
 */
export type Target =
  | number
  | 'any'
  | 'controller'
  | { readonly coordinator: CoordinatorType; readonly key: string };

/** Key of a connection that is dedicated to one consumer or group member. See connection-keys.ts. */
export type DedicatedConnectionKey = `${'fetch' | 'group' | 'state'} ${number}`;

export interface RequestOptions {
  /**
   * Aborting this signal rejects the request with ABORTED. The broker might still execute a request that was
   * already written to the socket.
   */
  readonly signal?: AbortSignal | undefined;
  /** Total timeout in ms for connecting, sending and receiving. Default: the client's `requestTimeout`. */
  readonly timeout?: number;
  /** The range of API versions that the caller supports. Default: all versions of the codec. */
  readonly minVersion?: number;
  readonly maxVersion?: number;
  /**
   * Set this if the broker does not respond to the request (Produce with acks=0). The request then resolves
   * as soon as it is written, with an undefined `message`.
   */
  readonly noResponse?: boolean;
  /**
   * How long the broker is allowed to delay its response (Fetch, JoinGroup), in ms. It is added to the
   * timeout.
   */
  readonly brokerWaitMs?: number;
  /**
   * Selects one of several connections to the broker, so that a long poll does not block other requests.
   * Default: `main`.
   *
   * Most group requests use `group`. Each consumer has a dedicated connection for Fetch. Each group member
   * has a dedicated connection for JoinGroup and SyncGroup, because these requests wait for other members,
   * which might belong to the same client.
   */
  readonly connectionKey?: 'main' | 'group' | DedicatedConnectionKey;
  /**
   * Closes the connection if the request times out or is aborted after it was submitted to that connection.
   * Responses arrive in order, so the outstanding response would otherwise block later requests. A timeout
   * can also mean that the connection is dead. Default: false.
   */
  readonly disconnectOnTimeout?: boolean;
}

export interface BrokerResponse<Response> {
  readonly message: Response;
  /** The negotiated API version. */
  readonly version: number;
  /** Id of the broker that responded. */
  readonly broker: number;
  /** Identifies the connection. Responses with the same value come from the same broker process. */
  readonly connection: symbol;
}

export interface PartitionInfo {
  readonly partition: number;
  /** Broker id of the leader, or -1 if there is none. */
  readonly leader: number;
  /** The leader epoch, or -1 if unknown. */
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  readonly offline: readonly number[];
}

export interface TopicInfo {
  readonly name: string;
  /** The topic id. All zeros before Kafka 2.8. */
  readonly id: Uint8Array;
  readonly internal: boolean;
  /** The partitions, indexed by partition number, without gaps. */
  readonly partitions: readonly PartitionInfo[];
}

export interface BrokerInfo {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  readonly rack: string | null;
}

/** An immutable snapshot of the client's cluster metadata. */
export interface ClusterImage {
  readonly clusterId: string | null;
  /** Broker id of the controller, or -1 if unknown. */
  readonly controller: number;
  readonly brokers: ReadonlyMap<number, BrokerInfo>;
  /** The topics that this client has requested, by name. */
  readonly topics: ReadonlyMap<string, TopicInfo>;
}

export interface Cluster {
  readonly clientId: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The same object for all clients of a process. In a simulation, each process has its own clock. */
  readonly processKey: object;
  /** The default for `RequestOptions.timeout`, in ms. */
  readonly requestTimeout: number;
  readonly retryBackoff: { readonly initial: number; readonly max: number };
  /** Maximum duration of a close that starts now, in ms. See close-options.ts. */
  readonly closeTimeout: number;
  /** Makes the closes that follow this one share its wait for the brokers. Returns `closed`. */
  trackClose<T>(closed: Promise<T>): Promise<T>;
  /** Aborted when the client closes. */
  readonly closed: AbortSignal;
  readonly image: ClusterImage;
  /**
   * The connection error if no broker is reachable, or if no advertised address has ever worked. Otherwise
   * undefined.
   */
  readonly unreachable: KafkaError | undefined;

  /**
   * Sends one request and waits for the response. `message` can be a function of the negotiated version. The
   * caller must check the error codes in the response.
   *
   * If the target broker is unreachable, a request that has not been written to a socket is rerouted until it
   * times out. The exception is a request whose target is a broker id. That request fails with
   * CONNECTION_FAILED after the next metadata update, so that the caller can choose another broker.
   *
   * @throws KafkaError CONNECTION_FAILED (usually retriable), TIMED_OUT (retriable), ABORTED, CLOSED,
   *   UNSUPPORTED_BY_BROKER, PROTOCOL_ERROR or a SASL error
   */
  request<Request, Response>(
    target: Target,
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
    options?: RequestOptions,
  ): Promise<BrokerResponse<Response>>;

  /**
   * Returns the highest version of `api` that both sides support, or undefined if there is none. Connects if
   * necessary.
   */
  version(
    target: Target,
    api: ApiCodecs<never, unknown> | ApiCodecs<unknown, unknown>,
    options?: RequestOptions,
  ): Promise<number | undefined>;

  /**
   * Returns the finalized level of a feature, such as `group.version`. The level comes from the connection
   * handshake that reported the highest features epoch. Returns 0 if the level is unknown.
   */
  feature(name: string): number;

  /**
   * Returns topic metadata, fetching it if it is not cached or is older than `metadataMaxAge`. The client
   * then keeps refreshing these topics until they have been unused for `metadataIdle` ms. A component that
   * reads a topic from `image` for longer must name it in `onImage()`.
   *
   * With `allowMissing`, unknown topics are omitted. Without it, the call retries an unknown topic, in case
   * the topic is still being created. If the topic is still unknown at the timeout, the call throws
   * UNKNOWN_TOPIC_OR_PARTITION.
   */
  topics(
    names: readonly string[],
    options?: {
      signal?: AbortSignal | undefined;
      timeout?: number;
      allowMissing?: boolean;
      autoCreate?: boolean;
    },
  ): Promise<ReadonlyMap<string, TopicInfo>>;
  /** Fetches the metadata of all topics, bypassing the cache. Used for pattern subscriptions. */
  allTopics(options?: { signal?: AbortSignal | undefined; timeout?: number }): Promise<readonly TopicInfo[]>;
  /** Returns the name of the cached topic with this id, or undefined if there is none. */
  topicName(id: Uint8Array): string | undefined;
  /**
   * Requests a metadata refresh, for example after NOT_LEADER_OR_FOLLOWER. Concurrent calls share one
   * request. Resolves with the image from a request that was sent after this call.
   *
   * @param topics default: all topics that the client uses
   */
  refreshMetadata(topics?: readonly string[]): Promise<ClusterImage>;
  /**
   * Applies a leader hint from a Produce or Fetch response (KIP-951). The image changes immediately.
   * Listeners are notified in a microtask.
   */
  updateLeader(
    topic: string,
    partition: number,
    leader: number,
    leaderEpoch: number,
    endpoint?: BrokerInfo,
  ): void;
  /**
   * Invalidates a cached coordinator after NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE. The next request
   * looks it up again.
   */
  invalidateCoordinator(type: CoordinatorType, key: string): void;
  /**
   * Calls `listener` with every new image. Returns a function that unsubscribes.
   *
   * @param usedTopics returns the topics that the listener reads from the image. The cache does not evict
   *   them. It does not load them either, so call `topics()` once for each.
   */
  onImage(listener: (image: ClusterImage) => void, usedTopics?: () => Iterable<string>): () => void;
}

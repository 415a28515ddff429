// Resolves a request's target to a broker, and handles the request if that broker is unreachable. The
// behavior depends on the target:
//
// - Broker id: if the broker is unreachable, metadata is refreshed and the request fails with
//   CONNECTION_FAILED, so the caller can choose another broker. If no broker responds to the refresh, the
//   request waits until its timeout.
// - `any`: BrokerPool chooses the broker.
// - `controller`: the controller's id is read from the metadata image, and read again after each failure.
// - Coordinator: the coordinator's id is read from the cache, and looked up again after a failure.
//
// Invariants:
// - A request is rerouted only if it has not been written to a socket.
// - At most one coordinator lookup per key is in flight.
// - Waiting requests are passed to `onFound` when the lookup succeeds, and rejected when it fails
//   permanently.
// - A lookup stops retrying once no request is waiting for it.

import { backoff, sleep } from '@moldau/primitives';
import { isRetriable } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  type FindCoordinatorRequest,
  findCoordinatorResponse,
  type FindCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import type { PendingRequest } from '../connection/pending-request.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import type { BrokerPool, ConnectionKey } from './broker-pool.ts';
import type { BrokerInfo, Cluster, CoordinatorType, Target } from './cluster.ts';

const KEY_TYPES: Readonly<Record<CoordinatorType, number>> = { group: 0, transaction: 1, share: 2 };
/** The first FindCoordinator version that supports each key type. */
const FIRST_VERSIONS: Readonly<Record<CoordinatorType, number>> = { group: 0, transaction: 1, share: 6 };
/** The first FindCoordinator version that accepts multiple keys. */
const FIRST_BATCHED_VERSION = 4;

const findCoordinatorApi = { request: findCoordinatorRequest, response: findCoordinatorResponse };

interface Route {
  readonly target: Target;
  readonly connectionKey: ConnectionKey;
}

export interface RequestRouterOptions {
  readonly cluster: Pick<Cluster, 'image' | 'clock' | 'retryBackoff' | 'refreshMetadata' | 'closed'>;
  readonly brokers: BrokerPool;
  readonly coordinators: CoordinatorCache;
}

export class RequestRouter {
  readonly #options: RequestRouterOptions;
  readonly #routes = new WeakMap<PendingRequest, Route>();

  constructor(options: RequestRouterOptions) {
    this.#options = options;
  }

  send(request: PendingRequest, target: Target, connectionKey: ConnectionKey): void {
    // Fast path: the broker is known and connected.
    if (typeof target === 'number' && this.#options.brokers.submitIfConnected(target, connectionKey, request))
      return;
    this.#routes.set(request, { target, connectionKey });
    this.routeRequest(request);
  }

  /** Routes or reroutes the request using the current metadata. */
  routeRequest(request: PendingRequest): void {
    const route = this.#routes.get(request);
    if (request.settled || route === undefined) return;
    const { target, connectionKey } = route;
    const { brokers, coordinators, cluster } = this.#options;
    // Record the pool's connection error now. If the request times out before the next connection attempt,
    // its timeout error can then report that cause.
    request.failure ??= brokers.unreachable;
    if (target === 'any') {
      brokers.submitAny(request);
    } else if (target === 'controller') {
      if (!brokers.submit(cluster.image.controller, connectionKey, request))
        this.#findController(request, connectionKey);
    } else if (typeof target === 'number') {
      if (!brokers.submit(target, connectionKey, request)) this.#findBroker(request, target, connectionKey);
    } else {
      const { coordinator: type, key } = target;
      const found = coordinators.find(type, key);
      if (found !== undefined && brokers.submit(found, connectionKey, request)) return;
      coordinators.invalidate(type, key);
      coordinators.wait(type, key, request);
    }
  }

  /** Handles the requests that were queued for a broker that could not be reached. */
  onUnreachable(error: KafkaError, waiting: readonly PendingRequest[]): void {
    this.#recordFailure(error, waiting);
    // Fail immediately on a non-retriable error.
    if (!error.retriable) for (const request of waiting) request.reject(error);
    else if (waiting.length > 0) this.#afterRefresh(waiting, () => this.#rejectOrReroute(error, waiting));
  }

  /**
   * Handles the requests that were queued for a broker that the metadata no longer lists at its address.
   * The metadata is already current, so another refresh would only add a backoff.
   */
  onRetired(error: KafkaError, waiting: readonly PendingRequest[]): void {
    this.#recordFailure(error, waiting);
    // Wait until the pool and the other listeners have applied the new metadata.
    queueMicrotask(() => this.#rejectOrReroute(error, waiting));
  }

  #recordFailure(error: KafkaError, waiting: readonly PendingRequest[]): void {
    for (const request of waiting) {
      request.failure = error;
      const target = this.#routes.get(request)?.target;
      if (typeof target === 'object') this.#options.coordinators.invalidate(target.coordinator, target.key);
    }
  }

  /** Rejects the requests for a specific broker, whose callers choose the next one. Reroutes the others. */
  #rejectOrReroute(error: KafkaError, waiting: readonly PendingRequest[]): void {
    for (const request of waiting) {
      if (typeof this.#routes.get(request)?.target === 'number') request.reject(error);
      else this.routeRequest(request);
    }
  }

  #findBroker(request: PendingRequest, id: number, connectionKey: ConnectionKey): void {
    this.#afterRefresh([request], () => {
      if (request.settled || this.#options.brokers.submit(id, connectionKey, request)) return;
      request.reject(
        clientError('CONNECTION_FAILED', `the cluster has no broker ${id} at the moment`, {
          retriable: true,
          broker: String(id),
        }),
      );
    });
  }

  #findController(request: PendingRequest, connectionKey: ConnectionKey): void {
    const { cluster, brokers } = this.#options;
    this.#afterRefresh([request], () => {
      if (request.settled || brokers.submit(cluster.image.controller, connectionKey, request)) return;
      // No controller is elected at the moment.
      void sleep(cluster.clock, cluster.retryBackoff.initial, cluster.closed).then(() =>
        this.routeRequest(request),
      );
    });
  }

  #afterRefresh(waiting: readonly PendingRequest[], onRefreshed: () => void): void {
    this.#options.cluster.refreshMetadata().then(onRefreshed, (error: unknown) => {
      for (const request of waiting) request.reject(error);
    });
  }
}

interface Lookup {
  readonly type: CoordinatorType;
  readonly key: string;
  waiting: PendingRequest[];
  failures: number;
}

export interface CoordinatorCacheOptions {
  readonly cluster: Pick<Cluster, 'request' | 'clock' | 'random' | 'retryBackoff' | 'closed'>;
  /** Called when a coordinator has been found. `waiting` holds the requests that were queued for it. */
  onFound(coordinator: BrokerInfo, waiting: readonly PendingRequest[]): void;
}

/**
 * Finds and caches the coordinators of groups, transactional ids and share partitions. Keys of the same type
 * that are requested in the same tick share one FindCoordinator request, if the broker supports version 4 or
 * later.
 */
export class CoordinatorCache {
  readonly #options: CoordinatorCacheOptions;
  readonly #found = new Map<string, number>();
  readonly #lookups = new Map<string, Lookup>();
  #batch: Lookup[] = [];

  constructor(options: CoordinatorCacheOptions) {
    this.#options = options;
  }

  /** Returns the cached coordinator id, or undefined if there is none. */
  find(type: CoordinatorType, key: string): number | undefined {
    return this.#found.get(cacheKey(type, key));
  }

  invalidate(type: CoordinatorType, key: string): void {
    this.#found.delete(cacheKey(type, key));
  }

  /** Queues a request until the coordinator is found. */
  wait(type: CoordinatorType, key: string, request: PendingRequest): void {
    const id = cacheKey(type, key);
    const lookup = this.#lookups.get(id);
    if (lookup !== undefined) {
      lookup.waiting.push(request);
      return;
    }
    const newLookup: Lookup = { type, key, waiting: [request], failures: 0 };
    this.#lookups.set(id, newLookup);
    this.#enqueue(newLookup);
  }

  #enqueue(lookup: Lookup): void {
    this.#batch.push(lookup);
    if (this.#batch.length > 1) return;
    queueMicrotask(() => {
      const collected = this.#batch;
      this.#batch = [];
      for (const type of Object.keys(KEY_TYPES) as CoordinatorType[]) {
        const ofType = collected.filter((entry) => entry.type === type);
        if (ofType.length > 0) void this.#sendFindCoordinator(type, ofType);
      }
    });
  }

  async #sendFindCoordinator(type: CoordinatorType, lookups: readonly Lookup[]): Promise<void> {
    const minVersion =
      lookups.length > 1 ? Math.max(FIRST_BATCHED_VERSION, FIRST_VERSIONS[type]) : FIRST_VERSIONS[type];
    try {
      const { message, version } = await this.#options.cluster.request(
        'any',
        findCoordinatorApi,
        (negotiated: number) => buildFindCoordinatorRequest(type, lookups, negotiated),
        { minVersion },
      );
      for (const lookup of lookups) this.#handleResponse(lookup, message, version);
    } catch (error) {
      // Before FindCoordinator version 4, each key needs its own request.
      if (lookups.length > 1 && error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') {
        for (const lookup of lookups) void this.#sendFindCoordinator(type, [lookup]);
      } else {
        for (const lookup of lookups) this.#handleFailure(lookup, error);
      }
    }
  }

  #handleResponse(lookup: Lookup, response: FindCoordinatorResponse, version: number): void {
    const { type, key } = lookup;
    const found =
      version >= FIRST_BATCHED_VERSION ? response.coordinators.find((entry) => entry.key === key) : response;
    if (found === undefined || found.errorCode !== 0) {
      this.#handleFailure(
        lookup,
        brokerError(found?.errorCode ?? -1, {
          message: found?.errorMessage ?? null,
          ...(type === 'group' ? { group: key } : {}),
        }),
      );
      return;
    }
    const id = cacheKey(type, key);
    this.#lookups.delete(id);
    this.#found.set(id, found.nodeId);
    const { nodeId, host, port } = found;
    this.#options.onFound({ id: nodeId, host, port, rack: null }, lookup.waiting);
  }

  #handleFailure(lookup: Lookup, error: unknown): void {
    const { clock, random, retryBackoff, closed } = this.#options.cluster;
    const retriable =
      error instanceof KafkaError &&
      (error.retriable || (error.errorCode !== undefined && isRetriable(error.errorCode)));
    lookup.waiting = lookup.waiting.filter((request) => !request.settled);
    if (!retriable || lookup.waiting.length === 0) {
      this.#lookups.delete(cacheKey(lookup.type, lookup.key));
      for (const request of lookup.waiting) request.reject(error);
      return;
    }
    for (const request of lookup.waiting) request.failure = error;
    lookup.failures++;
    void sleep(clock, backoff(retryBackoff, lookup.failures, random), closed).then(() =>
      this.#enqueue(lookup),
    );
  }
}

const cacheKey = (type: CoordinatorType, key: string): string => `${type}:${key}`;

function buildFindCoordinatorRequest(
  type: CoordinatorType,
  lookups: readonly Lookup[],
  version: number,
): FindCoordinatorRequest {
  const keyType = KEY_TYPES[type];
  return version >= FIRST_BATCHED_VERSION
    ? newFindCoordinatorRequest({ keyType, coordinatorKeys: lookups.map(({ key }) => key) })
    : newFindCoordinatorRequest({ keyType, key: lookups[0]!.key });
}

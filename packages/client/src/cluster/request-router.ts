// Resolves a request's target to a broker, and reroutes the request if that broker is unreachable.
//
// - Broker id: if the broker is unreachable, metadata is refreshed and the request fails with
//   CONNECTION_FAILED, so the caller can choose another broker. While no broker responds, the request waits
//   until its timeout.
// - `any`: BrokerPool chooses the broker.
// - `controller`: read from the metadata image, again after each failure.
// - Coordinator: read from the cache, and looked up again after a failure.
//
// Invariants: only unwritten requests are rerouted.

import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { PendingRequest } from '../connection/pending-request.ts';
import type { BrokerPool, KnownBroker, ConnectionKey } from './brokers.ts';
import type { Cluster, Target } from './cluster.ts';
import type { CoordinatorCache } from './coordinators.ts';

interface Route {
  readonly target: Target;
  readonly connectionKey: ConnectionKey;
}

export interface RequestRouterOptions {
  readonly cluster: Pick<Cluster, 'image' | 'clock' | 'retryBackoff' | 'refreshMetadata'>;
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
    if (typeof target === 'number' && this.#options.brokers.submitConnected(target, connectionKey, request)) return;
    this.#routes.set(request, { target, connectionKey });
    this.resume(request);
  }

  /** Routes the request using the current metadata. */
  resume(request: PendingRequest): void {
    const route = this.#routes.get(request);
    if (request.settled || route === undefined) return;
    const { target, connectionKey } = route;
    const { brokers, coordinators, cluster } = this.#options;
    // Record the cause now, because the request may time out before the next connection attempt.
    request.failure ??= brokers.unreachable;
    if (target === 'any') {
      brokers.submitAny(request);
    } else if (target === 'controller') {
      if (!brokers.submit(cluster.image.controller, connectionKey, request)) this.#findController(request, connectionKey);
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
  onUnreachable({ info }: KnownBroker, error: KafkaError, waiting: readonly PendingRequest[]): void {
    for (const request of waiting) {
      request.failure = error;
      const target = this.#routes.get(request)?.target;
      if (typeof target === 'object') this.#options.coordinators.invalidate(target.coordinator, target.key);
      // Fail immediately on a non-retriable error.
      if (!error.retriable) request.reject(error);
    }
    if (!error.retriable || waiting.length === 0) return;
    this.#afterRefresh(waiting, `broker ${info.id} cannot be reached`, () => {
      for (const request of waiting) {
        const target = this.#routes.get(request)?.target;
        if (typeof target === 'number') request.reject(error);
        else this.resume(request);
      }
    });
  }

  #findBroker(request: PendingRequest, id: number, connectionKey: ConnectionKey): void {
    this.#afterRefresh([request], `broker ${id} is not known`, () => {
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
    this.#afterRefresh([request], 'the controller is not known', () => {
      if (request.settled || brokers.submit(cluster.image.controller, connectionKey, request)) return;
      // No controller is elected at the moment.
      cluster.clock.setTimer(cluster.retryBackoff.initial, () => this.resume(request));
    });
  }

  #afterRefresh(waiting: readonly PendingRequest[], reason: string, onRefreshed: () => void): void {
    this.#options.cluster.refreshMetadata(reason).then(onRefreshed, (error: unknown) => {
      for (const request of waiting) request.reject(error);
    });
  }
}

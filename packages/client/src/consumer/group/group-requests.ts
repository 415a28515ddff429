// Sends requests to a group's coordinator, for all group protocols.

import type { ApiCodecs, Cluster, RequestOptions } from '../../cluster/cluster.ts';
import { acquireConnectionKey } from '../../cluster/numbered-lanes.ts';
import { backoff } from '../../connection/backoff.ts';
import { cancellableSleep } from '../../cluster/pause.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { GroupOptions } from '../membership.ts';
import { isCoordinatorMoved } from './group-errors.ts';

/** Grace period added to the time for which the coordinator may delay a response. */
const WAIT_MARGIN_MS = 5_000;

/** Total time for leaving the group. It is short because the session expires anyway. */
const LEAVE_TIMEOUT_MS = 5_000;

/** Timeout of one attempt to leave. */
const LEAVE_ATTEMPT_TIMEOUT_MS = 2_000;

/** Upper limit of the heartbeat timeout. */
const MAX_HEARTBEAT_TIMEOUT_MS = 10_000;

/**
 * Request options for a heartbeat. A lost heartbeat must leave time for retries, and those must use a new
 * connection because the old one may be dead.
 */
export const heartbeatRequestOptions = ({ sessionTimeout }: GroupOptions): RequestOptions => ({
  timeout: Math.min(sessionTimeout / 3, MAX_HEARTBEAT_TIMEOUT_MS),
  disconnectOnTimeout: true,
});

export class GroupRequests {
  readonly #cluster: Cluster;
  readonly #groupId: string;

  constructor(cluster: Cluster, groupId: string) {
    this.#cluster = cluster;
    this.#groupId = groupId;
  }

  /** Sends a request and later calls either `onResponse` or `onError`. */
  send<Request, Response>(
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
    options: RequestOptions & { readonly maxWaitMs?: number },
    onResponse: (message: Response, version: number) => void,
    onError: (error: KafkaError) => void,
  ): Promise<void> {
    const { maxWaitMs, ...rest } = options;
    return this.#cluster
      .request({ coordinator: 'group', key: this.#groupId }, api, message, {
        connectionKey: 'group',
        ...rest,
        ...(maxWaitMs === undefined ? {} : { brokerWaitMs: maxWaitMs + WAIT_MARGIN_MS }),
      })
      .then(
        ({ message: response, version }) => onResponse(response, version),
        (error: unknown) => onError(asKafkaError(error)),
      );
  }

  /**
   * Sends the request that leaves the group. It retries on a new connection, because the group would
   * otherwise wait for the session timeout. Never throws.
   */
  async sendLeave<Request, Response extends { readonly errorCode: number }>(
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
  ): Promise<void> {
    const { clock, random, retryBackoff, requestTimeout } = this.#cluster;
    const deadline = clock.monotonic() + Math.min(LEAVE_TIMEOUT_MS, requestTimeout);
    const lease = acquireConnectionKey(this.#cluster, 'group');
    for (let attempts = 0; clock.monotonic() < deadline; attempts++) {
      if (attempts > 0) await cancellableSleep({ clock }, backoff(retryBackoff, attempts, random), undefined, 'leaving');
      const timeout = Math.max(1, Math.min(LEAVE_ATTEMPT_TIMEOUT_MS, deadline - clock.monotonic()));
      const options = attempts === 0 ? { timeout } : { timeout, connectionKey: lease.name, disconnectOnTimeout: true };
      if (await this.#tryLeave(api, message, options)) break;
    }
    lease.release();
  }

  /** Makes one attempt to leave. Returns false if it should be retried. */
  #tryLeave<Request, Response extends { readonly errorCode: number }>(
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
    options: RequestOptions,
  ): Promise<boolean> {
    return new Promise((resolve) => {
      void this.send(
        api,
        message,
        options,
        ({ errorCode }) => {
          const moved = isCoordinatorMoved(errorCode);
          if (moved) this.#cluster.invalidateCoordinator('group', this.#groupId);
          resolve(!moved);
        },
        ({ retriable }) => resolve(!retriable),
      );
    });
  }
}

/** Wraps an unexpected exception as a non-retriable error. */
export const asKafkaError = (error: unknown): KafkaError =>
  error instanceof KafkaError
    ? error
    : clientError('INVALID_STATE', 'unexpected error in the group member', { cause: error });

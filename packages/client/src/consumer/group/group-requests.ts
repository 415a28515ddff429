// Sends requests to a group's coordinator, for all group protocols.

import type { ApiCodecs, Cluster, RequestOptions } from '../../cluster/cluster.ts';
import { takeLane } from '../../cluster/numbered-lanes.ts';
import { backoff } from '../../connection/backoff.ts';
import { pause } from '../../cluster/pause.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { GroupOptions } from '../membership.ts';
import { coordinatorMoved } from './group-errors.ts';

/** Grace period added to the time for which the coordinator may delay a response. */
const WAIT_MARGIN = 5_000;

/** Total time for leaving the group. It is short because the session expires anyway. */
const LAST_TIMEOUT = 5_000;

/** Timeout of one attempt to leave. */
const LAST_TRY = 2_000;

/** Upper limit of the heartbeat timeout. */
const LONGEST_HEARTBEAT = 10_000;

/**
 * Request options for a heartbeat. A lost heartbeat must leave time for retries, and those must use a new
 * connection because the old one may be dead.
 */
export const heartbeatPatience = ({ sessionTimeout }: GroupOptions): RequestOptions => ({
  timeout: Math.min(sessionTimeout / 3, LONGEST_HEARTBEAT),
  endsConnection: true,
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
    options: RequestOptions & { readonly mayWait?: number },
    answered: (message: Response, version: number) => void,
    failed: (error: KafkaError) => void,
  ): Promise<void> {
    const { mayWait, ...rest } = options;
    return this.#cluster
      .request({ coordinator: 'group', key: this.#groupId }, api, message, {
        lane: 'group',
        ...rest,
        ...(mayWait === undefined ? {} : { brokerWaits: mayWait + WAIT_MARGIN }),
      })
      .then(
        ({ message: answer, version }) => answered(answer, version),
        (error: unknown) => failed(asKafkaError(error)),
      );
  }

  /**
   * Sends the request that leaves the group. It retries on a new connection, because the group would
   * otherwise wait for the session timeout. Never throws.
   */
  async sendLast<Request, Response extends { readonly errorCode: number }>(
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
  ): Promise<void> {
    const { clock, random, retryBackoff, requestTimeout } = this.#cluster;
    const end = clock.monotonic() + Math.min(LAST_TIMEOUT, requestTimeout);
    const own = takeLane(this.#cluster, 'group');
    for (let tries = 0; clock.monotonic() < end; tries++) {
      if (tries > 0) await pause({ clock }, backoff(retryBackoff, tries, random), undefined, 'leaving');
      const timeout = Math.max(1, Math.min(LAST_TRY, end - clock.monotonic()));
      const options = tries === 0 ? { timeout } : { timeout, lane: own.name, endsConnection: true };
      if (await this.#toldLast(api, message, options)) break;
    }
    own.release();
  }

  /** Makes one attempt to leave. Returns false if it should be retried. */
  #toldLast<Request, Response extends { readonly errorCode: number }>(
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
          const moved = coordinatorMoved(errorCode);
          if (moved) this.#cluster.coordinatorMoved('group', this.#groupId);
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

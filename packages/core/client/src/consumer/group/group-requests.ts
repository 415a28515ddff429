// Sends requests to a group's coordinator, for all group protocols. Classifies the coordinator's error codes
// and attaches hints to them.

import { backoff } from '@moldau/primitives';
import { ErrorCode, isRetriable } from '@moldau/protocol';
import type { ApiCodecs, Cluster, RequestOptions } from '../../cluster/cluster.ts';
import { acquireConnectionKey } from '../../cluster/connection-keys.ts';
import { cancellableSleep } from '../../cluster/wait.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { GroupOptions } from '../membership.ts';

/** Whether the coordinator must be looked up again. */
export const isCoordinatorMoved = (code: number): boolean =>
  code === ErrorCode.NOT_COORDINATOR || code === ErrorCode.COORDINATOR_NOT_AVAILABLE;

/** Whether the request can be retried. */
export const isRetriableGroupError = (code: number): boolean =>
  isRetriable(code) || isCoordinatorMoved(code) || code === ErrorCode.REBALANCE_IN_PROGRESS;

const HINTS: ReadonlyMap<number, string> = new Map([
  [
    ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
    'The group has no assignor in common with this member, or it is not a consumer group. ' +
      'Configure a common assignor on all members.',
  ],
  [
    ErrorCode.INVALID_SESSION_TIMEOUT,
    "Choose a sessionTimeout between the brokers' group.min.session.timeout.ms and " +
      'group.max.session.timeout.ms.',
  ],
  [ErrorCode.INVALID_GROUP_ID, 'The group id must be a non-empty string.'],
  [ErrorCode.GROUP_AUTHORIZATION_FAILED, 'The principal needs READ on the group.'],
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'The principal needs READ on the topics.'],
  [ErrorCode.GROUP_MAX_SIZE_REACHED, "The group has reached the brokers' group.max.size."],
  [
    ErrorCode.FENCED_INSTANCE_ID,
    'Another member joined with the same group instance id. Give each instance a unique id.',
  ],
  [
    ErrorCode.UNSUPPORTED_ASSIGNOR,
    'The brokers do not offer this remote assignor (group.consumer.assignors).',
  ],
  [
    ErrorCode.GROUP_ID_NOT_FOUND,
    "The group uses the classic protocol and the brokers do not convert it. Use protocol 'classic' or 'auto'.",
  ],
]);

/** Creates the error for a coordinator's error code. */
export const groupError = (
  code: number,
  group: string,
  details: { readonly message?: string | null; readonly fatal?: boolean; readonly retriable?: boolean } = {},
): KafkaError => brokerError(code, { group, hint: HINTS.get(code), ...details });

/**
 * Grace period added to `maxWaitMs`, the longest time that the coordinator is allowed to delay a response.
 */
const WAIT_MARGIN_MS = 5_000;

/**
 * Total time allowed for leaving the group. The limit is short, because the coordinator removes the member
 * anyway when its session expires.
 */
const LEAVE_TIMEOUT_MS = 5_000;

/** Timeout of one attempt to leave. */
const LEAVE_ATTEMPT_TIMEOUT_MS = 2_000;

/** Upper limit of the heartbeat timeout. */
const MAX_HEARTBEAT_TIMEOUT_MS = 10_000;

/**
 * Returns the request options for a heartbeat. The timeout is short enough to allow retries before the
 * session expires. After a timeout, the retry uses a new connection, because the old one may be dead.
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
   * Sends the request that leaves the group. Retriable failures are retried on a new connection, because the
   * group would otherwise wait for the session timeout. Never throws.
   */
  async sendLeave<Request, Response extends { readonly errorCode: number }>(
    api: ApiCodecs<Request, Response>,
    message: Request | ((version: number) => Request),
  ): Promise<void> {
    const { clock, random, retryBackoff, requestTimeout } = this.#cluster;
    const deadline = clock.monotonic() + Math.min(LEAVE_TIMEOUT_MS, requestTimeout);
    const lease = acquireConnectionKey(this.#cluster, 'group');
    for (let attempts = 0; clock.monotonic() < deadline; attempts++) {
      if (attempts > 0)
        await cancellableSleep({ clock }, backoff(retryBackoff, attempts, random), undefined, 'leaving');
      const timeout = Math.max(1, Math.min(LEAVE_ATTEMPT_TIMEOUT_MS, deadline - clock.monotonic()));
      const options =
        attempts === 0 ? { timeout } : { timeout, connectionKey: lease.key, disconnectOnTimeout: true };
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

/** Returns a KafkaError unchanged, and wraps any other exception in a non-retriable KafkaError. */
export const asKafkaError = (error: unknown): KafkaError =>
  error instanceof KafkaError
    ? error
    : clientError('INVALID_STATE', 'unexpected error in the group member', { cause: error });

// Maintains share group membership (KIP-932) with heartbeats that are independent of the application.
//
//   joining (epoch 0) ──response──> member (epoch n) ──leave──> epoch -1
//      ^                               │ fenced or unknown: drop the assignment and rejoin
//      └───────────────────────────────┘
//
// Invariants: heartbeats continue until `leave()`. A permanent error is reported once, through `failed`.

import { backoff } from '@moldau/primitives';
import { ErrorCode, isRetriable, uuidToString } from '@moldau/protocol';
import {
  newShareGroupHeartbeatRequest,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
  type ShareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import type { Timer } from '@moldau/runtime';
import type { Cluster } from '../cluster/cluster.ts';
import { GroupRequests } from '../consumer/group/group-requests.ts';
import { HeartbeatSchedule } from '../consumer/group/heartbeat-schedule.ts';
import { KafkaError, brokerError, clientError } from '../errors/kafka-error.ts';
import { alignedDelay } from './aligned-delay.ts';
import type { SharePartition } from './share-session.ts';

export interface ShareMembershipEvents {
  /** Called with the complete new assignment. */
  assigned(partitions: readonly SharePartition[]): void;
  failed(error: KafkaError): void;
}

/** What the brokers offer a worker. On Apache Kafka, all are false. */
export type WorkerSupport = Pick<
  ShareGroupHeartbeatResponse,
  'supportsWorkers' | 'hasScheduler' | 'allowsRetryTopic'
>;

const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;
const DEFAULT_INTERVAL = 5_000;
const STALL_THRESHOLD = 3;
const api = { request: shareGroupHeartbeatRequest, response: shareGroupHeartbeatResponse };
const REQUIREMENTS_HINT = 'Share groups require Kafka 4.1 or later with the feature share.version=1.';

export class ShareMembership {
  /** The client-generated member id. The broker requires Kafka's base64 UUID format. */
  readonly memberId: string;
  readonly #cluster: Cluster;
  readonly #group: string;
  readonly #rack: string | null;
  readonly #topics: readonly string[];
  readonly #events: ShareMembershipEvents;
  #epoch = JOIN_EPOCH;
  readonly #schedule = new HeartbeatSchedule(DEFAULT_INTERVAL);
  #failures = 0;
  /** The error of the last failed heartbeat. */
  #failure: KafkaError | undefined;
  #timer: Timer | undefined;
  #stopped = false;
  #worker: { readonly retryTopic: string; resolve(support: WorkerSupport): void } | undefined;
  /** How many of the topics the coordinator knows. Topics are only added. */
  #subscribedCount = 0;

  constructor(
    cluster: Cluster,
    group: string,
    topics: readonly string[],
    rack: string | null,
    events: ShareMembershipEvents,
  ) {
    this.#cluster = cluster;
    this.#group = group;
    this.#topics = topics;
    this.#rack = rack;
    this.#events = events;
    this.memberId = uuidToString(cluster.random.bytes(16));
  }

  /**
   * The last heartbeat error if at least STALL_THRESHOLD consecutive heartbeats have failed, otherwise
   * undefined.
   */
  get stallError(): KafkaError | undefined {
    return this.#failures >= STALL_THRESHOLD ? this.#failure : undefined;
  }

  start(): void {
    void this.#heartbeat();
  }

  /** Resolves when the member has joined. Must be called before `start()`. */
  findWorkerSupport(retryTopic: string): Promise<WorkerSupport> {
    return new Promise((resolve) => (this.#worker = { retryTopic, resolve }));
  }

  /** Called after a topic was added. Sends the next heartbeat now, unless one is in flight. */
  resubscribe(): void {
    if (this.#timer === undefined || this.#stopped) return;
    this.#timer.cancel();
    void this.#heartbeat();
  }

  /** Leaves the group and stops. Never throws. */
  async leave(): Promise<void> {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#timer?.cancel();
    // The coordinator may also know a member that has not received the response to its join.
    const request = { groupId: this.#group, memberId: this.memberId, memberEpoch: LEAVE_EPOCH };
    await new GroupRequests(this.#cluster, this.#group).sendLeave(
      api,
      newShareGroupHeartbeatRequest(request),
    );
  }

  async #heartbeat(): Promise<void> {
    this.#timer = undefined;
    let delayMs: number;
    try {
      delayMs = this.#handleResponse(await this.#send());
    } catch (error) {
      if (this.#stopped) return;
      if (!(error instanceof KafkaError) || !error.retriable) {
        this.#fail(toFatalError(error));
        return;
      }
      delayMs = this.#recordFailure(error);
    }
    if (!this.#stopped) this.#timer = this.#cluster.clock.setTimer(delayMs, () => void this.#heartbeat());
  }

  async #send(): Promise<ShareGroupHeartbeatResponse> {
    const joining = this.#epoch === JOIN_EPOCH;
    const topics = [...this.#topics];
    const response = await this.#cluster.request(
      { coordinator: 'group', key: this.#group },
      api,
      newShareGroupHeartbeatRequest({
        groupId: this.#group,
        memberId: this.memberId,
        memberEpoch: this.#epoch,
        rackId: joining ? this.#rack : null,
        subscribedTopicNames: joining || topics.length > this.#subscribedCount ? topics : null,
        workerRetryTopic: joining ? (this.#worker?.retryTopic ?? '') : '',
      }),
      { timeout: this.#cluster.requestTimeout, connectionKey: 'group' },
    );
    if (response.message.errorCode === ErrorCode.NONE) this.#subscribedCount = topics.length;
    return response.message;
  }

  /** Handles a heartbeat response. Returns the delay until the next heartbeat, in ms. */
  #handleResponse(response: ShareGroupHeartbeatResponse): number {
    const { errorCode } = response;
    if (this.#stopped) return 0;
    if (errorCode === 0) {
      this.#failures = 0;
      this.#worker?.resolve(response);
      if (response.memberEpoch !== this.#epoch || response.assignment !== null) this.#schedule.reset();
      this.#epoch = response.memberEpoch;
      if (response.assignment !== null) {
        this.#events.assigned(
          response.assignment.topicPartitions.flatMap(({ topicId, partitions }) =>
            partitions.map((partition) => ({ topicId: new Uint8Array(topicId), partition })),
          ),
        );
      }
      const delayMs = this.#schedule.next(response.heartbeatIntervalMs);
      const isSettled = delayMs === response.heartbeatIntervalMs;
      return isSettled ? alignedDelay(this.#cluster.clock.monotonic(), delayMs) : delayMs;
    }
    const createError = (fatal: boolean): KafkaError =>
      brokerError(errorCode, { message: response.errorMessage, group: this.#group, fatal });
    if (errorCode === ErrorCode.UNKNOWN_MEMBER_ID || errorCode === ErrorCode.FENCED_MEMBER_EPOCH) {
      this.#epoch = JOIN_EPOCH;
      this.#events.assigned([]);
      return this.#recordFailure(createError(false));
    }
    if (errorCode === ErrorCode.NOT_COORDINATOR || errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE) {
      this.#cluster.invalidateCoordinator('group', this.#group);
      return this.#recordFailure(createError(false));
    }
    if (isRetriable(errorCode) && errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      return this.#recordFailure(createError(false));
    this.#fail(
      errorCode === ErrorCode.UNSUPPORTED_VERSION
        ? this.#disabledError(createError(true))
        : createError(true),
    );
    return 0;
  }

  /**
   * Creates the error for brokers that implement ShareGroupHeartbeat (since Kafka 4.1) but have not enabled
   * share groups as a cluster feature.
   */
  #disabledError(cause: KafkaError): KafkaError {
    return clientError('UNSUPPORTED_BY_BROKER', 'share groups are disabled on the brokers', {
      group: this.#group,
      cause,
      hint: REQUIREMENTS_HINT,
      fatal: true,
    });
  }

  /** Records a failed heartbeat. Returns the backoff in ms. */
  #recordFailure(error: KafkaError): number {
    this.#failure = error;
    this.#failures++;
    return backoff(this.#cluster.retryBackoff, this.#failures, this.#cluster.random);
  }

  #fail(error: KafkaError): void {
    this.#stopped = true;
    this.#events.failed(error);
  }
}

function toFatalError(error: unknown): KafkaError {
  if (!(error instanceof KafkaError))
    return clientError('PROTOCOL_ERROR', String(error), { cause: error, fatal: true });
  if (error.code !== 'UNSUPPORTED_BY_BROKER') return error;
  return clientError('UNSUPPORTED_BY_BROKER', 'the broker does not support share groups', {
    cause: error,
    broker: error.broker,
    hint: REQUIREMENTS_HINT,
    fatal: true,
  });
}

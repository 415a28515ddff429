// Sends ShareFetch and ShareAcknowledge requests to one broker. Acknowledgements are piggybacked on fetches
// where possible.
//
//   acknowledged records ──> pending ──┬── a fetch is due ───────────> ShareFetch
//                                      └── no fetch, or a renewal ──> ShareAcknowledge
//
// Invariants:
// - At most one request is in flight, as share sessions require.
// - Every acknowledgement gets exactly one result.
// - A failed request resets the session.

import { ErrorCode } from '@moldau/protocol';
import {
  newShareAcknowledgeRequest,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  type ShareAcknowledgeResponse,
} from '@moldau/protocol/generated/share-acknowledge.ts';
import {
  newShareFetchRequest,
  shareFetchRequest,
  shareFetchResponse,
  type FetchTopic,
  type PartitionData,
} from '@moldau/protocol/generated/share-fetch.ts';
import type { BrokerAnswer, Cluster, NumberedLane } from '../cluster/cluster.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import { Acknowledgements, type Acknowledgement } from './acknowledgements.ts';
import type { ShareSettings } from './share-options.ts';
import { sharePartitionKey, ShareSession, type SharePartition } from './share-session.ts';

/** One partition's data from a ShareFetch response. */
export interface FetchedShare extends SharePartition {
  readonly data: PartitionData;
  /** Duration of the acquisition lock, in ms. */
  readonly lock: number;
}

/** The result of one partition's acknowledgements. */
export interface AcknowledgedShare extends SharePartition {
  readonly offsets: readonly number[];
  /** Duration of renewed locks, in ms. */
  readonly lock: number;
  readonly error: KafkaError | undefined;
}

const RENEW_VERSION = 2;
const fetchApi = { request: shareFetchRequest, response: shareFetchResponse };
const acknowledgeApi = { request: shareAcknowledgeRequest, response: shareAcknowledgeResponse };

interface Pending {
  readonly partition: SharePartition;
  readonly acknowledgements: Acknowledgements;
}

/** A share session is bound to its connection, so all requests use the consumer's dedicated connection. */
export interface ShareBrokerSettings extends ShareSettings {
  readonly lane: NumberedLane;
}

export class ShareBroker {
  readonly id: number;
  readonly #cluster: Cluster;
  readonly #settings: ShareBrokerSettings;
  readonly #memberId: string;
  readonly #acknowledged: (results: readonly AcknowledgedShare[]) => void;
  readonly #session = new ShareSession();
  #pending = new Map<string, Pending>();
  #busy = false;
  #acknowledging = false;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    id: number,
    cluster: Cluster,
    settings: ShareBrokerSettings,
    memberId: string,
    acknowledged: (results: readonly AcknowledgedShare[]) => void,
  ) {
    this.id = id;
    this.#cluster = cluster;
    this.#settings = settings;
    this.#memberId = memberId;
    this.#acknowledged = acknowledged;
  }

  /** Whether a request is in flight. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Whether the in-flight request carries acknowledgements. */
  get acknowledging(): boolean {
    return this.#acknowledging;
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  get hasRenewals(): boolean {
    return this.#pending.values().some(({ acknowledgements }) => acknowledgements.hasRenewals);
  }

  add(partition: SharePartition, offset: number, acknowledgement: Acknowledgement): void {
    const key = sharePartitionKey(partition);
    let pending = this.#pending.get(key);
    if (pending === undefined)
      this.#pending.set(key, (pending = { partition, acknowledgements: new Acknowledgements() }));
    pending.acknowledgements.add(offset, acknowledgement);
  }

  /**
   * Fetches these partitions and sends all pending acknowledgements.
   *
   * @throws KafkaError if the request fails
   */
  async fetch(wanted: readonly SharePartition[], maxRecords: number): Promise<readonly FetchedShare[]> {
    this.#failWithoutSession();
    const request = this.#session.fetch(wanted);
    const { maxBytes, maxWait, group, strictLimit, lane } = this.#settings;
    const sent = this.#takePending();
    const topics = fetchTopics([...request.added, ...sent.map(({ partition }) => partition)], sent);
    const message = newShareFetchRequest({
      groupId: group,
      memberId: this.#memberId,
      shareSessionEpoch: request.epoch,
      maxWaitMs: maxWait,
      minBytes: 1,
      maxBytes,
      maxRecords,
      batchSize: maxRecords,
      shareAcquireMode: strictLimit ? 1 : 0,
      topics,
      forgottenTopicsData: byTopic(request.forgotten, ({ partition }) => partition),
    });
    const { message: answer } = await this.#ask(sent, () =>
      this.#cluster.request(this.id, fetchApi, message, { brokerWaits: maxWait, lane }),
    );
    const lock = answer.acquisitionLockTimeoutMs;
    const parts = answer.responses.flatMap(({ topicId, partitions }) =>
      partitions.map((data) => ({
        topicId: new Uint8Array(topicId),
        partition: data.partitionIndex,
        data,
        lock,
      })),
    );
    this.#tell(sent, lock, (partition) => {
      const part = parts.find((one) => sharePartitionKey(one) === sharePartitionKey(partition));
      return {
        // Acknowledgements that the response omits count as failed.
        errorCode: part === undefined ? ErrorCode.INVALID_RECORD_STATE : part.data.acknowledgeErrorCode,
        message: part?.data.acknowledgeErrorMessage ?? null,
      };
    });
    return parts;
  }

  /**
   * Sends the pending acknowledgements without a fetch. Partition errors go to the callback. Only a failed
   * request throws.
   */
  async acknowledge(close = false): Promise<void> {
    this.#failWithoutSession();
    if (this.#session.isNew) return;
    const sent = this.#takePending();
    if (sent.length === 0 && !close) return;
    const renews = sent.some(({ acknowledgements }) => acknowledgements.hasRenewals);
    const epoch = close ? this.#session.close() : this.#session.acknowledge();
    const message = newShareAcknowledgeRequest({
      groupId: this.#settings.group,
      memberId: this.#memberId,
      shareSessionEpoch: epoch,
      isRenewAck: renews,
      topics: fetchTopics(
        sent.map(({ partition }) => partition),
        sent,
      ),
    });
    const request = (): Promise<BrokerAnswer<ShareAcknowledgeResponse>> =>
      this.#cluster.request(this.id, acknowledgeApi, message, {
        lane: this.#settings.lane,
        ...(renews ? { minVersion: RENEW_VERSION } : {}),
      });
    let answer: ShareAcknowledgeResponse;
    try {
      answer = (await this.#ask(sent, request)).message;
    } catch (error) {
      // Brokers before Kafka 4.2 cannot renew locks. These acknowledgements fail, but the consumer continues.
      if (renews && error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return;
      throw error;
    }
    const codes = new Map(
      answer.responses.flatMap(({ topicId, partitions }) =>
        partitions.map(
          (one) => [sharePartitionKey({ topicId, partition: one.partitionIndex }), one] as const,
        ),
      ),
    );
    this.#tell(sent, answer.acquisitionLockTimeoutMs, (partition) => {
      const one = codes.get(sharePartitionKey(partition));
      return {
        errorCode: one === undefined ? ErrorCode.INVALID_RECORD_STATE : one.errorCode,
        message: one?.errorMessage ?? null,
      };
    });
    if (close) this.#session.failed();
  }

  /** Fails all pending acknowledgements without sending them. */
  abandon(error: KafkaError): void {
    this.#fail(this.#takePending(), error);
    this.#session.failed();
  }

  #takePending(): readonly Pending[] {
    const taken = [...this.#pending.values()];
    this.#pending = new Map();
    return taken;
  }

  /**
   * Fails pending acknowledgements if their session is gone, because the broker has released those records.
   */
  #failWithoutSession(): void {
    if (!this.#session.isNew || this.#pending.size === 0) return;
    this.#fail(
      this.#takePending(),
      brokerError(ErrorCode.SHARE_SESSION_NOT_FOUND, { broker: String(this.id) }),
    );
  }

  async #ask<
    Answer extends { readonly message: { readonly errorCode: number; readonly errorMessage: string | null } },
  >(sent: readonly Pending[], request: () => Promise<Answer>): Promise<Answer> {
    this.#busy = true;
    this.#acknowledging = sent.length > 0;
    try {
      const answer = await request();
      const { errorCode, errorMessage } = answer.message;
      if (errorCode !== 0) throw brokerError(errorCode, { message: errorMessage, broker: String(this.id) });
      this.#session.succeeded();
      return answer;
    } catch (error) {
      this.#session.failed();
      const failure =
        error instanceof KafkaError
          ? error
          : clientError('PROTOCOL_ERROR', String(error), { cause: error, broker: String(this.id) });
      this.#fail(sent, failure);
      throw failure;
    } finally {
      this.#busy = false;
      this.#acknowledging = false;
    }
  }

  #fail(sent: readonly Pending[], error: KafkaError): void {
    if (sent.length === 0) return;
    this.#acknowledged(
      sent.map(({ partition, acknowledgements }) => ({
        ...partition,
        offsets: acknowledgements.offsets,
        lock: 0,
        error,
      })),
    );
  }

  #tell(
    sent: readonly Pending[],
    lock: number,
    codeOf: (partition: SharePartition) => { readonly errorCode: number; readonly message: string | null },
  ): void {
    if (sent.length === 0) return;
    this.#acknowledged(
      sent.map(({ partition, acknowledgements }) => {
        const { errorCode, message } = codeOf(partition);
        const error =
          errorCode === 0 ? undefined : brokerError(errorCode, { message, broker: String(this.id) });
        return { ...partition, offsets: acknowledgements.offsets, lock, error };
      }),
    );
  }
}

function fetchTopics(partitions: readonly SharePartition[], sent: readonly Pending[]): FetchTopic[] {
  const batches = new Map(
    sent.map(({ partition, acknowledgements }) => [sharePartitionKey(partition), acknowledgements.batches()]),
  );
  const distinct = new Map(partitions.map((partition) => [sharePartitionKey(partition), partition]));
  return byTopic([...distinct.values()], (partition) => ({
    partitionIndex: partition.partition,
    acknowledgementBatches: batches.get(sharePartitionKey(partition)) ?? [],
  }));
}

function byTopic<T>(
  partitions: readonly SharePartition[],
  part: (partition: SharePartition) => T,
): { topicId: Uint8Array; partitions: T[] }[] {
  const topics = new Map<string, { topicId: Uint8Array; partitions: T[] }>();
  for (const partition of partitions) {
    const key = sharePartitionKey({ topicId: partition.topicId, partition: 0 });
    let topic = topics.get(key);
    if (topic === undefined) topics.set(key, (topic = { topicId: partition.topicId, partitions: [] }));
    topic.partitions.push(part(partition));
  }
  return [...topics.values()];
}

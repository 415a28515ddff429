// Sends ShareFetch and ShareAcknowledge requests to one broker. Acknowledgements are piggybacked on fetches
// where possible.
//
//   acknowledged records ──> pending ──┬── a fetch is due ───────────> ShareFetch
//                                      └── no fetch, or a renewal ──> ShareAcknowledge
//
// After several empty fetches, a Moldau broker holds the next one for `maxIdleWait`. Any other request on the
// connection ends that wait.
//
// Invariants:
// - At most one request is in flight, as share sessions require.
// - Every acknowledgement gets exactly one result.
// - A failed request resets the session.

import { ErrorCode } from '@moldau/protocol';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import {
  newShareAcknowledgeRequest,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  type ShareAcknowledgeResponse,
} from '@moldau/protocol/messages/share-acknowledge';
import {
  newShareFetchRequest,
  shareFetchRequest,
  shareFetchResponse,
  type FetchTopic,
  type PartitionData,
  type RecordClaim,
} from '@moldau/protocol/messages/share-fetch';
import type { BrokerResponse, Cluster, DedicatedConnectionKey } from '../cluster/cluster.ts';
import { brokerError, clientError, KafkaError } from '../errors/kafka-error.ts';
import type { Headers } from '../record.ts';
import { Acknowledgements, type AcknowledgeType } from './acknowledgements.ts';
import { alignedDelay } from './aligned-delay.ts';
import type { ShareConsumerConfig } from './share-options.ts';
import { indexByKey, sharePartitionKey, ShareSession, type SharePartition } from './share-session.ts';

/** An acquired record before deserialization. */
export interface RawAcquiredRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: Headers;
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
}

export interface HeldRecord {
  readonly topic: string;
  readonly partition: SharePartition;
  /** The session that holds the lock. A claim can move it to a new leader. */
  broker: ShareBrokerSession;
  readonly raw: RawAcquiredRecord;
  /** Monotonic time at which the acquisition lock expires, in ms. */
  lockedUntil: number;
  isRenewed?: boolean;
  /** `processing` lasts until the loop that received the record acknowledges it or asks for more. */
  state: 'buffered' | 'processing' | 'delivered' | 'dropped';
  /** Monotonic time at which the record was handed to the application, in ms. */
  deliveredAt: number;
  /** The record's final acknowledgement, once the application has given it. */
  acknowledgement?: AcknowledgeType | undefined;
  /** Called if the lock ends before the record is acknowledged. */
  onLost?: (() => void) | undefined;
}

/** One partition's data from a ShareFetch response. */
export interface ShareFetchResult extends SharePartition {
  readonly data: PartitionData;
  /** Duration of the acquisition lock, in ms. */
  readonly lockMs: number;
}

/** The result of one partition's acknowledgements. */
export interface ShareAcknowledgeOutcome extends SharePartition {
  readonly offsets: readonly number[];
  /** The records of the final acknowledgements and of the automatic renewals. */
  readonly records: readonly HeldRecord[];
  /** Duration of renewed locks, in ms. */
  readonly lockMs: number;
  readonly error: KafkaError | undefined;
  /** Whether this is a renewal that the application did not ask for. */
  readonly automatic: boolean;
}

export interface ShareFetchLimit {
  readonly maxRecords: number;
  /** Whether the broker must not round `maxRecords` up to whole batches (KIP-1206). */
  readonly strict: boolean;
  /** How many jobs a worker can start at once. A group with a rate limit acquires no more than that. */
  readonly freeSlots?: number | undefined;
  /** The records whose locks a worker wants back. `maxRecords` must then be 0. */
  readonly claimed?: readonly HeldRecord[];
}

/** Names the buffered records that a worker must not start. */
export type Recall = Pick<ShareAcknowledgeResponse, 'isPaused' | 'purgedPartitions'>;

const RENEW_VERSION = 2;
const EMPTY_FETCHES_UNTIL_IDLE = 4;
const metadataApi = { request: metadataRequest, response: metadataResponse };
const fetchApi = { request: shareFetchRequest, response: shareFetchResponse };
const acknowledgeApi = { request: shareAcknowledgeRequest, response: shareAcknowledgeResponse };

interface PendingAcknowledgements {
  readonly partition: SharePartition;
  readonly acknowledgements: Acknowledgements;
  readonly records: HeldRecord[];
  readonly automatic?: boolean;
}

/**
 * The consumer's config and its dedicated connection. A share session is bound to its connection, so all
 * requests must use that connection.
 */
export interface ShareBrokerConfig extends ShareConsumerConfig {
  readonly connectionKey: DedicatedConnectionKey;
  readonly isWorker: boolean;
}

export class ShareBrokerSession {
  /**
   * True from a failed request until the caller has handled its error. No request may start meanwhile,
   * because `abandon()` would reset its session.
   */
  hasUnhandledFailure = false;
  /** Whether the records of the last fetch have used permits of the group's rate limit. */
  isRateLimited = false;
  /** How many of those records the worker has not started. The next request frees their permits. */
  unusedPermits = 0;
  readonly id: number;
  readonly #cluster: Cluster;
  readonly #config: ShareBrokerConfig;
  readonly #memberId: string;
  readonly #onAcknowledged: (results: readonly ShareAcknowledgeOutcome[]) => void;
  readonly #session = new ShareSession();
  #pending = new Map<string, PendingAcknowledgements>();
  #busy = false;
  /** The acknowledgements of the in-flight request. */
  #sent: PendingAcknowledgements[] = [];
  #emptyFetches = 0;
  #nextPrefetchAt = 0;
  #recall: Recall | undefined;
  /** The partitions of the in-flight fetch, if it is an idle one that has not been interrupted. */
  #idlePartitions: readonly SharePartition[] | undefined;

  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(
    id: number,
    cluster: Cluster,
    config: ShareBrokerConfig,
    memberId: string,
    onAcknowledged: (results: readonly ShareAcknowledgeOutcome[]) => void,
  ) {
    this.id = id;
    this.#cluster = cluster;
    this.#config = config;
    this.#memberId = memberId;
    this.#onAcknowledged = onAcknowledged;
  }

  /** Whether a request is in flight. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Whether the in-flight request carries acknowledgements. */
  get acknowledging(): boolean {
    return this.#sent.length > 0;
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  get hasRenewals(): boolean {
    return this.#pending.values().some(({ acknowledgements }) => acknowledgements.hasRenewals);
  }

  get isIdle(): boolean {
    return this.#idlePartitions !== undefined;
  }

  /**
   * Whether a worker without a free slot may fetch. With a rate limit, the broker ends such a fetch at
   * once and without records, so the rest of `maxWait` passes here.
   */
  mayPrefetch(now: number): boolean {
    return now >= this.#nextPrefetchAt;
  }

  /** Ends the wait of an idle fetch, unless it waits for exactly the `wanted` partitions. */
  interruptUnless(wanted: readonly SharePartition[]): void {
    const idle = this.#idlePartitions;
    if (idle === undefined || idle === wanted) return;
    const keys = indexByKey(idle);
    if (idle.length === wanted.length && wanted.every((each) => keys.has(sharePartitionKey(each)))) return;
    this.#idlePartitions = undefined;
    const { connectionKey } = this.#config;
    // If the connection fails, the fetch reports it.
    this.#cluster
      .request(this.id, metadataApi, newMetadataRequest({ topics: [] }), { connectionKey })
      .catch(() => {});
  }

  /** Returns the recall of the last response once, if it had one. */
  takeRecall(): Recall | undefined {
    const recall = this.#recall;
    this.#recall = undefined;
    return recall;
  }

  add(partition: SharePartition, offset: number, acknowledgement: AcknowledgeType): void {
    pendingOf(this.#pending, partition).acknowledgements.add(offset, acknowledgement);
  }

  /** Like `add()`, but the outcome names the record, so that a failed acknowledgement can be sent again. */
  addRecord(held: HeldRecord, acknowledgement: AcknowledgeType): void {
    addRecord(this.#pending, held, acknowledgement);
  }

  isPending(partition: SharePartition, offset: number): boolean {
    return this.#pending.get(sharePartitionKey(partition))?.acknowledgements.has(offset) === true;
  }

  /**
   * Fetches from the `requested` partitions, and sends all pending acknowledgements in the same request.
   *
   * @param holdsRecords whether the consumer may soon have acknowledgements or renewals to send
   * @throws KafkaError if the request fails
   */
  async fetch(
    requested: readonly SharePartition[],
    { maxRecords, strict, freeSlots, claimed = [] }: ShareFetchLimit,
    holdsRecords: boolean,
  ): Promise<readonly ShareFetchResult[]> {
    this.#failPendingIfSessionEnded();
    const { maxBytes, maxWait, group, connectionKey } = this.#config;
    const sent = this.#takePending();
    const acknowledged = [...sent, ...claimed].map(({ partition }) => partition);
    const request = this.#session.fetch(requested, acknowledged);
    const topics = buildRequestTopics([...request.added, ...acknowledged], sent, claimed);
    if (holdsRecords || sent.length > 0 || this.#session.isNew) this.#emptyFetches = 0;
    const now = this.#cluster.clock.monotonic();
    const maxIdleWaitMs =
      this.#emptyFetches < EMPTY_FETCHES_UNTIL_IDLE ? 0 : alignedDelay(now, this.#config.maxIdleWait);
    if (maxIdleWaitMs > 0) this.#idlePartitions = requested;
    const message = newShareFetchRequest({
      groupId: group,
      memberId: this.#memberId,
      shareSessionEpoch: request.epoch,
      maxWaitMs: maxWait,
      maxIdleWaitMs,
      minBytes: 1,
      maxBytes,
      maxRecords,
      batchSize: maxRecords,
      shareAcquireMode: strict ? 1 : 0,
      trimsBatches: true,
      topics,
      isWorker: this.#config.isWorker,
      freeSlots: freeSlots ?? -1,
      unusedPermits: this.unusedPermits,
      forgottenTopicsData: byTopic(request.forgotten, ({ partition }) => partition),
    });
    const { message: response } = await this.#send(sent, () =>
      this.#cluster.request(this.id, fetchApi, message, {
        brokerWaitMs: Math.max(maxWait, maxIdleWaitMs),
        connectionKey,
      }),
    );
    this.isRateLimited = response.isRateLimited;
    if (response.supportsIdleWait) this.#emptyFetches++;
    const lockMs = response.acquisitionLockTimeoutMs;
    const results = response.responses.flatMap(({ topicId, partitions }) =>
      partitions.map((data) => ({
        topicId: new Uint8Array(topicId),
        partition: data.partitionIndex,
        data,
        lockMs,
      })),
    );
    if (freeSlots === 0 && results.every(({ data }) => data.acquiredRecords.length === 0))
      this.#nextPrefetchAt = now + maxWait;
    const resultsByKey = new Map(results.map((result) => [sharePartitionKey(result), result]));
    this.#reportResults(sent, lockMs, (partition) => {
      const result = resultsByKey.get(sharePartitionKey(partition));
      return {
        // Acknowledgements that the response omits count as failed.
        errorCode: result === undefined ? ErrorCode.INVALID_RECORD_STATE : result.data.acknowledgeErrorCode,
        message: result?.data.acknowledgeErrorMessage ?? null,
      };
    });
    return results;
  }

  /**
   * Sends the pending acknowledgements without a fetch. Partition errors go to `onAcknowledged`.
   *
   * @param close whether to also close the share session
   * @throws KafkaError only if the request itself fails
   */
  async acknowledge(close = false): Promise<void> {
    this.#failPendingIfSessionEnded();
    if (this.#session.isNew) return;
    const sent = this.#takePending();
    if (sent.length > 0 || close) await this.#acknowledge(sent, close);
  }

  /**
   * Renews locks on the consumer's own initiative. The request carries no other acknowledgements, because a
   * broker that rejects a renewal also rejects the other acknowledgements for that partition.
   *
   * @throws KafkaError only if the request itself fails
   */
  async renew(records: readonly HeldRecord[]): Promise<void> {
    if (this.#session.isNew || records.length === 0) return;
    const renewals = new Map<string, PendingAcknowledgements>();
    for (const held of records) addRecord(renewals, held, 'renew');
    await this.#acknowledge(
      Array.from(renewals.values(), (renewal) => ({ ...renewal, automatic: true })),
      false,
    );
  }

  async #acknowledge(sent: PendingAcknowledgements[], close: boolean): Promise<void> {
    const renews = sent.some(({ acknowledgements }) => acknowledgements.hasRenewals);
    const epoch = close ? this.#session.close() : this.#session.acknowledge();
    const message = newShareAcknowledgeRequest({
      groupId: this.#config.group,
      memberId: this.#memberId,
      shareSessionEpoch: epoch,
      isRenewAck: renews,
      unusedPermits: this.unusedPermits,
      topics: buildRequestTopics(
        sent.map(({ partition }) => partition),
        sent,
      ),
    });
    const request = (): Promise<BrokerResponse<ShareAcknowledgeResponse>> =>
      this.#cluster.request(this.id, acknowledgeApi, message, {
        connectionKey: this.#config.connectionKey,
        ...(renews ? { minVersion: RENEW_VERSION } : {}),
      });
    let response: ShareAcknowledgeResponse;
    try {
      response = (await this.#send(sent, request)).message;
    } catch (error) {
      // Brokers before Kafka 4.2 cannot renew locks. All acknowledgements in this request fail, but the
      // consumer continues.
      if (renews && error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return;
      throw error;
    }
    const resultsByKey = new Map(
      response.responses.flatMap(({ topicId, partitions }) =>
        partitions.map(
          (item) => [sharePartitionKey({ topicId, partition: item.partitionIndex }), item] as const,
        ),
      ),
    );
    this.#reportResults(sent, response.acquisitionLockTimeoutMs, (partition) => {
      const item = resultsByKey.get(sharePartitionKey(partition));
      return {
        errorCode: item === undefined ? ErrorCode.INVALID_RECORD_STATE : item.errorCode,
        message: item?.errorMessage ?? null,
      };
    });
    if (close) this.#session.reset();
  }

  /** Fails the pending and the in-flight acknowledgements. A later response reports nothing for them. */
  abandon(error: KafkaError): void {
    this.#fail([...this.#sent.splice(0), ...this.#takePending()], error);
    this.#session.reset();
  }

  #takePending(): PendingAcknowledgements[] {
    const all = [...this.#pending.values()];
    this.#pending = new Map();
    return all;
  }

  /**
   * Fails pending acknowledgements if their share session has ended, because the broker has then released
   * those records.
   */
  #failPendingIfSessionEnded(): void {
    if (!this.#session.isNew || this.#pending.size === 0) return;
    this.#fail(
      this.#takePending(),
      brokerError(ErrorCode.SHARE_SESSION_NOT_FOUND, { broker: String(this.id) }),
    );
  }

  async #send<
    Result extends {
      readonly message: Recall & Pick<ShareAcknowledgeResponse, 'errorCode' | 'errorMessage'>;
    },
  >(sent: PendingAcknowledgements[], request: () => Promise<Result>): Promise<Result> {
    this.#busy = true;
    this.unusedPermits = 0;
    this.#sent = sent;
    try {
      const response = await request();
      const { errorCode, errorMessage, isPaused, purgedPartitions } = response.message;
      if (errorCode !== 0) throw brokerError(errorCode, { message: errorMessage, broker: String(this.id) });
      this.#session.succeeded();
      if (isPaused || purgedPartitions.length > 0) this.#recall = { isPaused, purgedPartitions };
      return response;
    } catch (error) {
      this.hasUnhandledFailure = true;
      const failure =
        error instanceof KafkaError
          ? error
          : clientError('PROTOCOL_ERROR', String(error), { cause: error, broker: String(this.id) });
      // An unsupported request was never sent, so the session is intact.
      if (failure.code !== 'UNSUPPORTED_BY_BROKER') this.#session.reset();
      this.#fail(sent, failure);
      throw failure;
    } finally {
      this.#busy = false;
      this.#idlePartitions = undefined;
      this.#sent = [];
    }
  }

  #fail(sent: readonly PendingAcknowledgements[], error: KafkaError): void {
    if (sent.length === 0) return;
    this.#onAcknowledged(
      sent.map(({ partition, acknowledgements, records, automatic = false }) => ({
        ...partition,
        offsets: acknowledgements.offsets,
        records,
        lockMs: 0,
        automatic,
        error,
      })),
    );
  }

  #reportResults(
    sent: readonly PendingAcknowledgements[],
    lockMs: number,
    findError: (partition: SharePartition) => { readonly errorCode: number; readonly message: string | null },
  ): void {
    if (sent.length === 0) return;
    this.#onAcknowledged(
      sent.map(({ partition, acknowledgements, records, automatic = false }) => {
        const { errorCode, message } = findError(partition);
        const error =
          errorCode === 0 ? undefined : brokerError(errorCode, { message, broker: String(this.id) });
        return { ...partition, offsets: acknowledgements.offsets, records, lockMs, error, automatic };
      }),
    );
  }
}

function addRecord(all: Map<string, PendingAcknowledgements>, held: HeldRecord, type: AcknowledgeType): void {
  const { acknowledgements, records } = pendingOf(all, held.partition);
  acknowledgements.add(held.raw.offset, type);
  records.push(held);
}

function pendingOf(
  all: Map<string, PendingAcknowledgements>,
  partition: SharePartition,
): PendingAcknowledgements {
  const key = sharePartitionKey(partition);
  let pending = all.get(key);
  if (pending === undefined)
    all.set(key, (pending = { partition, acknowledgements: new Acknowledgements(), records: [] }));
  return pending;
}

function buildRequestTopics(
  partitions: readonly SharePartition[],
  sent: readonly PendingAcknowledgements[],
  claimed: readonly HeldRecord[] = [],
): FetchTopic[] {
  const claims = Map.groupBy(claimed, ({ partition }) => sharePartitionKey(partition));
  const batches = new Map(
    sent.map(({ partition, acknowledgements }) => [sharePartitionKey(partition), acknowledgements.batches()]),
  );
  const distinct = new Map(partitions.map((partition) => [sharePartitionKey(partition), partition]));
  return byTopic([...distinct.values()], (partition) => ({
    partitionIndex: partition.partition,
    acknowledgementBatches: batches.get(sharePartitionKey(partition)) ?? [],
    claims: claims.get(sharePartitionKey(partition))?.map(toClaim) ?? [],
  }));
}

function toClaim({ raw: { offset, leaderEpoch, deliveryCount }, acknowledgement }: HeldRecord): RecordClaim {
  return {
    offset,
    leaderEpoch,
    deliveryCount,
    isFinished: acknowledgement === 'accept' || acknowledgement === 'reject',
  };
}

function byTopic<T>(
  partitions: readonly SharePartition[],
  toEntry: (partition: SharePartition) => T,
): { topicId: Uint8Array; partitions: T[] }[] {
  const topics = new Map<string, { topicId: Uint8Array; partitions: T[] }>();
  for (const partition of partitions) {
    const key = sharePartitionKey({ topicId: partition.topicId, partition: 0 });
    let topic = topics.get(key);
    if (topic === undefined) topics.set(key, (topic = { topicId: partition.topicId, partitions: [] }));
    topic.partitions.push(toEntry(partition));
  }
  return [...topics.values()];
}

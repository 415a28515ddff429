// Sends ListOffsets, Fetch and Produce requests to the leader of the schemas topic's only partition. The
// client's producer and consumer cannot be used, because they hide the sequence numbers.
//
// Invariant: a request is retried, after a metadata refresh, until it has a definite result or its deadline
// has passed.

import { type Kafka, KafkaError } from '@moldau/client';
import { backoff, sleep } from '@moldau/primitives';
import { ErrorCode, errorMessage, errorName, isTopicRecreated } from '@moldau/protocol';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/messages/list-offsets';
import { newProduceRequest, produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { LogUnavailableError, UpdateRejectedError, UpdateTooLargeError } from './schema-log.ts';

const FETCH = { request: fetchRequest, response: fetchResponse };
const LIST_OFFSETS = { request: listOffsetsRequest, response: listOffsetsResponse };
const PRODUCE = { request: produceRequest, response: produceResponse };
/** The last version of Fetch and Produce that identifies a topic by its name. */
const TOPIC_NAME_VERSION = 12;
const READ_COMMITTED = 1;
const SPECIAL_TIMESTAMPS = { start: -2, end: -1 };
/** Applying this many bytes of records blocks the event loop for a few milliseconds. */
const FETCH_BYTES = 512 * 1024;
/** After this time without a response, the client looks for a new leader. */
const ATTEMPT_TIMEOUT_MS = 5000;
const RETRY_BACKOFF = { initial: 20, max: 500 };
/** The errors with which a leader rejects a write token. */
const TOKEN_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
  ErrorCode.DUPLICATE_SEQUENCE_NUMBER,
  ErrorCode.INVALID_PRODUCER_EPOCH,
  ErrorCode.UNKNOWN_PRODUCER_ID,
]);

interface Leader {
  readonly id: number;
  readonly epoch: number;
  readonly options: { readonly timeout: number; readonly disconnectOnTimeout: true; signal: AbortSignal };
}

/** Every method takes a deadline on the monotonic clock, and throws LogUnavailableError or KafkaError. */
export class LogPartition {
  readonly #cluster: Kafka['cluster'];
  readonly #topic: string;
  readonly #closed: AbortSignal;
  #topicId: Uint8Array | undefined;

  constructor(cluster: Kafka['cluster'], topic: string, closed: AbortSignal) {
    this.#cluster = cluster;
    this.#topic = topic;
    this.#closed = closed;
  }

  /** Resolves to true if the topic exists now or has existed before. */
  async wasCreated(deadline: number): Promise<boolean> {
    if (this.#topicId !== undefined) return true;
    const options = { allowMissing: true, timeout: this.#remaining(deadline), signal: this.#closed };
    return (await this.#cluster.topics([this.#topic], options)).has(this.#topic);
  }

  /**
   * Returns the log start offset or the last stable offset. A new leader can report an outdated end in a
   * Fetch response, but not in a ListOffsets response (KIP-207).
   */
  offset(which: 'start' | 'end', deadline: number): Promise<number> {
    return this.#toLeader(deadline, async ({ id, epoch, options }) => {
      const timestamp = SPECIAL_TIMESTAMPS[which];
      const partitions = [newListOffsetsPartition({ timestamp, currentLeaderEpoch: epoch })];
      const request = newListOffsetsRequest({
        replicaId: -1,
        isolationLevel: READ_COMMITTED,
        topics: [{ name: this.#topic, partitions }],
        timeoutMs: options.timeout,
      });
      const { message } = await this.#cluster.request(id, LIST_OFFSETS, request, options);
      return this.#expectSuccess(message.topics[0]?.partitions[0]).offset;
    });
  }

  /** Resolves to undefined if the offset is outside the log. */
  fetch(fetchOffset: number, deadline: number): Promise<PartitionData | undefined> {
    return this.#toLeader(deadline, async ({ id, epoch, options }) => {
      const partitions = [
        newFetchPartition({ fetchOffset, currentLeaderEpoch: epoch, partitionMaxBytes: FETCH_BYTES }),
      ];
      const request = newFetchRequest({
        // The caller knows that there are records. A broker may need time to load them from object storage.
        minBytes: 1,
        maxWaitMs: Math.ceil(options.timeout / 2),
        isolationLevel: READ_COMMITTED,
        topics: [{ topic: this.#topic, topicId: this.#topicId!, partitions }],
      });
      const { message } = await this.#cluster.request(id, FETCH, request, {
        ...options,
        maxVersion: TOPIC_NAME_VERSION,
      });
      const result = this.#expectSuccess(message).responses[0]?.partitions[0];
      return result?.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE ? undefined : this.#expectSuccess(result);
    });
  }

  /**
   * Resolves when the leader has accepted the batch or rejected its token. Only reading the log shows whether
   * the batch is stored, because the leader acknowledges any batch with the same sequence numbers.
   *
   * @throws UpdateRejectedError
   */
  produce(records: Uint8Array, deadline: number): Promise<void> {
    return this.#toLeader(deadline, async ({ id, options }) => {
      const request = newProduceRequest({
        transactionalId: null,
        acks: -1,
        timeoutMs: options.timeout,
        topicData: [{ name: this.#topic, topicId: this.#topicId!, partitionData: [{ index: 0, records }] }],
      });
      const { message } = await this.#cluster.request(id, PRODUCE, request, {
        ...options,
        maxVersion: TOPIC_NAME_VERSION,
      });
      const result = message.responses[0]?.partitionResponses[0];
      if (result?.errorCode === ErrorCode.MESSAGE_TOO_LARGE)
        throw new UpdateTooLargeError(
          `The change needs ${records.length} bytes, which exceeds max.message.bytes of the topic ${this.#topic}.`,
        );
      if (result?.errorCode === ErrorCode.POLICY_VIOLATION)
        throw new UpdateRejectedError(
          `The registry is read-only. ${result.errorMessage ?? errorMessage(result.errorCode)}`,
        );
      if (result === undefined || !TOKEN_ERRORS.has(result.errorCode)) this.#expectSuccess(result);
    });
  }

  async #toLeader<T>(deadline: number, send: (leader: Leader) => Promise<T>): Promise<T> {
    const { clock, random } = this.#cluster;
    for (let failures = 1; ; failures++) {
      try {
        return await send(await this.#findLeader(Math.min(this.#remaining(deadline), ATTEMPT_TIMEOUT_MS)));
      } catch (error) {
        const isTransient =
          error instanceof KafkaError && (error.retriable || error.code === 'CONNECTION_FAILED');
        if (!isTransient || clock.monotonic() >= deadline) throw error;
      }
      this.#cluster.refreshMetadata().catch(() => {});
      await sleep(clock, backoff(RETRY_BACKOFF, failures, random), this.#closed);
    }
  }

  async #findLeader(timeout: number): Promise<Leader> {
    const [name, signal] = [this.#topic, this.#closed];
    const allowMissing = this.#topicId !== undefined;
    const topic = (await this.#cluster.topics([name], { timeout, signal, allowMissing })).get(name);
    this.#topicId ??= topic?.id;
    if (topic === undefined || isTopicRecreated(this.#topicId, topic.id))
      throw new LogReplacedError(`The topic ${name} was deleted.`);
    const { leader: id, leaderEpoch: epoch } = topic.partitions[0] ?? { leader: -1, leaderEpoch: -1 };
    if (id < 0) throw this.#error(ErrorCode.LEADER_NOT_AVAILABLE);
    return { id, epoch, options: { timeout, signal, disconnectOnTimeout: true } };
  }

  #remaining(deadline: number): number {
    return Math.max(1, Math.ceil(deadline - this.#cluster.clock.monotonic()));
  }

  #expectSuccess<Result extends { readonly errorCode: number }>(result: Result | undefined): Result {
    if (result?.errorCode === 0) return result;
    throw this.#error(result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR);
  }

  #error(errorCode: number): KafkaError {
    const details = { errorCode, message: errorMessage(errorCode), topic: this.#topic };
    return new KafkaError(errorName(errorCode), details);
  }
}

/** The records that were read no longer match the topic. */
export class LogReplacedError extends LogUnavailableError {}

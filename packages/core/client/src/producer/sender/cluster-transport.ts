// Sends batches as Produce requests and maps each response to one outcome per batch.
//
// Invariants:
// - Every batch gets exactly one outcome.
// - Once the producer has reported to the application that a batch definitely failed (for example, it
//   expired), the batch is never sent.
// - With `acks: 0`, a batch counts as stored once it is written to the socket.

import { isZeroUuid, uuidEquals, uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  newProduceRequest,
  type PartitionProduceResponse,
  type ProduceRequest,
  produceRequest,
  type ProduceResponse,
  produceResponse,
  type TopicProduceData,
} from '@moldau/protocol/messages/produce';

import type { BrokerResponse, Cluster } from '../../cluster/cluster.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerConfig } from '../producer-options.ts';
import type { BatchOutcome } from './produce-result.ts';
import type { ProduceTransport, OutgoingBatch } from './sender.ts';

/** The first version that identifies topics by id. */
const TOPIC_IDS_VERSION = 13;
/** The first version that supports zstd. */
const ZSTD_VERSION = 7;
const API = { request: produceRequest, response: produceResponse };
const STORED_WITHOUT_OFFSET: BatchOutcome = {
  errorCode: 0,
  baseOffset: -1,
  logAppendTime: -1,
  errorMessage: null,
  recordErrors: [],
  leader: -1,
  leaderEpoch: -1,
};

export class ClusterTransport implements ProduceTransport {
  /** Receives the outcomes. Set once by the producer. */
  onResponse: (
    broker: number,
    outgoing: readonly OutgoingBatch[],
    outcomes: readonly BatchOutcome[],
  ) => void = () => {};
  readonly #cluster: Cluster;
  readonly #config: ProducerConfig;
  readonly #identity: ProducerIdentity;

  constructor(cluster: Cluster, config: ProducerConfig, identity: ProducerIdentity) {
    this.#cluster = cluster;
    this.#config = config;
    this.#identity = identity;
  }

  send(broker: number, outgoing: readonly OutgoingBatch[]): void {
    const topics = this.#topicData(outgoing);
    const { acks, requestTimeout } = this.#config;
    const request: ProduceRequest = newProduceRequest({
      transactionalId: this.#identity.transactionalId,
      acks,
      timeoutMs: requestTimeout,
      topicData: topics,
    });
    const lacksTopicId = topics.some((topic) => isZeroUuid(topic.topicId));
    const maxVersion = Math.min(
      this.#identity.maxProduceVersion ?? Infinity,
      lacksTopicId ? TOPIC_IDS_VERSION - 1 : Infinity,
    );
    if (acks === 0) for (const { batch } of outgoing) batch.bufferPinned = true;
    let unsent = true;
    const buildRequest = (): ProduceRequest => {
      // A batch can expire while the request waits for a connection. The producer has then reported to the
      // application that the batch is not stored, so the request must not be sent. The other batches in the
      // request are retried.
      if (outgoing.some(({ batch }) => batch.settled && !batch.uncertain)) throw expiredBeforeSendError();
      unsent = false;
      for (const { batch } of outgoing) batch.written = true;
      return request;
    };
    this.#cluster
      .request(broker, API, buildRequest, {
        timeout: requestTimeout,
        noResponse: acks === 0,
        // With `acks: 0` there are no responses, so a write timeout is the only sign that the broker has
        // stopped reading.
        disconnectOnTimeout: acks === 0,
        ...(maxVersion === Infinity ? {} : { maxVersion }),
        ...(this.#config.codec === 'zstd' ? { minVersion: ZSTD_VERSION } : {}),
      })
      .then(
        (response) => this.onResponse(broker, outgoing, this.#outcomes(response, topics, outgoing)),
        (error: unknown) => {
          const requestError = asKafkaError(error);
          const outcome: BatchOutcome = { requestError, unsent };
          this.onResponse(
            broker,
            outgoing,
            outgoing.map(() => outcome),
          );
        },
      );
  }

  /** Groups the batches by topic. */
  #topicData(outgoing: readonly OutgoingBatch[]): TopicProduceData[] {
    const topics = new Map<string, TopicProduceData>();
    for (const { queue, batch } of outgoing) {
      const name = queue.topic;
      let topic = topics.get(name);
      if (topic === undefined) {
        topic = { name, topicId: this.#cluster.image.topics.get(name)?.id ?? ZERO_UUID, partitionData: [] };
        topics.set(name, topic);
      }
      topic.partitionData.push({ index: queue.partition, records: batch.payload! });
    }
    return [...topics.values()];
  }

  #outcomes(
    response: BrokerResponse<ProduceResponse> | undefined,
    topics: readonly TopicProduceData[],
    outgoing: readonly OutgoingBatch[],
  ): BatchOutcome[] {
    if (response?.message === undefined) return outgoing.map(() => STORED_WITHOUT_OFFSET);
    const byTopic = indexResponses(response.message, topics, response.version);
    this.#applyLeaderHints(response.message, byTopic);
    return outgoing.map(({ queue: { topic, partition } }) => {
      const found = byTopic.get(topic)?.get(partition);
      if (found !== undefined) return toOutcome(found);
      return {
        requestError: clientError('PROTOCOL_ERROR', 'the response omits the partition', {
          topic,
          partition,
          broker: String(response.broker),
          retriable: true,
        }),
        unsent: false,
      };
    });
  }

  /** Applies the leader hints and endpoints in the response (KIP-951). */
  #applyLeaderHints({ nodeEndpoints }: ProduceResponse, byTopic: ResponsesByTopic): void {
    for (const [topic, partitions] of byTopic) {
      for (const { index, errorCode, currentLeader } of partitions.values()) {
        if (errorCode === 0 || currentLeader.leaderId < 0) continue;
        const endpoint = nodeEndpoints.find((item) => item.nodeId === currentLeader.leaderId);
        this.#cluster.updateLeader(
          topic,
          index,
          currentLeader.leaderId,
          currentLeader.leaderEpoch,
          endpoint === undefined
            ? undefined
            : { id: endpoint.nodeId, host: endpoint.host, port: endpoint.port, rack: endpoint.rack },
        );
      }
    }
  }
}

function expiredBeforeSendError(): KafkaError {
  return clientError('TIMED_OUT', 'the request was not sent because another batch in it had expired', {
    retriable: true,
  });
}

type ResponsesByTopic = ReadonlyMap<string, ReadonlyMap<number, PartitionProduceResponse>>;

/** Indexes the response by topic name and partition. For duplicates, the first entry wins. */
function indexResponses(
  { responses }: ProduceResponse,
  requested: readonly TopicProduceData[],
  version: number,
): ResponsesByTopic {
  const withIds = version >= TOPIC_IDS_VERSION;
  const names = withIds && requested.length > 1 ? new Map<string, string>() : undefined;
  if (names !== undefined) for (const { topicId, name } of requested) names.set(uuidToString(topicId), name);
  const topics = new Map<string, Map<number, PartitionProduceResponse>>();
  for (const { name, topicId, partitionResponses } of responses) {
    const topic = withIds ? resolveTopicName(topicId, names, requested) : name;
    if (topic === undefined) continue;
    const partitions = topics.get(topic) ?? new Map<number, PartitionProduceResponse>();
    for (const item of partitionResponses) if (!partitions.has(item.index)) partitions.set(item.index, item);
    topics.set(topic, partitions);
  }
  return topics;
}

/**
 * Returns the name of the topic with this id. `names` is undefined for single-topic requests, the common
 * case.
 */
function resolveTopicName(
  id: Uint8Array,
  names: ReadonlyMap<string, string> | undefined,
  [only]: readonly TopicProduceData[],
): string | undefined {
  if (names !== undefined) return names.get(uuidToString(id));
  return only !== undefined && uuidEquals(id, only.topicId) ? only.name : undefined;
}

function toOutcome(response: PartitionProduceResponse): BatchOutcome {
  return {
    errorCode: response.errorCode,
    baseOffset: response.baseOffset,
    logAppendTime: response.logAppendTimeMs,
    errorMessage: response.errorMessage,
    recordErrors: response.recordErrors,
    leader: response.currentLeader.leaderId,
    leaderEpoch: response.currentLeader.leaderEpoch,
  };
}

function asKafkaError(error: unknown): KafkaError {
  return error instanceof KafkaError
    ? error
    : clientError('PROTOCOL_ERROR', error instanceof Error ? error.message : String(error), { cause: error });
}

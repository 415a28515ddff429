// Sends batches as Produce requests and maps each response to one outcome per batch.
//
// Invariants:
// - Every batch gets exactly one outcome.
// - A batch that was reported as not stored is never sent.
// - With `acks: 0`, a written batch counts as stored.

import { isZeroUuid, uuidEquals, uuidToString, ZERO_UUID } from '@moldau/protocol';
import {
  newProduceRequest,
  type PartitionProduceResponse,
  type ProduceRequest,
  produceRequest,
  type ProduceResponse,
  produceResponse,
  type TopicProduceData,
} from '@moldau/protocol/generated/produce.ts';

import type { BrokerAnswer, Cluster } from '../../cluster/cluster.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ProducerIdentity } from '../producer-identity.ts';
import type { ProducerSettings } from '../producer-options.ts';
import type { BatchOutcome } from './produce-answer.ts';
import type { ProduceTransport, Sending } from './sender.ts';

/** The first version that identifies topics by id. */
const TOPIC_IDS_FROM = 13;
/** The first version that supports zstd. */
const ZSTD_FROM = 7;
const API = { request: produceRequest, response: produceResponse };
const STORED_SOMEWHERE: BatchOutcome = {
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
  answered: (broker: number, sendings: readonly Sending[], outcomes: readonly BatchOutcome[]) => void =
    () => {};
  readonly #cluster: Cluster;
  readonly #settings: ProducerSettings;
  readonly #identity: ProducerIdentity;

  constructor(cluster: Cluster, settings: ProducerSettings, identity: ProducerIdentity) {
    this.#cluster = cluster;
    this.#settings = settings;
    this.#identity = identity;
  }

  send(broker: number, sendings: readonly Sending[]): void {
    const topics = this.#topicData(sendings);
    const { acks, requestTimeout } = this.#settings;
    const request: ProduceRequest = newProduceRequest({
      transactionalId: this.#identity.transactionalId,
      acks,
      timeoutMs: requestTimeout,
      topicData: topics,
    });
    const withoutId = topics.some((topic) => isZeroUuid(topic.topicId));
    const limit = Math.min(
      this.#identity.maxProduceVersion ?? Infinity,
      withoutId ? TOPIC_IDS_FROM - 1 : Infinity,
    );
    if (acks === 0) for (const { batch } of sendings) batch.bytesLent = true;
    let unsent = true;
    const leaving = (): ProduceRequest => {
      // A batch failed while the request waited for a connection. The others are retried.
      if (sendings.some(({ batch }) => batch.settled && !batch.uncertain)) throw givenUp();
      unsent = false;
      for (const { batch } of sendings) batch.left = true;
      return request;
    };
    this.#cluster
      .request(broker, API, leaving, {
        timeout: requestTimeout,
        noResponse: acks === 0,
        // Without responses, a write timeout is the only sign that the broker has stopped reading.
        endsConnection: acks === 0,
        ...(limit === Infinity ? {} : { maxVersion: limit }),
        ...(this.#settings.codec === 'zstd' ? { minVersion: ZSTD_FROM } : {}),
      })
      .then(
        (answer) => this.answered(broker, sendings, this.#outcomes(answer, topics, sendings)),
        (error: unknown) => {
          const lost = asKafkaError(error);
          const outcome: BatchOutcome = { lost, unsent };
          this.answered(
            broker,
            sendings,
            sendings.map(() => outcome),
          );
        },
      );
  }

  /** Groups the batches by topic. */
  #topicData(sendings: readonly Sending[]): TopicProduceData[] {
    const topics = new Map<string, TopicProduceData>();
    for (const { queue, batch } of sendings) {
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
    answer: BrokerAnswer<ProduceResponse> | undefined,
    topics: readonly TopicProduceData[],
    sendings: readonly Sending[],
  ): BatchOutcome[] {
    if (answer?.message === undefined) return sendings.map(() => STORED_SOMEWHERE);
    const byTopic = partitionsByTopic(answer.message, topics, answer.version); this.#learnEndpoints(answer.message, byTopic);
    return sendings.map(({ queue: { topic, partition } }) => {
      const found = byTopic.get(topic)?.get(partition);
      if (found !== undefined) return outcomeOf(found);
      return {
        lost: clientError('PROTOCOL_ERROR', 'the response omits the partition', {
          topic,
          partition,
          broker: String(answer.broker),
          retriable: true,
        }),
        unsent: false,
      };
    });
  }

  /** Applies the leader hints and endpoints in the response (KIP-951). */
  #learnEndpoints({ nodeEndpoints }: ProduceResponse, byTopic: AnsweredTopics): void { for (const [topic, partitions] of byTopic) {
      for (const { index, errorCode, currentLeader } of partitions.values()) {
        if (errorCode === 0 || currentLeader.leaderId < 0) continue;
        const endpoint = nodeEndpoints.find((one) => one.nodeId === currentLeader.leaderId);
        this.#cluster.leaderMoved(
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

function givenUp(): KafkaError {
  return clientError('TIMED_OUT', 'another batch in the request expired before it could be sent', {
    retriable: true,
  });
}

type AnsweredTopics = ReadonlyMap<string, ReadonlyMap<number, PartitionProduceResponse>>;

/** Indexes the response by topic name and partition. For duplicates, the first entry wins. */
function partitionsByTopic(
  { responses }: ProduceResponse,
  asked: readonly TopicProduceData[],
  version: number,
): AnsweredTopics {
  const withIds = version >= TOPIC_IDS_FROM;
  const names = withIds && asked.length > 1 ? new Map<string, string>() : undefined;
  if (names !== undefined) for (const { topicId, name } of asked) names.set(uuidToString(topicId), name);
  const topics = new Map<string, Map<number, PartitionProduceResponse>>();
  for (const { name, topicId, partitionResponses } of responses) {
    const topic = withIds ? nameOf(topicId, names, asked) : name;
    if (topic === undefined) continue;
    const partitions = topics.get(topic) ?? new Map<number, PartitionProduceResponse>();
    for (const one of partitionResponses) if (!partitions.has(one.index)) partitions.set(one.index, one);
    topics.set(topic, partitions);
  }
  return topics;
}

/** Resolves a topic id. Single-topic requests, the common case, avoid the map. */
function nameOf(
  id: Uint8Array,
  names: ReadonlyMap<string, string> | undefined,
  [only]: readonly TopicProduceData[],
): string | undefined {
  if (names !== undefined) return names.get(uuidToString(id));
  return only !== undefined && uuidEquals(id, only.topicId) ? only.name : undefined;
}

function outcomeOf(response: PartitionProduceResponse): BatchOutcome {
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

// Sends the five transaction requests and interprets their responses. V1 is the original transaction
// protocol, and V2 is that of KIP-890.
//
//   init            transaction coordinator   InitProducerId; v3+ carries the current id (KIP-360)
//   add-partitions  transaction coordinator   AddPartitionsToTxn up to v3; later versions are for brokers
//   add-offsets     transaction coordinator   AddOffsetsToTxn
//   commit-offsets  group coordinator         TxnOffsetCommit up to v4, or v5+ with V2; v3+ validates the
//                                             member
//   end             transaction coordinator   EndTxn up to v4, or v5 with V2

import { partitionKey } from '@moldau/primitives';
import { ErrorCode, isTopicRecreated, isZeroUuid, uuidEquals } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  newAddOffsetsToTxnRequest,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnRequest,
  newAddPartitionsToTxnTopic,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { endTxnRequest, endTxnResponse, newEndTxnRequest } from '@moldau/protocol/messages/end-txn';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  newTxnOffsetCommitRequest,
  newTxnOffsetCommitRequestPartition,
  newTxnOffsetCommitRequestTopic,
  txnOffsetCommitRequest,
  type TxnOffsetCommitRequest,
  txnOffsetCommitResponse,
  type TxnOffsetCommitResponse,
} from '@moldau/protocol/messages/txn-offset-commit';
import type { Cluster, CoordinatorType } from '../../cluster/cluster.ts';
import { brokerError } from '../../errors/kafka-error.ts';
import type { OffsetToCommit, TopicPartition } from '../../record.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import { classifyTransactionError, type TransactionOutcome } from './transaction-errors.ts';
import type { OffsetsJob, TransactionRequest } from './transaction-state.ts';

const INIT = { request: initProducerIdRequest, response: initProducerIdResponse };
const ADD_PARTITIONS = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };
const ADD_OFFSETS = { request: addOffsetsToTxnRequest, response: addOffsetsToTxnResponse };
const COMMIT_OFFSETS = { request: txnOffsetCommitRequest, response: txnOffsetCommitResponse };
const END = { request: endTxnRequest, response: endTxnResponse };

const OK: TransactionOutcome = { kind: 'ok' };
const NO_ID: IdAndEpoch = { producerId: -1, producerEpoch: -1 };
/** The last AddPartitionsToTxn version for clients. */
const ADD_PARTITIONS_MAX_VERSION = 3;
/**
 * The first InitProducerId version with which a producer can bump its own epoch. The bump fails if the
 * producer has been fenced. On Kafka 2.4 and older, the producer instead reinitializes like a restarted
 * application, which fences any other producer with the same transactional id.
 */
const INIT_WITH_ID_VERSION = 3;
/** The first TxnOffsetCommit version for which the group coordinator validates the member. */
const COMMIT_WITH_MEMBER_VERSION = 3;
/** The first TxnOffsetCommit and EndTxn versions of transaction protocol V2. */
const COMMIT_V2_VERSION = 5;
const END_V2_VERSION = 5;
/** From this version on, TxnOffsetCommit identifies topics by id (KIP-1319). */
const COMMIT_BY_ID_VERSION = 6;

export interface TransactionConfig {
  readonly transactionalId: string;
  /** The transaction timeout, in ms. */
  readonly transactionTimeout: number;
}

export interface CoordinatorResult {
  readonly outcome: TransactionOutcome;
  /** The coordinator that received the request, so that the caller can look it up again if it has moved. */
  readonly coordinator: { readonly type: CoordinatorType; readonly key: string };
  /** The producer's new id and epoch. */
  readonly id?: IdAndEpoch;
}

/**
 * Sends one request without retries.
 *
 * @throws KafkaError see `Cluster.request`
 */
export async function sendTransactionRequest(
  cluster: Cluster,
  config: TransactionConfig,
  protocol: 1 | 2,
  request: TransactionRequest,
): Promise<CoordinatorResult> {
  const { transactionalId } = config;
  const coordinator = { type: 'transaction', key: transactionalId } as const;
  const target = { coordinator: 'transaction', key: transactionalId } as const;
  switch (request.kind) {
    case 'init': {
      const id = request.id ?? NO_ID;
      const { message } = await cluster.request(target, INIT, (version) =>
        newInitProducerIdRequest({
          transactionalId,
          transactionTimeoutMs: config.transactionTimeout,
          ...(version < INIT_WITH_ID_VERSION ? NO_ID : id),
        }),
      );
      const outcome = classifyTransactionError('init', message.errorCode, { transactionalId });
      return outcome.kind === 'ok'
        ? { outcome, coordinator, id: toIdAndEpoch(message) }
        : { outcome, coordinator };
    }
    case 'add-partitions': {
      const message = newAddPartitionsToTxnRequest({
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: request.id.producerId,
        v3AndBelowProducerEpoch: request.id.producerEpoch,
        v3AndBelowTopics: byTopic(request.partitions).map(([name, partitions]) =>
          newAddPartitionsToTxnTopic({ name, partitions: partitions.map((entry) => entry.partition) }),
        ),
      });
      const response = await cluster.request(target, ADD_PARTITIONS, message, {
        maxVersion: ADD_PARTITIONS_MAX_VERSION,
      });
      const results = response.message.resultsByTopicV3AndBelow.flatMap(({ name, resultsByPartition }) =>
        resultsByPartition.map((result) => ({
          topic: name,
          partition: result.partitionIndex,
          errorCode: result.partitionErrorCode,
        })),
      );
      return {
        outcome: mostSevere(
          results.map((result) =>
            classifyTransactionError('add-partitions', result.errorCode, {
              transactionalId,
              ...toTopicPartition(result),
            }),
          ),
        ),
        coordinator,
      };
    }
    case 'add-offsets': {
      const { groupId } = request.job.group;
      const { message } = await cluster.request(
        target,
        ADD_OFFSETS,
        newAddOffsetsToTxnRequest({ transactionalId, ...request.id, groupId }),
      );
      return {
        outcome: classifyTransactionError('add-offsets', message.errorCode, {
          transactionalId,
          group: groupId,
        }),
        coordinator,
      };
    }
    case 'commit-offsets':
      return commitOffsets(cluster, transactionalId, protocol, request.id, request.job);
    default: {
      const end = newEndTxnRequest({ transactionalId, ...request.id, committed: request.committed });
      const versions = protocol === 2 ? { minVersion: END_V2_VERSION } : { maxVersion: END_V2_VERSION - 1 };
      const { message } = await cluster.request(target, END, end, versions);
      const outcome = classifyTransactionError('end', message.errorCode, { transactionalId });
      return outcome.kind === 'ok' && protocol === 2
        ? { outcome, coordinator, id: toIdAndEpoch(message) }
        : { outcome, coordinator };
    }
  }
}

/**
 * Sends TxnOffsetCommit. Removes each successfully stored offset from `job`, even if other offsets failed.
 */
async function commitOffsets(
  cluster: Cluster,
  transactionalId: string,
  protocol: 1 | 2,
  id: IdAndEpoch,
  job: OffsetsJob,
): Promise<CoordinatorResult> {
  const { groupId, generationId, memberId, groupInstanceId } = job.group;
  const coordinator = { type: 'group', key: groupId } as const;
  const recreated = job.offsets.find(({ topic, topicId }) =>
    isTopicRecreated(topicId, cluster.image.topics.get(topic)?.id),
  );
  if (recreated !== undefined) {
    // The stale id may also be this client's, if the consumer belongs to another client.
    void cluster.refreshMetadata().catch(() => {});
    const error = brokerError(ErrorCode.UNKNOWN_TOPIC_ID, {
      topic: recreated.topic,
      group: groupId,
      message: 'the topic was deleted and recreated, so its old offsets were not committed',
      abortable: true,
    });
    return { outcome: { kind: 'abortable', error, renew: false }, coordinator };
  }
  const message = newTxnOffsetCommitRequest({
    transactionalId,
    groupId,
    ...id,
    generationIdOrMemberEpoch: generationId,
    memberId,
    groupInstanceId,
    topics: byTopic(job.offsets).map(([name, offsets]) =>
      newTxnOffsetCommitRequestTopic({
        name,
        topicId: offsets[0]!.topicId ?? cluster.image.topics.get(name)?.id ?? new Uint8Array(16),
        partitions: offsets.map(offsetPartition),
      }),
    ),
  });
  // Like the Java producer, fall back to topic names if any topic id is missing from the metadata cache.
  const hasIds = message.topics.every(({ topicId }) => !isZeroUuid(topicId));
  const { message: response } = await cluster.request(
    { coordinator: 'group', key: groupId },
    COMMIT_OFFSETS,
    message,
    {
      ...(memberId === '' && generationId === -1 ? {} : { minVersion: COMMIT_WITH_MEMBER_VERSION }),
      ...(protocol === 2
        ? { minVersion: COMMIT_V2_VERSION, ...(hasIds ? {} : { maxVersion: COMMIT_BY_ID_VERSION - 1 }) }
        : { maxVersion: COMMIT_V2_VERSION - 1 }),
      connectionKey: 'group',
    },
  );
  const { outcome, stored } = parseOffsetCommitResponse(message, response, transactionalId);
  const isUnknownId = ({ errorCode }: { errorCode: number }) => errorCode === ErrorCode.UNKNOWN_TOPIC_ID;
  if (response.topics.some(({ partitions }) => partitions.some(isUnknownId)))
    void cluster.refreshMetadata().catch(() => {});
  job.offsets = job.offsets.filter((entry) => !stored.has(partitionKey(entry)));
  // Retry the offsets that the response omitted.
  const missing = outcome.kind === 'ok' && job.offsets.length > 0;
  return {
    outcome: missing ? { kind: 'retry', errorCode: 0, lookUp: false } : outcome,
    coordinator,
  };
}

/** Returns the overall outcome and the offsets that were stored. */
function parseOffsetCommitResponse(
  { groupId: group, topics }: TxnOffsetCommitRequest,
  response: TxnOffsetCommitResponse,
  transactionalId: string,
): { readonly outcome: TransactionOutcome; readonly stored: ReadonlySet<string> } {
  const stored = new Set<string>();
  const outcomes: TransactionOutcome[] = [];
  for (const { name: echoed, topicId, partitions } of response.topics) {
    const name = isZeroUuid(topicId)
      ? echoed
      : topics.find((sent) => uuidEquals(sent.topicId, topicId))?.name;
    if (name === undefined) continue;
    for (const { partitionIndex, errorCode } of partitions) {
      if (errorCode === 0) stored.add(partitionKey({ topic: name, partition: partitionIndex }));
      outcomes.push(
        classifyTransactionError('commit-offsets', errorCode, {
          transactionalId,
          group,
          topic: name,
          partition: partitionIndex,
        }),
      );
    }
  }
  return { outcome: mostSevere(outcomes), stored };
}

/** Returns the most severe outcome: fatal, then abortable, then retry. */
function mostSevere(outcomes: readonly TransactionOutcome[]): TransactionOutcome {
  for (const kind of ['fatal', 'abortable'] as const) {
    const found = outcomes.find((outcome) => outcome.kind === kind);
    if (found !== undefined) return found;
  }
  const retries = outcomes.filter((outcome) => outcome.kind === 'retry');
  return retries.find((outcome) => outcome.lookUp) ?? retries[0] ?? OK;
}

function offsetPartition(entry: OffsetToCommit): ReturnType<typeof newTxnOffsetCommitRequestPartition> {
  return newTxnOffsetCommitRequestPartition({
    partitionIndex: entry.partition,
    committedOffset: entry.offset,
    committedLeaderEpoch: entry.leaderEpoch,
    committedMetadata: entry.metadata ?? '',
  });
}

function toIdAndEpoch(message: IdAndEpoch): IdAndEpoch {
  return { producerId: message.producerId, producerEpoch: message.producerEpoch };
}

function toTopicPartition(result: TopicPartition): TopicPartition {
  return { topic: result.topic, partition: result.partition };
}

function byTopic<P extends TopicPartition>(partitions: readonly P[]): [topic: string, partitions: P[]][] {
  const topics = new Map<string, P[]>();
  for (const entry of partitions) {
    const existing = topics.get(entry.topic);
    if (existing === undefined) topics.set(entry.topic, [entry]);
    else existing.push(entry);
  }
  return [...topics];
}

// Sends the five transaction requests and interprets their responses. V1 and V2 are the transaction protocols
// (KIP-890).
//
//   init            transaction coordinator   InitProducerId; v3+ carries the current id (KIP-360)
//   add-partitions  transaction coordinator   AddPartitionsToTxn up to v3; later versions are for brokers
//   add-offsets     transaction coordinator   AddOffsetsToTxn
//   commit-offsets  group coordinator         TxnOffsetCommit up to v4, or v5+ with V2; v3+ validates the
//                                             member
//   end             transaction coordinator   EndTxn up to v4, or v5 with V2

import { ErrorCode, isZeroUuid, uuidEquals } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  newAddOffsetsToTxnRequest,
} from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnRequest,
  newAddPartitionsToTxnTopic,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import { endTxnRequest, endTxnResponse, newEndTxnRequest } from '@moldau/protocol/generated/end-txn.ts';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/generated/init-producer-id.ts';
import {
  newTxnOffsetCommitRequest,
  newTxnOffsetCommitRequestPartition,
  newTxnOffsetCommitRequestTopic,
  txnOffsetCommitRequest,
  txnOffsetCommitResponse,
  type TxnOffsetCommitRequest,
  type TxnOffsetCommitResponse,
} from '@moldau/protocol/generated/txn-offset-commit.ts';

import type { Cluster, CoordinatorType } from '../../cluster/cluster.ts';
import type { OffsetToCommit } from '../../group-position.ts';
import type { TopicPartition } from '../../record.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import { verdictOf, type Verdict } from './transaction-errors.ts';
import type { OffsetsJob, TransactionRequest } from './transaction-state.ts';

const INIT = { request: initProducerIdRequest, response: initProducerIdResponse };
const ADD_PARTITIONS = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };
const ADD_OFFSETS = { request: addOffsetsToTxnRequest, response: addOffsetsToTxnResponse };
const COMMIT_OFFSETS = { request: txnOffsetCommitRequest, response: txnOffsetCommitResponse };
const END = { request: endTxnRequest, response: endTxnResponse };

const OK: Verdict = { kind: 'ok' };
const NO_ID: IdAndEpoch = { producerId: -1, producerEpoch: -1 };
/** The last AddPartitionsToTxn version for clients. */
const ADD_PARTITIONS_OF_CLIENTS = 3;
/**
 * From this version a producer can bump its epoch, which fails if it has been fenced. On Kafka 2.4 and older
 * it reinitializes like a restarted application, which fences any other producer.
 */
const INIT_WITH_ID = 3;
/** From this version the group coordinator validates the member. */
const COMMIT_WITH_MEMBER = 3;
/** The first versions of transaction protocol V2. */
const COMMIT_OF_2 = 5;
const END_OF_2 = 5;
/** From this version on, TxnOffsetCommit identifies topics by id (KIP-1319). */
const COMMIT_BY_ID = 6;

export interface TransactionalId {
  readonly transactionalId: string;
  /** The transaction timeout, in ms. */
  readonly transactionTimeout: number;
}

export interface CoordinatorAnswer {
  readonly verdict: Verdict;
  /** The coordinator that received the request, to invalidate it if it has moved. */
  readonly asked: { readonly type: CoordinatorType; readonly key: string };
  /** The producer's new id and epoch. */
  readonly id?: IdAndEpoch;
}

/**
 * Sends one request without retries.
 *
 * @throws KafkaError see `Cluster.request`
 */
export async function askCoordinator(
  cluster: Cluster,
  producer: TransactionalId,
  protocol: 1 | 2,
  request: TransactionRequest,
): Promise<CoordinatorAnswer> {
  const { transactionalId } = producer;
  const asked = { type: 'transaction', key: transactionalId } as const;
  const target = { coordinator: 'transaction', key: transactionalId } as const;
  switch (request.kind) {
    case 'init': {
      const id = request.id ?? NO_ID;
      const { message } = await cluster.request(target, INIT, (version) =>
        newInitProducerIdRequest({
          transactionalId,
          transactionTimeoutMs: producer.transactionTimeout,
          ...(version < INIT_WITH_ID ? NO_ID : id),
        }),
      );
      const verdict = verdictOf('init', message.errorCode, { transactionalId });
      return verdict.kind === 'ok' ? { verdict, asked, id: idOf(message) } : { verdict, asked };
    }
    case 'add-partitions': {
      const message = newAddPartitionsToTxnRequest({
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: request.id.producerId,
        v3AndBelowProducerEpoch: request.id.producerEpoch,
        v3AndBelowTopics: byTopic(request.partitions).map(([name, partitions]) =>
          newAddPartitionsToTxnTopic({ name, partitions: partitions.map((each) => each.partition) }),
        ),
      });
      const answer = await cluster.request(target, ADD_PARTITIONS, message, {
        maxVersion: ADD_PARTITIONS_OF_CLIENTS,
      });
      const results = answer.message.resultsByTopicV3AndBelow.flatMap(({ name, resultsByPartition }) =>
        resultsByPartition.map((result) => ({
          topic: name,
          partition: result.partitionIndex,
          errorCode: result.partitionErrorCode,
        })),
      );
      return {
        verdict: worstOf(
          results.map((result) =>
            verdictOf('add-partitions', result.errorCode, { transactionalId, ...place(result) }),
          ),
        ),
        asked,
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
        verdict: verdictOf('add-offsets', message.errorCode, { transactionalId, group: groupId }),
        asked,
      };
    }
    case 'commit-offsets':
      return commitOffsets(cluster, transactionalId, protocol, request.id, request.job);
    default: {
      const end = newEndTxnRequest({ transactionalId, ...request.id, committed: request.committed });
      const versions = protocol === 2 ? { minVersion: END_OF_2 } : { maxVersion: END_OF_2 - 1 };
      const { message } = await cluster.request(target, END, end, versions);
      const verdict = verdictOf('end', message.errorCode, { transactionalId });
      return verdict.kind === 'ok' && protocol === 2
        ? { verdict, asked, id: idOf(message) }
        : { verdict, asked };
    }
  }
}

/** Sends TxnOffsetCommit and removes the stored offsets from the job, even if others failed. */
async function commitOffsets(
  cluster: Cluster,
  transactionalId: string,
  protocol: 1 | 2,
  id: IdAndEpoch,
  job: OffsetsJob,
): Promise<CoordinatorAnswer> {
  const { groupId, generationId, memberId, groupInstanceId } = job.group;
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
        topicId: cluster.image.topics.get(name)?.id ?? new Uint8Array(16),
        partitions: offsets.map(offsetPartition),
      }),
    ),
  });
  // Like the Java producer, fall back to names if the metadata cache lacks the id of any topic.
  const hasIds = message.topics.every(({ topicId }) => !isZeroUuid(topicId));
  const { message: answer } = await cluster.request(
    { coordinator: 'group', key: groupId },
    COMMIT_OFFSETS,
    message,
    {
      ...(memberId === '' && generationId === -1 ? {} : { minVersion: COMMIT_WITH_MEMBER }),
      ...(protocol === 2
        ? { minVersion: COMMIT_OF_2, ...(hasIds ? {} : { maxVersion: COMMIT_BY_ID - 1 }) }
        : { maxVersion: COMMIT_OF_2 - 1 }),
      lane: 'group',
    },
  );
  const { verdict, stored } = readOffsetAnswer(message, answer, transactionalId);
  const isUnknownId = ({ errorCode }: { errorCode: number }) => errorCode === ErrorCode.UNKNOWN_TOPIC_ID;
  if (answer.topics.some(({ partitions }) => partitions.some(isUnknownId)))
    void cluster.refreshMetadata('the group coordinator does not know a topic id').catch(() => {});
  job.offsets = job.offsets.filter((each) => !stored.has(`${each.partition} ${each.topic}`));
  // Retry the offsets that the response omitted.
  const missing = verdict.kind === 'ok' && job.offsets.length > 0;
  return {
    verdict: missing ? { kind: 'retry', errorCode: 0, lookUp: false } : verdict,
    asked: { type: 'group', key: groupId },
  };
}

/** Returns the overall outcome and the offsets that were stored. */
function readOffsetAnswer(
  { groupId: group, topics }: TxnOffsetCommitRequest,
  answer: TxnOffsetCommitResponse,
  transactionalId: string,
): { readonly verdict: Verdict; readonly stored: ReadonlySet<string> } {
  const stored = new Set<string>();
  const verdicts: Verdict[] = [];
  for (const { name: echoed, topicId, partitions } of answer.topics) {
    const name = isZeroUuid(topicId)
      ? echoed
      : topics.find((sent) => uuidEquals(sent.topicId, topicId))?.name;
    if (name === undefined) continue;
    for (const { partitionIndex, errorCode } of partitions) {
      if (errorCode === 0) stored.add(`${partitionIndex} ${name}`);
      verdicts.push(
        verdictOf('commit-offsets', errorCode, {
          transactionalId,
          group,
          topic: name,
          partition: partitionIndex,
        }),
      );
    }
  }
  return { verdict: worstOf(verdicts), stored };
}

/** Returns the most severe outcome: fatal, then abortable, then retry. */
export function worstOf(verdicts: readonly Verdict[]): Verdict {
  for (const kind of ['fatal', 'abortable'] as const) {
    const found = verdicts.find((verdict) => verdict.kind === kind);
    if (found !== undefined) return found;
  }
  const again = verdicts.filter((verdict) => verdict.kind === 'retry');
  return again.find((verdict) => verdict.lookUp) ?? again[0] ?? OK;
}

function offsetPartition(each: OffsetToCommit): ReturnType<typeof newTxnOffsetCommitRequestPartition> {
  return newTxnOffsetCommitRequestPartition({
    partitionIndex: each.partition,
    committedOffset: each.offset,
    committedLeaderEpoch: each.leaderEpoch,
    committedMetadata: each.metadata ?? '',
  });
}

function idOf(message: IdAndEpoch): IdAndEpoch {
  return { producerId: message.producerId, producerEpoch: message.producerEpoch };
}

function place(result: TopicPartition): TopicPartition {
  return { topic: result.topic, partition: result.partition };
}

function byTopic<P extends TopicPartition>(partitions: readonly P[]): [topic: string, partitions: P[]][] {
  const topics = new Map<string, P[]>();
  for (const each of partitions) {
    const known = topics.get(each.topic);
    if (known === undefined) topics.set(each.topic, [each]);
    else known.push(each);
  }
  return [...topics];
}

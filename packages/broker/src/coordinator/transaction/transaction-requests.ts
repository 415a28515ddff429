// Handles the transaction APIs. Validates requests and converts between wire versions and internal types.
import { ErrorCode, type ErrorName } from '@moldau/protocol/generated/errors.ts';
import type {
  AddOffsetsToTxnRequest,
  AddOffsetsToTxnResponse,
} from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import {
  newAddPartitionsToTxnResponse,
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
  type AddPartitionsToTxnTopicResult,
} from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import {
  newEndTxnResponse,
  type EndTxnRequest,
  type EndTxnResponse,
} from '@moldau/protocol/generated/end-txn.ts';
import {
  newInitProducerIdResponse,
  type InitProducerIdRequest,
  type InitProducerIdResponse,
} from '@moldau/protocol/generated/init-producer-id.ts';
import {
  addPartitions,
  verifyPartitions,
  type PartitionsToAdd,
  type VerifiedPartitions,
} from './add-partitions.ts';
import { endTransaction } from './end-transaction.ts';
import { initProducerId, isValidTimeout } from './init-producer-id.ts';
import { NO_PRODUCER_EPOCH, NO_PRODUCER_ID } from './transaction.ts';
import { NO_PRODUCER_ID_AT_HAND, refused, type ProducerAnswer } from './transaction-answer.ts';
import type { TopicOfPartitions } from './transaction-partitions.ts';
import type { TransactionSettings } from './transaction-settings.ts';
import { unanswered } from '../unanswered.ts';
import type { Decide, TransactionShards } from './transaction-shards.ts';

/**
 * The first versions that support PRODUCER_FENCED. Older ones get INVALID_PRODUCER_EPOCH, which is also
 * fatal.
 */
const FENCED_SINCE = { initProducerId: 4, addPartitions: 2, addOffsets: 2, endTxn: 2 } as const;
/** From this version on, AddPartitionsToTxn is sent by brokers and can contain several transactions. */
const BROKERS_ADD_SINCE = 4;
/** From this version on, EndTxn bumps the epoch (KIP-890). */
const END_RAISES_SINCE = 5;

/** The metadata that the transaction coordinator needs. */
export interface TransactionCatalog {
  /** Whether the topic has the partition. */
  hasPartition(topic: string, partition: number): boolean;
  /** Returns the group's partition of `__consumer_offsets`. */
  groupPartition(groupId: string): TopicOfPartitions;
}

/** Allocates producer IDs. */
export interface ProducerIdSource {
  /** Returns an unused producer ID, or undefined if none is reserved. */
  take(): number | undefined;
  /** Reserves more producer IDs. Rejects if the allocation fails. */
  reserve(): Promise<void>;
}

export interface TransactionRequests {
  readonly shards: TransactionShards;
  readonly settings: TransactionSettings;
  readonly catalog: TransactionCatalog;
  readonly producerIds: ProducerIdSource;
  readonly onError: (error: unknown) => void;
}

const forVersion = (error: ErrorName, version: number, fencedSince: number): number =>
  ErrorCode[error === 'PRODUCER_FENCED' && version < fencedSince ? 'INVALID_PRODUCER_EPOCH' : error];

export async function handleInitProducerId(
  requests: TransactionRequests,
  request: InitProducerIdRequest,
  apiVersion: number,
): Promise<InitProducerIdResponse> {
  const answer = await producerFor(requests, request);
  return newInitProducerIdResponse({
    errorCode: forVersion(answer.error, apiVersion, FENCED_SINCE.initProducerId),
    producerId: answer.producerId,
    producerEpoch: answer.producerEpoch,
  });
}

function producerFor(
  requests: TransactionRequests,
  request: InitProducerIdRequest,
): ProducerAnswer | Promise<ProducerAnswer> {
  const { transactionalId, producerId, producerEpoch } = request;
  if ((producerId === NO_PRODUCER_ID) !== (producerEpoch === NO_PRODUCER_EPOCH))
    return refused('INVALID_REQUEST');
  if (transactionalId === null) return idempotentProducer(requests);
  if (transactionalId === '') return refused('INVALID_REQUEST');
  const { settings } = requests;
  if (request.enable2Pc && !settings.twoPhaseCommit) return refused('TRANSACTIONAL_ID_AUTHORIZATION_FAILED');
  // As in Kafka, the field exists but is not implemented yet (KIP-939).
  if (request.keepPreparedTxn) return refused('UNSUPPORTED_VERSION');
  const timeoutMs = request.transactionTimeoutMs;
  if (!request.enable2Pc && !isValidTimeout(timeoutMs, settings))
    return refused('INVALID_TRANSACTION_TIMEOUT');
  return withProducerId(requests, transactionalId, (state, context) =>
    initProducerId(state, context, {
      transactionalId,
      timeoutMs,
      expected: producerId === NO_PRODUCER_ID ? undefined : { producerId, producerEpoch },
      twoPhaseCommit: request.enable2Pc,
    }),
  );
}

/** Issues an ID to a non-transactional producer (KIP-98). The coordinator stores no state for it. */
async function idempotentProducer({ producerIds, onError }: TransactionRequests): Promise<ProducerAnswer> {
  for (;;) {
    const producerId = producerIds.take();
    if (producerId !== undefined) return { error: 'NONE', producerId, producerEpoch: 0 };
    try {
      await producerIds.reserve();
    } catch (error) {
      onError(error);
      return refused('COORDINATOR_NOT_AVAILABLE');
    }
  }
}

/** Runs the decision. If it needs a producer ID, reserves more and retries. */
async function withProducerId(
  { shards, settings, producerIds, onError }: TransactionRequests,
  transactionalId: string,
  decide: Decide,
): Promise<ProducerAnswer> {
  for (;;) {
    try {
      const answer = await shards.decideAfterEnd<ProducerAnswer | typeof NO_PRODUCER_ID_AT_HAND>(
        transactionalId,
        settings.clientWaitsForEndMs,
        (early) => early !== NO_PRODUCER_ID_AT_HAND && early.error === 'CONCURRENT_TRANSACTIONS',
        decide,
      );
      if (answer !== NO_PRODUCER_ID_AT_HAND) return answer;
    } catch (error) {
      return refused(unanswered(error));
    }
    try {
      await producerIds.reserve();
    } catch (error) {
      onError(error);
      return refused('COORDINATOR_NOT_AVAILABLE');
    }
  }
}

export async function handleEndTxn(
  requests: TransactionRequests,
  request: EndTxnRequest,
  apiVersion: number,
): Promise<EndTxnResponse> {
  const { transactionalId, producerId, producerEpoch, committed } = request;
  const raises = apiVersion >= END_RAISES_SINCE;
  const answer =
    transactionalId === ''
      ? refused('INVALID_REQUEST')
      : await withProducerId(requests, transactionalId, (state, context) =>
          endTransaction(state, context, {
            transactionalId,
            producerId,
            producerEpoch,
            committed,
            clientTransactionVersion: raises ? 2 : 0,
          }),
        );
  return newEndTxnResponse({
    errorCode: forVersion(answer.error, apiVersion, FENCED_SINCE.endTxn),
    ...(raises ? { producerId: answer.producerId, producerEpoch: answer.producerEpoch } : {}),
  });
}

export async function handleAddOffsetsToTxn(
  requests: TransactionRequests,
  request: AddOffsetsToTxnRequest,
  apiVersion: number,
): Promise<AddOffsetsToTxnResponse> {
  const topics = [requests.catalog.groupPartition(request.groupId)];
  const error = await add(requests, { ...request, topics }, 0, false);
  return { throttleTimeMs: 0, errorCode: forVersion(error, apiVersion, FENCED_SINCE.addOffsets) };
}

async function add(
  { shards, settings }: TransactionRequests,
  partitions: PartitionsToAdd,
  clientTransactionVersion: number,
  byBroker: boolean,
): Promise<ErrorName> {
  if (partitions.transactionalId === '') return 'INVALID_REQUEST';
  try {
    return await shards.decideAfterEnd<ErrorName>(
      partitions.transactionalId,
      byBroker ? settings.brokerWaitsForEndMs : settings.clientWaitsForEndMs,
      (early) => early === 'CONCURRENT_TRANSACTIONS',
      (state, context) => addPartitions(state, context, partitions, clientTransactionVersion),
    );
  } catch (error) {
    return unanswered(error);
  }
}

async function verify(
  { shards }: TransactionRequests,
  partitions: PartitionsToAdd,
): Promise<VerifiedPartitions> {
  if (partitions.transactionalId === '') return () => 'INVALID_REQUEST';
  try {
    return await shards.decide<VerifiedPartitions>(partitions.transactionalId, (state, context) =>
      verifyPartitions(state, context, partitions),
    );
  } catch (error) {
    const name = unanswered(error);
    return () => name;
  }
}

/** Clients send versions up to 3. Brokers send later versions, which can contain several transactions. */
export async function handleAddPartitionsToTxn(
  requests: TransactionRequests,
  request: AddPartitionsToTxnRequest,
  apiVersion: number,
  pause: () => Promise<void> | undefined,
): Promise<AddPartitionsToTxnResponse> {
  if (apiVersion < BROKERS_ADD_SINCE) {
    const partitions: PartitionsToAdd = {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
      topics: request.v3AndBelowTopics,
    };
    const resultsByTopicV3AndBelow = await addOrVerify(requests, partitions, false, apiVersion, pause);
    return newAddPartitionsToTxnResponse({ resultsByTopicV3AndBelow });
  }
  const resultsByTransaction = await Promise.all(
    request.transactions.map(async (transaction) => ({
      transactionalId: transaction.transactionalId,
      topicResults: await addOrVerify(requests, transaction, transaction.verifyOnly, apiVersion, pause),
    })),
  );
  return newAddPartitionsToTxnResponse({ resultsByTransaction });
}

const RESULTS_BETWEEN_PAUSES = 256;

async function addOrVerify(
  requests: TransactionRequests,
  partitions: PartitionsToAdd,
  verifyOnly: boolean,
  apiVersion: number,
  pause: () => Promise<void> | undefined,
): Promise<AddPartitionsToTxnTopicResult[]> {
  const { topics } = partitions;
  const results = async (errorOf: VerifiedPartitions): Promise<AddPartitionsToTxnTopicResult[]> => {
    const all: AddPartitionsToTxnTopicResult[] = [];
    let done = 0;
    for (const { name, partitions: numbers } of topics) {
      const result: AddPartitionsToTxnTopicResult = { name, resultsByPartition: [] };
      all.push(result);
      for (const partitionIndex of numbers) {
        if (++done % RESULTS_BETWEEN_PAUSES === 0) await pause();
        const error = errorOf(name, partitionIndex);
        const partitionErrorCode = forVersion(error, apiVersion, FENCED_SINCE.addPartitions);
        result.resultsByPartition.push({ partitionIndex, partitionErrorCode });
      }
    }
    return all;
  };
  const exists = (topic: string, partition: number): boolean =>
    requests.catalog.hasPartition(topic, partition);
  // The request is atomic. If any partition is unknown, none is added.
  if (!topics.every(({ name, partitions: numbers }) => numbers.every((number) => exists(name, number))))
    return results((topic, partition) =>
      exists(topic, partition) ? 'OPERATION_NOT_ATTEMPTED' : 'UNKNOWN_TOPIC_OR_PARTITION',
    );
  if (verifyOnly) return results(await verify(requests, partitions));
  const byBroker = apiVersion >= BROKERS_ADD_SINCE;
  const error = await add(requests, partitions, byBroker ? 2 : 0, byBroker);
  return results(() => error);
}

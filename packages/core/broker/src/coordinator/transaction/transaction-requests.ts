// Handles the transaction APIs. Validates requests and converts between wire versions and internal types.
import type {
  AddOffsetsToTxnRequest,
  AddOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  type AddPartitionsToTxnRequest,
  type AddPartitionsToTxnResponse,
  type AddPartitionsToTxnTopicResult,
  newAddPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  type DescribeTransactionsRequest,
  type DescribeTransactionsResponse,
  newTransactionState,
  type TransactionState as DescribedState,
} from '@moldau/protocol/messages/describe-transactions';
import {
  type EndTxnRequest,
  type EndTxnResponse,
  newEndTxnResponse,
} from '@moldau/protocol/messages/end-txn';
import { ErrorCode, type ErrorName } from '@moldau/protocol';
import {
  type InitProducerIdRequest,
  type InitProducerIdResponse,
  newInitProducerIdResponse,
} from '@moldau/protocol/messages/init-producer-id';
import {
  type ListTransactionsRequest,
  type ListTransactionsResponse,
  newListTransactionsResponse,
} from '@moldau/protocol/messages/list-transactions';
import { compileBoundedPattern } from '../../resources/bounded-pattern.ts';
import { toKafkaError } from '../runtime/coordinator-error.ts';
import type { TransactionCoordinatorConfig } from './transaction-coordinator-config.ts';
import {
  addPartitions,
  type DescribedTransaction,
  describeTransaction,
  initProducerId,
  isValidTimeout,
  listTransactions,
  type PartitionsToAdd,
  type TransactionFilter,
  type VerifiedPartitions,
  verifyPartitions,
} from './transaction-decisions.ts';
import {
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  type TopicPartitionList,
  TRANSACTION_STATUSES,
  type TransactionMetadata,
  type TransactionStatus,
} from './transaction-metadata.ts';
import type { DecideFunction, TransactionShards } from './transaction-shards.ts';
import {
  endTransaction,
  NEEDS_PRODUCER_ID,
  type ProducerResult,
  resultWithoutProducer,
} from './transaction-state-manager.ts';

/**
 * The first version of each API that supports PRODUCER_FENCED. Older versions get INVALID_PRODUCER_EPOCH,
 * which is also fatal for the producer.
 */
const FENCED_SINCE = { initProducerId: 4, addPartitions: 2, addOffsets: 2, endTxn: 2 } as const;
/** From this version on, AddPartitionsToTxn is sent by brokers and can contain several transactions. */
const BATCHED_ADD_VERSION = 4;
/** From this version on, EndTxn bumps the producer epoch (KIP-890). */
const END_TXN_EPOCH_BUMP_VERSION = 5;

/** The metadata that the transaction coordinator needs. */
export interface TransactionCatalog {
  /** Whether the topic has the partition. */
  hasPartition(topic: string, partition: number): boolean;
  /** Returns the group's partition of `__consumer_offsets`. */
  groupPartition(groupId: string): TopicPartitionList;
}

/** Allocates producer IDs. */
export interface ProducerIdSource {
  /** Returns an unused producer ID, or undefined if the reserved IDs are used up. */
  tryAllocate(): number | undefined;
  /** Returns true if a transactional ID must give up this producer ID, because a mirror can import it. */
  isRetired?(producerId: number): boolean;
  /** Reserves more producer IDs. Rejects if the allocation fails. */
  reserve(): Promise<void>;
}

export interface TransactionRequestDeps {
  readonly shards: TransactionShards;
  readonly config: TransactionCoordinatorConfig;
  readonly catalog: TransactionCatalog;
  readonly producerIds: ProducerIdSource;
  readonly onError: (error: unknown) => void;
}

const errorCodeForVersion = (error: ErrorName, version: number, fencedSince: number): number =>
  ErrorCode[error === 'PRODUCER_FENCED' && version < fencedSince ? 'INVALID_PRODUCER_EPOCH' : error];

export async function handleInitProducerId(
  deps: TransactionRequestDeps,
  request: InitProducerIdRequest,
  apiVersion: number,
): Promise<InitProducerIdResponse> {
  const result = await initProducer(deps, request);
  return newInitProducerIdResponse({
    errorCode: errorCodeForVersion(result.error, apiVersion, FENCED_SINCE.initProducerId),
    producerId: result.producerId,
    producerEpoch: result.producerEpoch,
  });
}

function initProducer(
  deps: TransactionRequestDeps,
  request: InitProducerIdRequest,
): ProducerResult | Promise<ProducerResult> {
  const { transactionalId, producerId, producerEpoch } = request;
  if ((producerId === NO_PRODUCER_ID) !== (producerEpoch === NO_PRODUCER_EPOCH))
    return resultWithoutProducer('INVALID_REQUEST');
  if (transactionalId === null) return initIdempotentProducer(deps);
  if (transactionalId === '') return resultWithoutProducer('INVALID_REQUEST');
  const { config } = deps;
  if (request.enable2Pc && !config.twoPhaseCommit)
    return resultWithoutProducer('TRANSACTIONAL_ID_AUTHORIZATION_FAILED');
  // As in Kafka, `keepPreparedTxn` (KIP-939) is not implemented yet.
  if (request.keepPreparedTxn) return resultWithoutProducer('UNSUPPORTED_VERSION');
  const timeoutMs = request.transactionTimeoutMs;
  if (!request.enable2Pc && !isValidTimeout(timeoutMs, config))
    return resultWithoutProducer('INVALID_TRANSACTION_TIMEOUT');
  return decideWithProducerId(deps, transactionalId, (state, context) =>
    initProducerId(state, context, {
      transactionalId,
      timeoutMs,
      expected: producerId === NO_PRODUCER_ID ? undefined : { producerId, producerEpoch },
      twoPhaseCommit: request.enable2Pc,
    }),
  );
}

/** Issues an ID to a non-transactional producer (KIP-98). The coordinator stores no state for it. */
async function initIdempotentProducer({
  producerIds,
  onError,
}: TransactionRequestDeps): Promise<ProducerResult> {
  for (;;) {
    const producerId = producerIds.tryAllocate();
    if (producerId !== undefined) return { error: 'NONE', producerId, producerEpoch: 0 };
    try {
      await producerIds.reserve();
    } catch (error) {
      onError(error);
      return resultWithoutProducer('COORDINATOR_NOT_AVAILABLE');
    }
  }
}

/**
 * Runs `decide` on the transactional ID's shard. If `decide` needs a producer ID and none is available,
 * reserves more IDs and retries.
 */
async function decideWithProducerId(
  { shards, config, producerIds, onError }: TransactionRequestDeps,
  transactionalId: string,
  decide: DecideFunction,
): Promise<ProducerResult> {
  for (;;) {
    try {
      const result = await shards.decideAfterCompletion<ProducerResult | typeof NEEDS_PRODUCER_ID>(
        transactionalId,
        config.clientCompletionWaitMs,
        (attempt) => attempt !== NEEDS_PRODUCER_ID && attempt.error === 'CONCURRENT_TRANSACTIONS',
        decide,
      );
      if (result !== NEEDS_PRODUCER_ID) return result;
    } catch (error) {
      return resultWithoutProducer(toKafkaError(error));
    }
    try {
      await producerIds.reserve();
    } catch (error) {
      onError(error);
      return resultWithoutProducer('COORDINATOR_NOT_AVAILABLE');
    }
  }
}

export async function handleEndTxn(
  deps: TransactionRequestDeps,
  request: EndTxnRequest,
  apiVersion: number,
): Promise<EndTxnResponse> {
  const { transactionalId, producerId, producerEpoch, committed } = request;
  const bumpsEpoch = apiVersion >= END_TXN_EPOCH_BUMP_VERSION;
  const result =
    transactionalId === ''
      ? resultWithoutProducer('INVALID_REQUEST')
      : await decideWithProducerId(deps, transactionalId, (state, context) =>
          endTransaction(state, context, {
            transactionalId,
            producerId,
            producerEpoch,
            committed,
            clientTransactionVersion: bumpsEpoch ? 2 : 0,
          }),
        );
  return newEndTxnResponse({
    errorCode: errorCodeForVersion(result.error, apiVersion, FENCED_SINCE.endTxn),
    ...(bumpsEpoch ? { producerId: result.producerId, producerEpoch: result.producerEpoch } : {}),
  });
}

export async function handleAddOffsetsToTxn(
  deps: TransactionRequestDeps,
  request: AddOffsetsToTxnRequest,
  apiVersion: number,
): Promise<AddOffsetsToTxnResponse> {
  const topics = [deps.catalog.groupPartition(request.groupId)];
  const error = await add(deps, { ...request, topics }, 0, false);
  return { throttleTimeMs: 0, errorCode: errorCodeForVersion(error, apiVersion, FENCED_SINCE.addOffsets) };
}

async function add(
  { shards, config }: TransactionRequestDeps,
  partitions: PartitionsToAdd,
  clientTransactionVersion: number,
  byBroker: boolean,
): Promise<ErrorName> {
  if (partitions.transactionalId === '') return 'INVALID_REQUEST';
  try {
    return await shards.decideAfterCompletion<ErrorName>(
      partitions.transactionalId,
      byBroker ? config.brokerCompletionWaitMs : config.clientCompletionWaitMs,
      (attempt) => attempt === 'CONCURRENT_TRANSACTIONS',
      (state, context) => addPartitions(state, context, partitions, clientTransactionVersion),
    );
  } catch (error) {
    return toKafkaError(error);
  }
}

async function verify(
  { shards }: TransactionRequestDeps,
  partitions: PartitionsToAdd,
): Promise<VerifiedPartitions> {
  if (partitions.transactionalId === '') return () => 'INVALID_REQUEST';
  try {
    return await shards.decide<VerifiedPartitions>(partitions.transactionalId, (state, context) =>
      verifyPartitions(state, context, partitions),
    );
  } catch (error) {
    const name = toKafkaError(error);
    return () => name;
  }
}

/**
 * Handles AddPartitionsToTxn. Clients send versions up to 3. Brokers send later versions, which can contain
 * several transactions.
 */
export async function handleAddPartitionsToTxn(
  deps: TransactionRequestDeps,
  request: AddPartitionsToTxnRequest,
  apiVersion: number,
  pause: () => Promise<void> | undefined,
): Promise<AddPartitionsToTxnResponse> {
  if (apiVersion < BATCHED_ADD_VERSION) {
    const partitions: PartitionsToAdd = {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
      topics: request.v3AndBelowTopics,
    };
    const resultsByTopicV3AndBelow = await addOrVerify(deps, partitions, false, apiVersion, pause);
    return newAddPartitionsToTxnResponse({ resultsByTopicV3AndBelow });
  }
  const resultsByTransaction = await Promise.all(
    request.transactions.map(async (transaction) => ({
      transactionalId: transaction.transactionalId,
      topicResults: await addOrVerify(deps, transaction, transaction.verifyOnly, apiVersion, pause),
    })),
  );
  return newAddPartitionsToTxnResponse({ resultsByTransaction });
}

const RESULTS_PER_YIELD = 256;

async function addOrVerify(
  deps: TransactionRequestDeps,
  partitions: PartitionsToAdd,
  verifyOnly: boolean,
  apiVersion: number,
  pause: () => Promise<void> | undefined,
): Promise<AddPartitionsToTxnTopicResult[]> {
  const { topics } = partitions;
  const buildResults = async (getError: VerifiedPartitions): Promise<AddPartitionsToTxnTopicResult[]> => {
    const topicResults: AddPartitionsToTxnTopicResult[] = [];
    let resultCount = 0;
    for (const { name, partitions: numbers } of topics) {
      const result: AddPartitionsToTxnTopicResult = { name, resultsByPartition: [] };
      topicResults.push(result);
      for (const partitionIndex of numbers) {
        if (++resultCount % RESULTS_PER_YIELD === 0) await pause();
        const error = getError(name, partitionIndex);
        const partitionErrorCode = errorCodeForVersion(error, apiVersion, FENCED_SINCE.addPartitions);
        result.resultsByPartition.push({ partitionIndex, partitionErrorCode });
      }
    }
    return topicResults;
  };
  const exists = (topic: string, partition: number): boolean => deps.catalog.hasPartition(topic, partition);
  // A transaction's partitions are added atomically. If any of them is unknown, none is added.
  if (!topics.every(({ name, partitions: numbers }) => numbers.every((number) => exists(name, number))))
    return buildResults((topic, partition) =>
      exists(topic, partition) ? 'OPERATION_NOT_ATTEMPTED' : 'UNKNOWN_TOPIC_OR_PARTITION',
    );
  if (verifyOnly) return buildResults(await verify(deps, partitions));
  const byBroker = apiVersion >= BATCHED_ADD_VERSION;
  const error = await add(deps, partitions, byBroker ? 2 : 0, byBroker);
  return buildResults(() => error);
}

export async function handleDescribeTransactions(
  shards: TransactionShards,
  request: DescribeTransactionsRequest,
): Promise<DescribeTransactionsResponse> {
  const transactionStates = await Promise.all(
    request.transactionalIds.map((transactionalId) => describe(shards, transactionalId)),
  );
  return { throttleTimeMs: 0, transactionStates };
}

async function describe(shards: TransactionShards, transactionalId: string): Promise<DescribedState> {
  const failed = (errorCode: number): DescribedState => newTransactionState({ transactionalId, errorCode });
  if (transactionalId === '') return failed(ErrorCode.INVALID_REQUEST);
  let described: DescribedTransaction;
  try {
    described = await shards.describe<DescribedTransaction>(transactionalId, (state, context) =>
      describeTransaction(state, context, transactionalId),
    );
  } catch (error) {
    return failed(ErrorCode[toKafkaError(error)]);
  }
  if (described.error !== 'NONE') return failed(ErrorCode[described.error]);
  const { transaction } = described;
  return newTransactionState({
    transactionalId,
    transactionState: transaction.status,
    transactionTimeoutMs: transaction.timeoutMs,
    transactionStartTimeMs: transaction.startMs,
    producerId: transaction.producerId,
    producerEpoch: transaction.producerEpoch,
    topics: [...transaction.partitions].map(([topic, partitions]) => ({
      topic,
      partitions: [...partitions],
    })),
  });
}

/**
 * Handles ListTransactions.
 * @param pause called after each transactional ID is tested against the pattern. It returns a promise to
 *   await if the handler should yield to the event loop.
 */
export async function handleListTransactions(
  shards: TransactionShards,
  request: ListTransactionsRequest,
  pause: () => Promise<void> | undefined,
): Promise<ListTransactionsResponse> {
  const { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern } = request;
  const hasPattern = transactionalIdPattern !== null && transactionalIdPattern !== '';
  const pattern = hasPattern ? compileBoundedPattern(transactionalIdPattern) : undefined;
  if (hasPattern && pattern === undefined)
    return newListTransactionsResponse({ errorCode: ErrorCode.INVALID_REGULAR_EXPRESSION });
  const knownStatuses = new Set<string>(TRANSACTION_STATUSES);
  const filter: TransactionFilter = {
    statuses: stateFilters.length === 0 ? undefined : new Set(stateFilters as TransactionStatus[]),
    producerIds: producerIdFilters.length === 0 ? undefined : new Set(producerIdFilters),
    openForMs: durationFilter < 0 ? undefined : durationFilter,
  };
  let found: TransactionMetadata[][];
  try {
    found = await shards.decideInAll<TransactionMetadata[]>((state, context) =>
      listTransactions(state, context, filter),
    );
  } catch (error) {
    return newListTransactionsResponse({ errorCode: ErrorCode[toKafkaError(error)] });
  }
  const listed: TransactionMetadata[] = [];
  for (const transaction of found.flat()) {
    if (pattern?.matches(transaction.transactionalId) !== false) listed.push(transaction);
    const yielded = pattern === undefined ? undefined : pause();
    if (yielded !== undefined) await yielded;
  }
  return newListTransactionsResponse({
    unknownStateFilters: stateFilters.filter((name) => !knownStatuses.has(name)),
    transactionStates: listed.map(({ transactionalId, producerId, status }) => ({
      transactionalId,
      producerId,
      transactionState: status,
    })),
  });
}

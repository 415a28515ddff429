// Handles DescribeTransactions and ListTransactions.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newTransactionState,
  type DescribeTransactionsRequest,
  type DescribeTransactionsResponse,
  type TransactionState as DescribedState,
} from '@moldau/protocol/generated/describe-transactions.ts';
import {
  newListTransactionsResponse,
  type ListTransactionsRequest,
  type ListTransactionsResponse,
} from '@moldau/protocol/generated/list-transactions.ts';
import { compileBoundedPattern } from '../../fairness/bounded-pattern.ts';
import {
  describeTransaction,
  listTransactions,
  type DescribedTransaction,
  type TransactionFilter,
} from './describe-transactions.ts';
import type { TransactionMetadata } from './transaction.ts';
import { toKafkaError } from '../unanswered.ts';
import type { TransactionShards } from './transaction-shards.ts';
import { TRANSACTION_STATUSES, type TransactionStatus } from './transaction-status.ts';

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
    described = await shards.decide<DescribedTransaction>(transactionalId, (state, context) =>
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

/** @param pause called between pattern matches to yield to the event loop */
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

// AddPartitionsToTxn adds partitions to a transaction before the producer writes to them, or verifies that
// they were added.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import type { TransactionMetadata } from './transaction.ts';
import { hasAll, hasPartition, type TopicPartitionList } from './transaction-partitions.ts';
import { respondWith, storeTransaction } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';
import { addToTransaction } from './transaction-transitions.ts';

export interface PartitionsToAdd {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly topics: readonly TopicPartitionList[];
}

/** Responds with an ErrorName. */
export function addPartitions(
  state: TransactionStateManager,
  context: DecisionContext,
  request: PartitionsToAdd,
  clientTransactionVersion: number,
): TransactionDecision {
  const transaction = state.transaction(request.transactionalId);
  const error = validateProducer(transaction, request);
  if (error !== undefined || transaction === undefined) return respondWith(context, error);
  if (transaction.status === 'Ongoing' && hasAll(transaction.partitions, request.topics))
    return respondWith(context, 'NONE' satisfies ErrorName);
  const next = addToTransaction(transaction, request.topics, clientTransactionVersion, context.nowMs);
  if (!state.hasMemoryFor(next)) return respondWith(context, 'COORDINATOR_NOT_AVAILABLE' satisfies ErrorName);
  return storeTransaction(state, context, next, 'NONE' satisfies ErrorName);
}

/**
 * Responds with a function that returns NONE for each partition in the transaction, and an error for any
 * other.
 */
export function verifyPartitions(
  state: TransactionStateManager,
  context: DecisionContext,
  request: PartitionsToAdd,
): TransactionDecision {
  const transaction = state.transaction(request.transactionalId);
  const error = validateProducer(transaction, request);
  const verified: VerifiedPartitions = (topic, partition) =>
    error ??
    (hasPartition(transaction?.partitions ?? new Map(), topic, partition) ? 'NONE' : 'TRANSACTION_ABORTABLE');
  return respondWith(context, verified);
}

export type VerifiedPartitions = (topic: string, partition: number) => ErrorName;

function validateProducer(
  transaction: TransactionMetadata | undefined,
  { producerId, producerEpoch }: PartitionsToAdd,
): ErrorName | undefined {
  if (transaction === undefined || transaction.producerId !== producerId)
    return 'INVALID_PRODUCER_ID_MAPPING';
  if (transaction.producerEpoch !== producerEpoch) return 'PRODUCER_FENCED';
  return isPrepared(transaction.status) ? 'CONCURRENT_TRANSACTIONS' : undefined;
}

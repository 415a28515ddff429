// The logic of InitProducerId, AddPartitionsToTxn, transaction completion and the describe and list APIs.
// Each function reads the state and returns a decision: the records to append and the response to send.
//
// InitProducerId with a transactional ID returns a producer ID and epoch. It fences the previous producer
// that used this transactional ID and aborts that producer's open transaction.
//
// AddPartitionsToTxn adds partitions to a transaction before the producer writes to them, or verifies that
// they were added.
import type { ErrorName } from '@moldau/protocol';
import { type DecisionContext, respondWith } from '../runtime/coordinator-runtime.ts';
import type { TransactionCoordinatorConfig } from './transaction-coordinator-config.ts';
import {
  addToTransaction,
  hasAll,
  hasPartition,
  incrementProducerEpoch,
  isEpochExhausted,
  isPrepared,
  newTransaction,
  NO_PRODUCER_EPOCH,
  NO_TIMEOUT,
  prepareComplete,
  replaceProducerId,
  type TopicPartitionList,
  type TransactionMetadata,
  type TransactionStatus,
} from './transaction-metadata.ts';
import {
  fenceProducer,
  NEEDS_PRODUCER_ID,
  type ProducerResult,
  storeTransaction,
  type TransactionDecision,
  type TransactionStateManager,
  resultWithoutProducer,
} from './transaction-state-manager.ts';

export interface ProducerToInit {
  readonly transactionalId: string;
  readonly timeoutMs: number;
  /** The current ID and epoch of a producer that is recovering from an error (KIP-360). */
  readonly expected: { readonly producerId: number; readonly producerEpoch: number } | undefined;
  /** True if an external coordinator drives the transactions, which then never time out (KIP-939). */
  readonly twoPhaseCommit: boolean;
}

export const isValidTimeout = (timeoutMs: number, { maxTimeoutMs }: TransactionCoordinatorConfig): boolean =>
  timeoutMs > 0 && timeoutMs <= maxTimeoutMs;

/** Responds with a ProducerResult, or with NEEDS_PRODUCER_ID. */
export function initProducerId(
  state: TransactionStateManager,
  context: DecisionContext,
  request: ProducerToInit,
): TransactionDecision {
  const { transactionalId, expected } = request;
  const timeoutMs = request.twoPhaseCommit ? NO_TIMEOUT : request.timeoutMs;
  const existing = state.transaction(transactionalId);
  if (existing === undefined) {
    if (state.isFull) return respondWith(context, resultWithoutProducer('COORDINATOR_NOT_AVAILABLE'));
    const producerId = state.environment.takeProducerId();
    if (producerId === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
    const created = newTransaction(transactionalId, producerId, timeoutMs, context.nowMs);
    return respondWithProducer(
      state,
      context,
      incrementProducerEpoch(created, timeoutMs, undefined, context.nowMs),
    );
  }
  if (expected !== undefined && !isValidProducerId(existing, expected))
    return respondWith(context, resultWithoutProducer('PRODUCER_FENCED'));
  if (isPrepared(existing.status))
    return respondWith(context, resultWithoutProducer('CONCURRENT_TRANSACTIONS'));
  if (existing.status === 'Ongoing') {
    // Abort the open transaction and bump the epoch, which fences the previous producer. No producer receives
    // this epoch. The request is retried after the abort has completed, and then bumps the epoch again.
    const aborted = fenceProducer(state, existing, context.nowMs);
    return aborted === undefined
      ? respondWith(context, NEEDS_PRODUCER_ID)
      : storeTransaction(state, context, aborted, resultWithoutProducer('CONCURRENT_TRANSACTIONS'));
  }
  const hasLatestEpoch = expected === undefined || expected.producerEpoch === existing.producerEpoch;
  const isRetired = expected === undefined && state.environment.isRetired?.(existing.producerId) === true;
  if (!isRetired && (!isEpochExhausted(existing.producerEpoch) || !hasLatestEpoch))
    return respondWithProducer(
      state,
      context,
      incrementProducerEpoch(existing, timeoutMs, expected?.producerEpoch, context.nowMs),
    );
  const producerId = state.environment.takeProducerId();
  if (producerId === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
  const replaced = replaceProducerId(existing, producerId, timeoutMs, expected !== undefined, context.nowMs);
  return respondWithProducer(state, context, replaced);
}

/**
 * Whether InitProducerId accepts the request's producer ID. It accepts the current ID, and also the previous
 * ID if the request's epoch is exhausted. It accepts any ID if the transactional ID has no epoch yet.
 */
function isValidProducerId(
  existing: TransactionMetadata,
  { producerId, producerEpoch }: { readonly producerId: number; readonly producerEpoch: number },
): boolean {
  return (
    existing.producerEpoch === NO_PRODUCER_EPOCH ||
    producerId === existing.producerId ||
    (producerId === existing.previousProducerId && isEpochExhausted(producerEpoch))
  );
}

function respondWithProducer(
  state: TransactionStateManager,
  context: DecisionContext,
  next: TransactionMetadata | undefined,
): TransactionDecision {
  if (next === undefined) return respondWith(context, resultWithoutProducer('PRODUCER_FENCED'));
  const { producerId, producerEpoch } = next;
  return storeTransaction(state, context, next, {
    error: 'NONE',
    producerId,
    producerEpoch,
  } satisfies ProducerResult);
}

export interface PartitionsToAdd {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly topics: readonly TopicPartitionList[];
}

/** Adds the partitions to the transaction. Responds with an ErrorName. */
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
 * other partition. If the producer itself is rejected, the function returns that error for every partition.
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

/**
 * Completes a prepared transaction once all of its markers are durable.
 * @param prepared the transaction whose markers were written. If the transactional ID has since moved on to
 *   another transaction, nothing changes.
 */
export function completeTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  prepared: TransactionMetadata,
): TransactionDecision {
  const transaction = state.transaction(prepared.transactionalId);
  const isSame =
    transaction !== undefined &&
    isPrepared(transaction.status) &&
    transaction.status === prepared.status &&
    transaction.producerId === prepared.producerId &&
    transaction.producerEpoch === prepared.producerEpoch;
  if (!isSame) return respondWith(context, undefined);
  return storeTransaction(state, context, prepareComplete(transaction, context.nowMs), undefined);
}

export type DescribedTransaction =
  | { readonly error: 'NONE'; readonly transaction: TransactionMetadata }
  | { readonly error: Exclude<ErrorName, 'NONE'> };

/** Responds with a DescribedTransaction. */
export function describeTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  transactionalId: string,
): TransactionDecision {
  const transaction = state.transaction(transactionalId);
  const response: DescribedTransaction =
    transaction === undefined ? { error: 'TRANSACTIONAL_ID_NOT_FOUND' } : { error: 'NONE', transaction };
  return respondWith(context, response);
}

/** The filters of a ListTransactions request. A transaction must match every filter that is defined. */
export interface TransactionFilter {
  readonly statuses: ReadonlySet<TransactionStatus> | undefined;
  readonly producerIds: ReadonlySet<number> | undefined;
  /** Matches transactions that started more than this many milliseconds ago. */
  readonly openForMs: number | undefined;
}

/** Responds with the matching transactions. */
export function listTransactions(
  state: TransactionStateManager,
  context: DecisionContext,
  { statuses, producerIds, openForMs }: TransactionFilter,
): TransactionDecision {
  const found = [...state.transactions()].filter(
    ({ status, producerId, startMs }) =>
      statuses?.has(status) !== false &&
      producerIds?.has(producerId) !== false &&
      (openForMs === undefined || context.nowMs - startMs > openForMs),
  );
  return respondWith(context, found);
}

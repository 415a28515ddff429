// Commits or aborts a transaction, on EndTxn from its producer or when the coordinator fences the producer.
//
// With transaction version 2 (KIP-890), every end bumps the epoch, which distinguishes a retry from a new
// request. A retry carries the previous epoch, or the last epoch of the previous producer ID. The responses
// are:
//
//                     abort                  commit
//                     retry     current      retry     current
//   Empty             FENCED    abort        FENCED    INVALID
//   CompleteAbort     NONE      abort        INVALID   INVALID
//   CompleteCommit    INVALID   abort        NONE      INVALID
//
// NONE means that the request was already executed. "abort" aborts an empty transaction. PrepareAbort and
// PrepareCommit return CONCURRENT_TRANSACTIONS for any epoch. The response to EndTxn precedes the markers, so
// the producer may already have sent its next EndTxn.
//
// Versions 0 and 1 detect a retry from the state alone and cannot end an empty transaction.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import {
  EPOCH_BUMP_VERSION,
  isEpochExhausted,
  LAST_USABLE_EPOCH,
  NO_PRODUCER_ID,
  type TransactionMetadata,
} from './transaction.ts';
import { NEEDS_PRODUCER_ID, withoutProducer, type ProducerResult } from './transaction-answer.ts';
import { respondWith, storeTransaction } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isComplete, isPrepared } from './transaction-status.ts';
import { fenceAndAbort, prepareEnd } from './transaction-transitions.ts';

export interface TransactionToEnd {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly committed: boolean;
  /** 0 or 2, derived from the API version of the request. */
  readonly clientTransactionVersion: number;
}

/**
 * Responds with a ProducerResult, or with NEEDS_PRODUCER_ID. From version 2 on, the result has the ID and
 * epoch to use next.
 */
export function endTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  request: TransactionToEnd,
): TransactionDecision {
  const transaction = state.transaction(request.transactionalId);
  if (transaction === undefined) return respondWith(context, withoutProducer('INVALID_PRODUCER_ID_MAPPING'));
  return request.clientTransactionVersion >= EPOCH_BUMP_VERSION
    ? endWithEpochBump(state, context, transaction, request)
    : endWithoutEpochBump(state, context, transaction, request);
}

function endWithoutEpochBump(
  state: TransactionStateManager,
  context: DecisionContext,
  transaction: TransactionMetadata,
  { producerId, producerEpoch, committed }: TransactionToEnd,
): TransactionDecision {
  const respondWithError = (error: ErrorName) => respondWith(context, withoutProducer(error));
  if (transaction.producerId !== producerId) return respondWithError('INVALID_PRODUCER_ID_MAPPING');
  if (transaction.producerEpoch !== producerEpoch) return respondWithError('PRODUCER_FENCED');
  if (transaction.status === 'Ongoing') {
    const status = committed ? 'PrepareCommit' : 'PrepareAbort';
    const next = prepareEnd(transaction, status, 0, NO_PRODUCER_ID, context.nowMs);
    return storeTransaction(state, context, next, withoutProducer('NONE'));
  }
  if (isPrepared(transaction.status)) return respondWithError('CONCURRENT_TRANSACTIONS');
  return respondWithError(isSameEnd(transaction, committed) ? 'NONE' : 'INVALID_TXN_STATE');
}

function endWithEpochBump(
  state: TransactionStateManager,
  context: DecisionContext,
  transaction: TransactionMetadata,
  { producerId, producerEpoch, committed }: TransactionToEnd,
): TransactionDecision {
  const respondWithError = (error: ErrorName) => respondWith(context, withoutProducer(error));
  const { status } = transaction;
  if (isPrepared(status)) return respondWithError('CONCURRENT_TRANSACTIONS');
  // Only a version 2 end bumps the epoch. After any other end, the previous epoch belongs to a fenced
  // producer.
  const wasEpochBumped = transaction.clientTransactionVersion >= EPOCH_BUMP_VERSION;
  const isRetryWithNewId =
    wasEpochBumped &&
    transaction.previousProducerId === producerId &&
    producerEpoch === LAST_USABLE_EPOCH &&
    transaction.producerEpoch === 0;
  const isRetry = isRetryWithNewId || (wasEpochBumped && transaction.producerEpoch === producerEpoch + 1);
  const isCurrentEpoch = transaction.producerEpoch === producerEpoch;
  if (transaction.producerId !== producerId && !isRetryWithNewId) return respondWithError('INVALID_PRODUCER_ID_MAPPING');
  if (!isCurrentEpoch && !(isRetry && isComplete(status))) return respondWithError('PRODUCER_FENCED');
  if (isComplete(status) && isRetry) {
    if (!isSameEnd(transaction, committed)) return respondWithError('INVALID_TXN_STATE');
    const { producerId: id, producerEpoch: epoch } = transaction;
    return respondWith(context, {
      error: 'NONE',
      producerId: id,
      producerEpoch: epoch,
    } satisfies ProducerResult);
  }
  if (status !== 'Ongoing' && committed) return respondWithError('INVALID_TXN_STATE');
  const next = prepareWithEpochBump(state, transaction, committed ? 'PrepareCommit' : 'PrepareAbort', context.nowMs);
  if (next === undefined) return respondWith(context, NEEDS_PRODUCER_ID);
  return storeTransaction(state, context, next, nextProducer(next));
}

/** Returns the producer ID and epoch that the client uses for its next transaction. */
const nextProducer = ({ producerId, producerEpoch, nextProducerId }: TransactionMetadata): ProducerResult =>
  nextProducerId === NO_PRODUCER_ID
    ? { error: 'NONE', producerId, producerEpoch }
    : { error: 'NONE', producerId: nextProducerId, producerEpoch: 0 };

const isSameEnd = ({ status }: TransactionMetadata, committed: boolean): boolean =>
  status === (committed ? 'CompleteCommit' : 'CompleteAbort');

/**
 * Prepares the end and bumps the epoch. Returns undefined if the epoch is exhausted and no producer ID is
 * available.
 */
function prepareWithEpochBump(
  state: TransactionStateManager,
  transaction: TransactionMetadata,
  status: 'PrepareCommit' | 'PrepareAbort',
  nowMs: number,
): TransactionMetadata | undefined {
  const next = isEpochExhausted(transaction.producerEpoch)
    ? state.environment.takeProducerId()
    : NO_PRODUCER_ID;
  return next === undefined ? undefined : prepareEnd(transaction, status, EPOCH_BUMP_VERSION, next, nowMs);
}

/**
 * Aborts an open transaction and bumps the epoch, which fences its producer.
 * @returns undefined if a new producer ID is needed and none is available
 */
export const fenceProducer = (
  state: TransactionStateManager,
  transaction: TransactionMetadata,
  nowMs: number,
): TransactionMetadata | undefined =>
  state.environment.transactionVersion() >= EPOCH_BUMP_VERSION
    ? prepareWithEpochBump(state, transaction, 'PrepareAbort', nowMs)
    : fenceAndAbort(transaction, nowMs);

import type { DecisionContext } from '../coordinator-shard.ts';
import type { TransactionMetadata } from './transaction.ts';
import { respondWith, storeTransaction } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';
import { prepareComplete } from './transaction-transitions.ts';

/**
 * Completes a prepared transaction once all of its markers are durable.
 * @param prepared the transaction whose markers were written. A different transaction with the same ID is not
 *   affected.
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

import type { DecisionContext } from '../coordinator-shard.ts';
import { NO_TIMEOUT, type TransactionMetadata } from './transaction.ts';
import { transactionRecord } from './transaction-records.ts';
import type { MarkersNeeded, TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';

/** Creates a decision that responds to the current request and changes nothing. */
export const respondWith = (context: DecisionContext, response: unknown): TransactionDecision => ({
  records: [],
  changes: [],
  replies: [{ to: context.reply, response }],
});

/**
 * Creates a decision that stores `next`. If `next` is prepared, its markers are sent once the record is
 * durable.
 */
export function storeTransaction(
  state: TransactionStateManager,
  context: DecisionContext,
  next: TransactionMetadata,
  ...responses: readonly unknown[]
): TransactionDecision {
  const { transactionalId, lastProducerEpoch } = next;
  const begins = next.status === 'Ongoing' && state.transaction(transactionalId)?.status !== 'Ongoing';
  const deadlineMs =
    begins && next.timeoutMs !== NO_TIMEOUT ? context.monotonicMs + next.timeoutMs : next.deadlineMs;
  return {
    records: [transactionRecord(next, state.environment.transactionVersion())],
    changes: [{ kind: 'transient', transactionalId, lastProducerEpoch, deadlineMs }],
    replies: responses.map((response) => ({ to: context.reply, response })),
    effects: isPrepared(next.status) ? [{ kind: 'markers', transaction: next } satisfies MarkersNeeded] : [],
  };
}

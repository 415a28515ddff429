import type { DecisionContext } from '../coordinator-shard.ts';
import { NO_TIMEOUT, type Transaction } from './transaction.ts';
import { transactionRecord } from './transaction-records.ts';
import type { MarkersNeeded, TransactionDecision, TransactionState } from './transaction-state.ts';
import { isPrepared } from './transaction-status.ts';

/** Creates a decision that responds to the current request and changes nothing. */
export const answered = (context: DecisionContext, answer: unknown): TransactionDecision => ({
  records: [],
  changes: [],
  replies: [{ to: context.reply, answer }],
});

/**
 * Creates a decision that stores `next`. If `next` is prepared, its markers are sent once the record is
 * durable.
 */
export function stored(
  state: TransactionState,
  context: DecisionContext,
  next: Transaction,
  ...answers: readonly unknown[]
): TransactionDecision {
  const { transactionalId, lastProducerEpoch } = next;
  const begins = next.status === 'Ongoing' && state.transaction(transactionalId)?.status !== 'Ongoing';
  const deadlineMs =
    begins && next.timeoutMs !== NO_TIMEOUT ? context.monotonicMs + next.timeoutMs : next.deadlineMs;
  return {
    records: [transactionRecord(next, state.environment.transactionVersion())],
    changes: [{ kind: 'unstored', transactionalId, lastProducerEpoch, deadlineMs }],
    replies: answers.map((answer) => ({ to: context.reply, answer })),
    effects: isPrepared(next.status) ? [{ kind: 'markers', transaction: next } satisfies MarkersNeeded] : [],
  };
}

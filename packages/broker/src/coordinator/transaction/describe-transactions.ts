import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import type { TransactionMetadata } from './transaction.ts';
import { respondWith } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import type { TransactionStatus } from './transaction-status.ts';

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

/** A transaction must match every filter that is defined. */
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

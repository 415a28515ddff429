import type { DecisionContext } from '../coordinator-shard.ts';
import { fenceProducer } from './end-transaction.ts';
import { storeTransaction } from './transaction-decision.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';

/**
 * Aborts transactions that have exceeded their timeout and fences their producers, so that read_committed
 * consumers are not blocked forever. Runs every `transaction.abort.timed.out.transaction.cleanup.interval.ms`
 * while any transaction is open.
 */
export function abortTimedOut(state: TransactionStateManager, context: DecisionContext): TransactionDecision {
  const { abortTimedOutIntervalMs, retryDelayMs } = state.environment.config;
  const aborts: TransactionDecision[] = [];
  let delayMs = abortTimedOutIntervalMs;
  for (const transaction of state.transactions()) {
    if (transaction.deadlineMs === undefined || transaction.deadlineMs > context.monotonicMs) continue;
    const aborted = fenceProducer(state, transaction, context.nowMs);
    // No new producer ID is available yet, so retry sooner.
    if (aborted === undefined) delayMs = Math.min(delayMs, retryDelayMs);
    else aborts.push(storeTransaction(state, context, aborted));
  }
  return {
    records: [],
    changes: [{ kind: 'timeouts-checked', nextCheckMs: context.monotonicMs + delayMs }],
    replies: [],
    // The aborts are independent. Each one that is stored needs its markers, even if another fails.
    parts: aborts,
  };
}

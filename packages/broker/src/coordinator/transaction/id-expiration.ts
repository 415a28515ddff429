// Expires transactional IDs that have been unused for `transactional.id.expiration.ms`.
//
// Under memory pressure, IDs are evicted earlier: first those that never had a transaction, then those that
// have been idle for longer than average. An ID with an open transaction is never removed. A producer whose
// ID was removed gets INVALID_PRODUCER_ID_MAPPING and must reinitialize. Its committed data is not affected.
import type { DecisionContext } from '../coordinator-shard.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { TransactionMetadata } from './transaction.ts';
import { transactionBytes } from './transaction-memory.ts';
import { transactionTombstone } from './transaction-records.ts';
import type { TransactionDecision, TransactionStateManager } from './transaction-state.ts';
import { isComplete } from './transaction-status.ts';

/** Limits how long one eviction blocks the event loop. */
const MAX_EVICTIONS_PER_DECISION = 500;

export function expireIds(state: TransactionStateManager, context: DecisionContext): TransactionDecision {
  const { idExpirationMs, removeExpiredIntervalMs } = state.environment.config;
  const oldestMs = context.nowMs - (context.expiryLagMs ?? 0) - idExpirationMs;
  const expired = [...state.transactions()].filter((transaction) => isIdle(transaction) && transaction.lastUpdateMs <= oldestMs);
  return {
    records: expired.map(({ transactionalId }) => transactionTombstone(transactionalId)),
    splittable: true,
    changes: [{ kind: 'ids-checked', nextCheckMs: context.monotonicMs + removeExpiredIntervalMs }],
    replies: [],
  };
}

/**
 * Evicts idle IDs until the shard uses at most `targetBytes`, or until MAX_EVICTIONS_PER_DECISION. Responds
 * with the number evicted.
 */
export function evictIdleIds(
  state: TransactionStateManager,
  context: DecisionContext,
  targetBytes: number,
): TransactionDecision {
  let [unused, idle, sumMs] = [0, 0, 0];
  for (const transaction of state.transactions()) {
    if (!isIdle(transaction)) continue;
    idle += 1;
    sumMs += context.nowMs - transaction.lastUpdateMs;
    if (isUnused(transaction)) unused += 1;
  }
  const isEvictable = (transaction: TransactionMetadata): boolean =>
    unused > 0 ? isUnused(transaction) : isIdle(transaction) && context.nowMs - transaction.lastUpdateMs >= sumMs / idle;
  const records: CoordinatorRecord[] = [];
  let bytes = state.storedBytes;
  for (const transaction of state.transactions()) {
    if (bytes <= targetBytes || records.length === MAX_EVICTIONS_PER_DECISION) break;
    if (!isEvictable(transaction)) continue;
    records.push(transactionTombstone(transaction.transactionalId));
    bytes -= transactionBytes(transaction);
  }
  const replies = [{ to: context.reply, response: records.length }];
  return { records, splittable: true, changes: [], replies };
}

const isIdle = ({ status }: TransactionMetadata): boolean => status === 'Empty' || isComplete(status);

/** Whether the ID was initialized once and never began a transaction. */
const isUnused = ({ status, producerEpoch }: TransactionMetadata): boolean =>
  status === 'Empty' && producerEpoch === 0;

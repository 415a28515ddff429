// Expires transactional IDs that have been unused for `transactional.id.expiration.ms`.
//
// Under memory pressure, IDs are evicted earlier: first those that never had a transaction, then those that
// have been idle for longer than average. An ID with an open transaction is never removed. A producer whose
// ID was removed gets INVALID_PRODUCER_ID_MAPPING and must reinitialize. Its committed data is not affected.
import type { DecisionContext } from '../coordinator-shard.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { Transaction } from './transaction.ts';
import { transactionBytes } from './transaction-memory.ts';
import { transactionTombstone } from './transaction-records.ts';
import type { TransactionDecision, TransactionState } from './transaction-state.ts';
import { isComplete } from './transaction-status.ts';

/** Limits how long one eviction blocks the event loop. */
const MAX_FORGOTTEN_AT_ONCE = 500;

export function expireIds(state: TransactionState, context: DecisionContext): TransactionDecision {
  const { idExpirationMs, removeExpiredIntervalMs } = state.environment.settings;
  const oldestMs = context.nowMs - (context.expiryLagMs ?? 0) - idExpirationMs;
  const expired = [...state.transactions()].filter((each) => isSilent(each) && each.lastUpdateMs <= oldestMs);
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
export function forgetSilent(
  state: TransactionState,
  context: DecisionContext,
  enoughBytes: number,
): TransactionDecision {
  let [unused, silent, sumMs] = [0, 0, 0];
  for (const each of state.transactions()) {
    if (!isSilent(each)) continue;
    silent += 1;
    sumMs += context.nowMs - each.lastUpdateMs;
    if (isUnused(each)) unused += 1;
  }
  const mayGo = (each: Transaction): boolean =>
    unused > 0 ? isUnused(each) : isSilent(each) && context.nowMs - each.lastUpdateMs >= sumMs / silent;
  const records: CoordinatorRecord[] = [];
  let bytes = state.storedBytes;
  for (const each of state.transactions()) {
    if (bytes <= enoughBytes || records.length === MAX_FORGOTTEN_AT_ONCE) break;
    if (!mayGo(each)) continue;
    records.push(transactionTombstone(each.transactionalId));
    bytes -= transactionBytes(each);
  }
  const replies = [{ to: context.reply, answer: records.length }];
  return { records, splittable: true, changes: [], replies };
}

const isSilent = ({ status }: Transaction): boolean => status === 'Empty' || isComplete(status);

/** Whether the ID was initialized once and never began a transaction. */
const isUnused = ({ status, producerEpoch }: Transaction): boolean =>
  status === 'Empty' && producerEpoch === 0;

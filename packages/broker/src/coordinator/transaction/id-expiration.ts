// Transactional ids that nobody has used for `transactional.id.expiration.ms` are forgotten, so that ids which were made up once do not stay for ever;
// sooner when there is no room for more: first those that never had a transaction, then those that are silent for longer than the average. Never one whose
// transaction is open. A producer whose id was forgotten is told INVALID_PRODUCER_ID_MAPPING, and begins anew; nothing that it has committed changes.
import type { DecisionContext } from '../coordinator-shard.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { Transaction } from './transaction.ts';
import { transactionBytes } from './transaction-memory.ts';
import { transactionTombstone } from './transaction-records.ts';
import type { TransactionDecision, TransactionState } from './transaction-state.ts';
import { isComplete } from './transaction-status.ts';

/** Forgotten by one decision, which holds up the event loop. */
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

/** Forgets silent ids until all of this partition take no more than `enoughBytes`, or some of them. Answers how many. */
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

/** It was given to a producer once, which has not begun a transaction. */
const isUnused = ({ status, producerEpoch }: Transaction): boolean =>
  status === 'Empty' && producerEpoch === 0;

import { storedStateBytes } from '../../fairness/memory-plan.ts';
import type { BrokerSettings } from '../../settings/broker-settings.ts';
import { DEFAULT_TRANSACTION_SETTINGS, type TransactionSettings } from './transaction-settings.ts';

/** Derives the transaction coordinator's config from the broker config. */
export function transactionSettingsOf(settings: BrokerSettings): TransactionSettings {
  return {
    ...DEFAULT_TRANSACTION_SETTINGS,
    maxTimeoutMs: settings.transactionMaxTimeoutMs,
    abortTimedOutIntervalMs: settings.transactionAbortTimedOutIntervalMs,
    idExpirationMs: settings.transactionalIdExpirationMs,
    removeExpiredIntervalMs: settings.transactionRemoveExpiredIntervalMs,
    twoPhaseCommit: settings.transactionTwoPhaseCommitEnable,
    maxIdsPerPartition: settings.transactionMaxIdsPerPartition,
    maxStoredBytes: storedStateBytes().transactions,
    maxPendingRequests: settings.transactionMaxPendingRequests,
  };
}

import { coordinatorStateLimits } from '../../fairness/memory-plan.ts';
import type { BrokerConfig } from '../../settings/broker-settings.ts';
import { DEFAULT_TRANSACTION_COORDINATOR_CONFIG, type TransactionCoordinatorConfig } from './transaction-settings.ts';

/** Derives the transaction coordinator's config from the broker config. */
export function createTransactionCoordinatorConfig(config: BrokerConfig): TransactionCoordinatorConfig {
  return {
    ...DEFAULT_TRANSACTION_COORDINATOR_CONFIG,
    maxTimeoutMs: config.transactionMaxTimeoutMs,
    abortTimedOutIntervalMs: config.transactionAbortTimedOutIntervalMs,
    idExpirationMs: config.transactionalIdExpirationMs,
    removeExpiredIntervalMs: config.transactionRemoveExpiredIntervalMs,
    twoPhaseCommit: config.transactionTwoPhaseCommitEnable,
    maxIdsPerPartition: config.transactionMaxIdsPerPartition,
    maxStoredBytes: coordinatorStateLimits().transactions,
    maxPendingRequests: config.transactionMaxPendingRequests,
  };
}

// Reports the use and the limit of each memory budget in resources/memory-budget.ts, and of the storage
// engine's memory.
import type { BrokerContext, ProcessContext } from '../api/context.ts';
import { DELAYED_FETCH_PARTITION_BYTES } from '../api/fetch/delayed-fetches.ts';
import { TARGET_BYTES } from '../api/fetch/fetch-targets.ts';
import type { ConnectionMemoryPools } from '../network/connection-memory-pools.ts';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';
import { coordinatorStateLimits, type MemoryBudget } from '../resources/memory-budget.ts';

export interface MemoryUsers {
  readonly budget: MemoryBudget;
  readonly shared: ProcessContext;
  readonly brokers: readonly BrokerContext[];
  readonly pools: ConnectionMemoryPools;
}

export function collectMemoryMetrics(
  out: BrokerCollection,
  { budget, shared, brokers, pools }: MemoryUsers,
): void {
  const report = (name: string, usedBytes: number, limitBytes: number): void => {
    out.set('moldau_memory_budget_used_bytes', usedBytes, name);
    out.set('moldau_memory_budget_limit_bytes', Math.floor(limitBytes), name);
  };
  const sum = (read: (broker: BrokerContext) => number): number =>
    brokers.reduce((total, broker) => total + read(broker), 0);
  // Requests of different sizes use separate pools, and one full pool is enough to delay its clients.
  for (const [size, pool] of Object.entries(pools.requestPools))
    report(`requests_${size}`, pool.used, pool.maxBytes);
  report('responses', pools.responses.used, pools.responses.maxBytes);
  report(
    'fetch_sessions',
    sum(({ fetchSessions }) => fetchSessions.partitions) * TARGET_BYTES,
    budget.fetches / 2,
  );
  report(
    'delayed_fetches',
    sum(({ delayedFetches }) => delayedFetches.partitions) * DELAYED_FETCH_PARTITION_BYTES,
    budget.fetches / 2,
  );
  report(
    'share_sessions',
    sum(({ shares }) => shares.sessions.partitions) * TARGET_BYTES,
    budget.fetches / 4,
  );
  report(
    'groups',
    sum(({ groups }) => groups.memberBytes),
    budget.groups,
  );
  report('producers', shared.partitions.producerBytes, budget.producers);
  report('quota_rates', shared.mutationQuotas.bytes + sum(({ quotas }) => quotas.bytes), budget.rates);
  report('client_metrics', shared.telemetry.bytes, budget.metrics);
  // Each broker of the process applies these limits to its own coordinators.
  const { offsets, transactions } = coordinatorStateLimits();
  report(
    'offsets',
    sum(({ groups }) => groups.storedBytes),
    offsets * brokers.length,
  );
  report(
    'transactions',
    sum((broker) => broker.transactions.storedBytes),
    transactions * brokers.length,
  );
  report(
    'share_state',
    sum(({ shares }) => shares.coordinator.storedBytes),
    transactions * brokers.length,
  );
  const storage = shared.logs.memoryUsage?.();
  if (storage === undefined) return;
  report('unwritten_records', storage.unwritten.usedBytes, storage.unwritten.limitBytes);
  for (const cache of ['tail', 'read'] as const) {
    out.set('moldau_cache_used_bytes', storage[cache].usedBytes, cache);
    out.set('moldau_cache_limit_bytes', storage[cache].limitBytes, cache);
  }
}

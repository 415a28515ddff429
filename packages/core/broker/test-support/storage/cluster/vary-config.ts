// Lets a simulation's seed vary every option of the cluster engine.
import { type ClusterLogConfig, DEFAULT_CLUSTER_LOG_CONFIG } from '../../../src/storage/cluster/config.ts';
import type { Swarm } from '../../simulation/swarm.ts';

/** With these values, a short run uploads, materializes, merges, compacts and reads objects. */
const OTHER_VALUES: Record<keyof ClusterLogConfig, readonly number[]> = {
  tailMaxBytes: [1000],
  pressureBytes: [2000],
  unwrittenMaxBytes: [50_000],
  inlineMaxBytes: [200, 2000],
  inlineBytesPerSecond: [10_000],
  smallBatchBytes: [1, 200],
  materializeBytes: [500, 5000],
  materializedObjectMinBytes: [1],
  objectBytes: [1000],
  uploadIdleMs: [1],
  uploadWaitMs: [1, 20],
  uploadStalledMs: [30],
  objectMaxBytes: [1000],
  maxUploads: [1, 2],
  reservedObjects: [1, 2],
  reservationMs: [500],
  retryMs: [1],
  maxRetryMs: [20],
  snapshotBytes: [500],
  snapshotIntervalMs: [100],
  readCacheBytes: [64_000],
  firstReadBytes: [500],
  readAheadBytes: [2000],
  readAttempts: [4],
  mergeIntervalMs: [200],
  mergeMinRows: [2],
  mergeMemoryBytes: [20_000],
  backlogMaxRows: [200],
  backlogMaxInlineBytes: [1_000_000],
  mergedMaxBytes: [3000],
  mergedInlineMaxBytes: [0],
  compactMinBytes: [1],
  gcIntervalMs: [500],
  intentMs: [4000],
  graceMs: [500],
  // This must exceed the time by which a simulated upload can be late.
  redeleteMs: [90_000],
  retentionCheckIntervalMs: [500],
  closeTimeoutMs: [0],
};

/** @param usual the simulation's own values, where they are not the defaults */
export function varyConfig(swarm: Swarm, usual: Partial<ClusterLogConfig> = {}): ClusterLogConfig {
  const config = { ...DEFAULT_CLUSTER_LOG_CONFIG, ...usual };
  if (!swarm.enables('engine-options', 0.75)) return config;
  for (const name of Object.keys(OTHER_VALUES) as (keyof ClusterLogConfig)[])
    config[name] = swarm.limit(name, config[name], ...OTHER_VALUES[name]);
  return config;
}

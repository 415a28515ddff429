// Opens the local storage engine: the metadata log and the partitions in a data directory that this process
// owns.
import { openDataDirectory } from './data-directory.ts';
import { openLocalLogStore } from '../storage/local/open-store.ts';
import { DEFAULT_LOCAL_LOG_CONFIG } from '../storage/local/config.ts';
import { SpaceReserve } from '../storage/local/space-reserve.ts';
import { planMembershipChange } from '../metadata/controller/membership.ts';
import { planRestart } from '../metadata/controller/new-history.ts';
import { openLocalMetadataStore } from '../metadata/local/local-metadata-store.ts';
import { planClusterCreation } from '../metadata/ids.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';
import { GENERAL_CONFIGS } from '../config/definitions/broker-configs.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC } from '../config/internal-topics.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { type LocalClock, openLocalClock } from '../storage/time/local-clock.ts';
import { SecretsKey } from '../security/secrets-key.ts';
import { CleanupStack } from './cleanup-stack.ts';
import { JUMP_THRESHOLD_MS } from '../storage/time/jump-guard.ts';

/** Groups keep working on a full disk, so that applications can read records before they are deleted. */
const ESSENTIAL_TOPICS = new Set([GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC]);
/** More than a change of a partition takes in the metadata log. */
const MAX_CHANGE_BYTES = 512;

/**
 * Returns a function that opens the local storage engine. That function rejects with a DataDirectoryError,
 * MetadataError, LogError or DiskError.
 *
 * @param durability with `fsync`, records are synced before they are acknowledged. With `os`, they are only
 *   written to the page cache.
 */
export const localStorageEngine =
  (durability: 'fsync' | 'os'): OpenStorage =>
  (options) =>
    openLocalStorage(options, durability);

async function openLocalStorage(options: StorageOptions, durability: 'fsync' | 'os'): Promise<Storage> {
  const { disk, config, logger, onFatal } = options;
  const cleanup = new CleanupStack(logger);
  return cleanup.cleanUpOnError(async () => {
    const directory = await openDataDirectory(disk, options.dir, false, options);
    cleanup.push(() => directory.release());
    const reserve = await SpaceReserve.open(disk, directory.logs, DEFAULT_LOCAL_LOG_CONFIG.reserveBytes);
    const metadata = await openLocalMetadataStore({
      disk: reserve.controlDisk,
      directory: directory.metadata,
      logger,
      onFatal,
    });
    cleanup.push(() => metadata.close());
    const localClock = await openLocalClock({
      ...options,
      disk: reserve.controlDisk,
      directory: options.dir,
      limits: { thresholdMs: JUMP_THRESHOLD_MS, delayMs: config.clockJumpDelayMs },
    });
    cleanup.push(() => localClock.close());
    const { clock } = localClock;
    const effectiveConfig = new DynamicBrokerConfig(config, () => metadata.image, config.nodeId);
    const logs = await openLocalLogStore({
      disk,
      clock,
      directory: directory.logs,
      reserve,
      essentialTopics: ESSENTIAL_TOPICS,
      config: {
        durability,
        commitLingerMs: config.logCommitLingerMs,
        directMinBytes: config.logDirectWriteMinBytes,
        maxOpenFiles: options.maxOpenFiles,
        retentionCheckIntervalMs: config.logRetentionCheckIntervalMs,
        checksRetentionEarly: !config.originals.has(GENERAL_CONFIGS.logRetentionCheckIntervalMs.name),
      },
      cleaner: () => effectiveConfig.current.cleaner,
      logger,
      onFatal,
    });
    cleanup.push(() => logs.close());
    options.metrics?.register((out) => logs.collectMetrics(out));
    return {
      clock,
      metadata,
      logs,
      shared: undefined,
      membership: undefined,
      secretsKey: SecretsKey.inDirectory(disk, options.dir, options.random),
      brokerIds: Array.from({ length: options.brokers }, (_, i) => config.nodeId + i),
      logDir: directory.logs,
      lastRunMs: localClock.lastRunMs,
      async join(brokers) {
        await registerBrokers(options, metadata, brokers);
        await startNewEpochs(options, metadata, localClock);
      },
      onClusterUnreachable: () => {},
      holdsLease: () => true,
      confirmation: { isConfirmed: true, waitForConfirmation: async () => {} },
      ready: () => localClock.startSaving(),
      leave: async () => {},
      close: () => cleanup.run(),
    };
  });
}

/** Initializes the cluster metadata on first start, and registers this process's brokers in it. */
async function registerBrokers(
  { config, random }: StorageOptions,
  metadata: MetadataStore,
  brokers: Parameters<Storage['join']>[0],
): Promise<void> {
  let isUnchanged = false;
  try {
    await metadata.propose((image) => {
      const changes = [
        ...planClusterCreation(image, random, config.clusterId),
        ...planMembershipChange(image, brokers, { rebalance: config.autoLeaderRebalanceEnable }),
      ];
      isUnchanged =
        changes.length === 1 && JSON.stringify(brokers) === JSON.stringify([...image.brokers.values()]);
      return { changes, response: undefined };
    });
  } catch (error) {
    // UNAVAILABLE means that the disk and its reserve are full. If the broker registrations are unchanged,
    // the failed write would only have recorded this startup. In that case, start anyway and serve reads.
    if (!(isUnchanged && error instanceof MetadataError && error.code === 'UNAVAILABLE')) throw error;
  }
}

/** Any start can be that of a restored copy, whose original has accepted more records (`planRestart`). */
async function startNewEpochs(
  { disk, dir, logger }: StorageOptions,
  metadata: MetadataStore,
  localClock: LocalClock,
): Promise<void> {
  const { lastRunMs, clock } = localClock;
  if (lastRunMs === undefined) return;
  // A broker with a full disk must start, and needs its reserve to delete records.
  const { free } = await disk.space(dir).catch(() => ({ free: Infinity }));
  const changes = planRestart(metadata.image, lastRunMs, clock.now());
  const isStored = free >= changes.length * MAX_CHANGE_BYTES && (await tryPropose(metadata, changes));
  // Without the save, each start that fails after this step would count the same downtime again.
  if (isStored) await localClock.save();
  else logger.warn({ event: 'storage.epochs_reused' }, 'disk is full, continuing the previous leader epochs');
}

/** Returns false if the disk is full. */
async function tryPropose(metadata: MetadataStore, changes: readonly MetadataChange[]): Promise<boolean> {
  try {
    return await metadata.propose(() => ({ changes, response: true }));
  } catch (error) {
    if (error instanceof MetadataError && error.code === 'UNAVAILABLE') return false;
    throw error;
  }
}

// Opens the local storage engine: the metadata log and the partitions in a data directory that this process
// owns.
import { DiskError, readFileIfExists, replaceFileAtomically } from '@moldau/runtime';
import { openDataDirectory } from './data-directory.ts';
import { openLocalLogStore } from '../storage/local/local-log-store.ts';
import { DEFAULT_LOCAL_LOG_CONFIG } from '../storage/local/config.ts';
import { SpaceReserve } from '../storage/local/space-reserve.ts';
import { planMembershipChange } from '../metadata/controller/membership.ts';
import { NewHistory } from '../metadata/controller/new-history.ts';
import { openLocalMetadataStore } from '../metadata/local/local-metadata-store.ts';
import { planClusterCreation } from '../metadata/ids.ts';
import { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC } from '../config/internal-topics.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { openLocalClock } from '../storage/time/local-clock.ts';
import { CleanupStack } from './cleanup-stack.ts';

/** Groups keep working on a full disk, so that applications can read records before they are deleted. */
const ESSENTIAL_TOPICS = new Set([GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC]);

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
    const directory = await openDataDirectory(disk, options.dir);
    cleanup.push(() => directory.release());
    const reserve = await SpaceReserve.open(disk, directory.logs, DEFAULT_LOCAL_LOG_CONFIG.reserveBytes);
    const metadata = await openLocalMetadataStore({
      disk: reserve.controlDisk,
      directory: directory.metadata,
      logger,
      onFatal,
      snapshotAfterBytes: config.metadataSnapshotAfterBytes,
    });
    cleanup.push(() => metadata.close());
    const localClock = await openLocalClock({
      ...options,
      disk: reserve.controlDisk,
      directory: options.dir,
      limits: config.clockJump,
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
      brokerIds: Array.from({ length: options.brokers }, (_, i) => config.nodeId + i),
      logDir: directory.logs,
      async join(brokers) {
        await registerBrokers(options, metadata, brokers);
        await startNewHistoryIfCopied(options, metadata).catch(ignoreFullDisk);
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

/**
 * A copy of a data directory can be a restored backup, whose original has accepted more records. New leader
 * epochs show every reader where the two diverge. A snapshot of a volume looks like the original.
 */
async function startNewHistoryIfCopied(
  { disk, dir, clock, logger }: StorageOptions,
  metadata: MetadataStore,
): Promise<void> {
  const id = await disk.fileId?.(`${dir}/moldau.json`);
  if (id === undefined) return;
  const path = `${dir}/file-id`;
  const stored = await readFileIfExists(disk, path);
  if (stored !== undefined) {
    if (Buffer.from(stored).toString() === id) return;
    const history = new NewHistory(clock.now(), clock.now());
    await metadata.propose((image) => ({
      // The history of a mirrored topic is that of its source.
      changes: history
        .planMetadataChanges(image)
        .filter((change) => change.kind !== 'partition-changed' || !image.mirroredTopics.has(change.topic)),
      response: undefined,
    }));
    logger.info(
      { event: 'storage.directory_copied' },
      'data directory is a copy, starting new leader epochs',
    );
  }
  await replaceFileAtomically(disk, path, Buffer.from(id));
  await disk.syncDirectory(dir);
}

/** A broker with a full disk must start, so that records can be read and deleted. */
function ignoreFullDisk(error: unknown): void {
  if (error instanceof DiskError && error.code === 'NO_SPACE') return;
  if (!(error instanceof MetadataError && error.code === 'UNAVAILABLE')) throw error;
}

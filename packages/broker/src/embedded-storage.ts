// Opens the local storage engine: the metadata log and the partitions in a data directory that this process
// owns.
import { openDataFolder } from './data-folder.ts';
import { openLocalLogStore } from './log/local/local-log-store.ts';
import { brokersForRun } from './metadata/brokers-for-run.ts';
import { openLocalMetadataStore } from './metadata/local/local-metadata-store.ts';
import { newCluster } from './metadata/new-cluster.ts';
import { MetadataError, type MetadataStore } from './metadata/metadata-store.ts';
import { EffectiveSettings } from './settings/effective-settings.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { openLocalClock } from './time/local-clock.ts';
import { Undo } from './undo.ts';

/**
 * @param durability with `fsync`, records are synced before they are acknowledged. With `os`, they are only
 *   written to the page cache.
 * @throws DataDirectoryError, MetadataError, LogError or DiskError when the storage is opened
 */
export const embeddedStorage =
  (durability: 'fsync' | 'os'): OpenStorage =>
  (options) =>
    open(options, durability);

async function open(options: StorageOptions, durability: 'fsync' | 'os'): Promise<Storage> {
  const { disk, settings, logger, onFatal } = options;
  const undo = new Undo(logger);
  return undo.ifFails(async () => {
    const folder = await openDataFolder(disk, options.folder);
    undo.push(() => folder.release());
    const metadata = await openLocalMetadataStore({
      disk,
      folder: folder.metadata,
      logger,
      onFatal,
      snapshotAfterBytes: settings.metadataSnapshotAfterBytes,
    });
    undo.push(() => metadata.close());
    const localClock = await openLocalClock({
      ...options,
      directory: options.folder,
      limits: settings.clockJump,
    });
    undo.push(() => localClock.close());
    const { clock } = localClock;
    const now = new EffectiveSettings(settings, () => metadata.image, settings.nodeId);
    const logs = await openLocalLogStore({
      disk,
      clock,
      folder: folder.logs,
      settings: {
        durability,
        maxOpenFiles: options.maxOpenFiles,
        retentionCheckIntervalMs: settings.logRetentionCheckIntervalMs,
      },
      cleaner: () => now.current.cleaner,
      logger,
      onFatal,
    });
    undo.push(() => logs.close());
    return {
      clock,
      metadata,
      logs,
      shared: undefined,
      members: undefined,
      brokerIds: Array.from({ length: options.brokers }, (_, i) => settings.nodeId + i),
      place: folder.logs,
      join: (brokers) => beginRun(options, metadata, brokers),
      onSilence: () => {},
      holdsLease: () => true,
      ready: () => localClock.startSaving(),
      leave: async () => {},
      close: () => undo.run(),
    };
  });
}

/** Creates the cluster on first start, and registers this run's brokers in the metadata. */
async function beginRun(
  { settings, random }: StorageOptions,
  metadata: MetadataStore,
  brokers: Parameters<Storage['join']>[0],
): Promise<void> {
  let isAsBefore = false;
  try {
    await metadata.propose((image) => {
      const changes = [
        ...newCluster(image, random),
        ...brokersForRun(image, brokers, { rebalance: settings.autoLeaderRebalanceEnable }),
      ];
      isAsBefore =
        changes.length === 1 && JSON.stringify(brokers) === JSON.stringify([...image.brokers.values()]);
      return { changes, answer: undefined };
    });
  } catch (error) {
    // The disk is full. If the brokers are unchanged, only the run counter is lost, so start anyway and serve
    // reads.
    if (!(isAsBefore && error instanceof MetadataError && error.code === 'UNAVAILABLE')) throw error;
  }
}

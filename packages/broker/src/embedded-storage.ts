// The engine for one machine: metadata log and partitions in a data folder, which belongs to this process alone.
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
 * @param durability `fsync`: acknowledged means durable. `os`: acknowledged means handed to the operating system
 * @throws DataFolderError, MetadataError, LogError, DiskError (rejects)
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

/** Makes the cluster if it is new, and tells the metadata which brokers there are in this run. */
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
    // The disk is full. Reads are served all the same: only that there was one more run is not noted.
    if (!(isAsBefore && error instanceof MetadataError && error.code === 'UNAVAILABLE')) throw error;
  }
}

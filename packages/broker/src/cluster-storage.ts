// Opens the cluster storage engine: PostgreSQL for metadata and sequencing, and object storage for records.
// The data directory holds only the process's identity.
//
// This module is loaded only in cluster mode.
import { openBucket } from '@moldau/runtime/node/open-bucket.ts';
import { admitToBucket, isDataLoss } from './cluster-ownership.ts';
import { openDataFolder } from './data-folder.ts';
import { checkPostgresConnections, openPostgres } from './database/postgres-database.ts';
import { migrate } from './database/migrate.ts';
import { EffectiveSettings } from './settings/effective-settings.ts';
import { readOnlyStore } from './log/cluster/ownership/read-only-store.ts';
import { openSharedLogStore } from './log/cluster/shared-log-store.ts';
import { hasStore } from './log/cluster/store-identity.ts';
import { serveHealthRequests } from './metadata/postgres/health-requests.ts';
import { decryptionProblems, openConfigCipher } from './metadata/postgres/config-cipher.ts';
import { openCluster } from './metadata/postgres/open-cluster.ts';
import { startServerMonitor, warnOfConnectionLimit } from './metadata/postgres/server-monitor.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { Undo } from './undo.ts';
import { waitForService } from './wait-for-service.ts';

export interface ClusterPlace {
  /** `postgres://user@host/database`. List several hosts to allow failover to a standby. */
  readonly postgres: string;
  /** `s3://name` or `s3://name/prefix`. */
  readonly bucket: string;
  /** The endpoint of an S3-compatible service other than AWS. */
  readonly endpoint: string | undefined;
  /** How long a process may be unresponsive before its partitions fail over. */
  readonly leaseMs: number;
  /** The software version, shown in the cluster status. */
  readonly program: string;
  /** Serves a copy of the database without ever changing the bucket. Default false. */
  readonly readOnly?: boolean | undefined;
}

/**
 * @throws DataDirectoryError, DatabaseError, ObjectStoreError, MetadataError, LogError or OwnershipError when
 *   the storage is opened
 */
export const clusterStorage =
  (place: ClusterPlace): OpenStorage =>
  (options) =>
    open(place, options);

async function open(place: ClusterPlace, options: StorageOptions): Promise<Storage> {
  const { random, disk, settings, logger } = options;
  const undo = new Undo(logger);
  return undo.ifFails(async () => {
    const folder = await openDataFolder(disk, options.folder, true);
    undo.push(() => folder.release());
    const postgres = { url: place.postgres, clock: options.clock };
    const connectionLimit = await waitForService(options, () => checkPostgresConnections(postgres));
    const database = await waitForService(options, () => openPostgres(postgres));
    undo.push(() => database.close());
    const monitor = await startServerMonitor({ ...options, database, limits: settings.clockJump });
    undo.push(async () => monitor.close());
    const { clock } = monitor;
    await migrate(database);
    const { bucket, endpoint, leaseMs, readOnly = false } = place;
    const isInUse = await hasStore(database);
    const opened = await waitForService(options, () =>
      openBucket({ bucket, endpoint, clock, random, isInUse }),
    );
    undo.push(async () => opened.close());
    const objects = readOnly ? readOnlyStore(opened) : opened;
    const intervalMs = leaseMs;
    const ownership = await admitToBucket({ database, objects, clock, random, logger, intervalMs, readOnly });
    undo.push(() => ownership.close());
    // The loss is recorded first, so that no broker starts on this database, whatever its data directory.
    const recordLoss = async (error: unknown): Promise<void> => {
      if (isDataLoss(error)) await ownership.reportLoss();
    };
    const onFatal = (reason: Error): void => void recordLoss(reason).then(() => options.onFatal(reason));
    const cipher = await waitForService(options, () =>
      openConfigCipher({ database, objects, random, readOnly }),
    );
    const cluster = await openCluster({
      database,
      cipher,
      disk,
      folder: folder.metadata,
      clock,
      random,
      logger,
      settings,
      leaseMs,
      takeover: ownership.takeover,
      readOnly,
      program: place.program,
      brokers: options.brokers,
      brokerIds: settings.nodeIdIsSet ? settings.nodeId : undefined,
      onFatal,
    }).catch(async (error: unknown) => {
      await recordLoss(error);
      throw error;
    });
    undo.push(() => cluster.close());
    await warnOfConnectionLimit(database, connectionLimit, logger);
    const now = new EffectiveSettings(settings, () => cluster.metadata.image, cluster.brokerIds[0]!);
    const logs = await openSharedLogStore({
      database,
      objects,
      clock,
      random,
      settings: {
        retentionCheckIntervalMs: settings.logRetentionCheckIntervalMs,
        sweepIntervalMs: settings.clusterGcIntervalMs,
      },
      cleaner: () => now.current.cleaner,
      deletion: {
        graceMs: () => now.current.clusterDeletionGraceMs,
        authorize: (candidates) => ownership.authorizeDeletion(candidates),
      },
      readOnly,
      logger,
      onFatal,
    });
    undo.push(() => logs.close());
    const broker = {
      session: () => cluster.members.id,
      acknowledged: () => logs.acknowledged(),
      topicName: (topicId: string) => cluster.metadata.image.topicNamesById.get(topicId),
      onFatal,
    };
    if (!readOnly) await waitForService(options, () => ownership.start(broker));
    const stopHealthRequests = serveHealthRequests({
      database,
      clock,
      session: () => cluster.members.id,
      check: async () => [
        ...((await logs.checkHealth?.()) ?? []).map(({ message }) => message),
        ...decryptionProblems(cluster.metadata.image),
      ],
    });
    undo.push(async () => stopHealthRequests());
    return {
      clock,
      metadata: cluster.metadata,
      logs,
      shared: logs,
      members: cluster.members,
      brokerIds: cluster.brokerIds,
      place: place.bucket,
      join: (brokers) => cluster.join(brokers),
      ready: () => cluster.ready(),
      onSilence: (callback) => cluster.onSilence(callback),
      holdsLease: () => cluster.holdsLease,
      showUnopened: (partitions) => cluster.showUnopened(partitions),
      leave: () => cluster.leave(),
      close: () => undo.run(),
    };
  });
}

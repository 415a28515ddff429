// Opens the cluster storage engine: PostgreSQL for metadata and sequencing, and object storage for records.
// The data directory holds only the process's identity.
//
// This module is loaded only in cluster mode.
import { openBucket } from '@moldau/runtime/node/s3';
import { admitToBucket, isDataLoss } from './bucket-admission.ts';
import { openDataDirectory } from './data-directory.ts';
import { getControllerId } from '../api/metadata.ts';
import { checkPostgresConnections, openPostgres } from '../storage/postgres/postgres-database.ts';
import { PostgresMetrics } from '../storage/postgres/postgres-metrics.ts';
import { VacuumMonitor } from '../storage/postgres/vacuum-monitor.ts';
import { checkMergeBacklog, checkOldestSnapshot } from '../instrumentation/health/health-report.ts';
import { checkSchema, migrate } from '../storage/postgres/migrate.ts';
import { DynamicBrokerConfig } from '../config/dynamic-broker-config.ts';
import { memoryMaxBytes } from '../resources/memory-budget.ts';
import { openClusterLogStore } from '../storage/cluster/cluster-log-store.ts';
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../storage/cluster/config.ts';
import { crc32 } from '../storage/cluster/crc32.ts';
import { MeasuredObjectStore } from '../storage/cluster/measured-object-store.ts';
import { hasStore, readOnlyStore } from '../storage/cluster/store-identity.ts';
import { serveHealthRequests } from '../metadata/postgres/health-requests.ts';
import { decryptionProblems } from '../metadata/postgres/config-cipher.ts';
import { IdentityTables } from '../metadata/postgres/cluster-identity.ts';
import { KeyEncoder } from '../metadata/postgres/key-encoder.ts';
import { openCluster } from '../metadata/postgres/open-cluster.ts';
import { startServerMonitor, warnOfConnectionLimit } from '../metadata/postgres/server-monitor.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { SecretsKey } from '../security/secrets-key.ts';
import { CleanupStack } from './cleanup-stack.ts';
import { IdentityGuard, openAdmittedCipher } from './identity-guard.ts';
import { waitForService } from './wait-for-service.ts';

export interface ClusterStorageOptions {
  /** The database URL, `postgres://user@host/database`. List several hosts to allow failover to a standby. */
  readonly postgres: string;
  /** The bucket URL, `s3://name` or `s3://name/prefix`. */
  readonly bucket: string;
  /** The endpoint of an S3-compatible service other than AWS. */
  readonly endpoint: string | undefined;
  /** How long a process may be unresponsive before its partitions fail over. */
  readonly leaseMs: number;
  /** The software version and its commit, shown in the cluster status. */
  readonly program: string;
  /** If true, the broker runs on a copy of the database and never changes the bucket. Default: false. */
  readonly readOnly?: boolean | undefined;
}

/**
 * Returns a function that opens the cluster storage engine. That function rejects with a DataDirectoryError,
 * DatabaseError, ObjectStoreError, MetadataError, LogError or OwnershipError.
 */
export const clusterStorageEngine =
  (clusterOptions: ClusterStorageOptions): OpenStorage =>
  (options) =>
    openClusterStorage(clusterOptions, options);

async function openClusterStorage(
  clusterOptions: ClusterStorageOptions,
  options: StorageOptions,
): Promise<Storage> {
  const { random, disk, config, logger } = options;
  const cleanup = new CleanupStack(logger);
  return cleanup.cleanUpOnError(async () => {
    const directory = await openDataDirectory(disk, options.dir, true);
    cleanup.push(() => directory.release());
    const postgres = { url: clusterOptions.postgres, clock: options.clock };
    const connectionLimit = await waitForService(options, () => checkPostgresConnections(postgres));
    const postgresMetrics = new PostgresMetrics(options.clock);
    const onIgnoredParameters = (parameters: readonly string[]): void =>
      logger.warn(
        { event: 'postgres.parameters_ignored', parameters },
        'parameters of the URL have no effect',
      );
    const database = await waitForService(options, () =>
      openPostgres({ ...postgres, metrics: postgresMetrics, onIgnoredParameters }),
    );
    cleanup.push(() => database.close());
    const monitor = await startServerMonitor({ ...options, database, limits: config.clockJump });
    cleanup.push(async () => monitor.close());
    const { clock } = monitor;
    const { bucket, endpoint, leaseMs, readOnly = false } = clusterOptions;
    // In read-only mode, `admitToBucket` migrates the schema once it knows that the database is a copy.
    await (readOnly ? checkSchema(database) : migrate(database));
    const mustExist = await hasStore(database);
    const bucketStore = await waitForService(options, () =>
      openBucket({ bucket, endpoint, clock, random, mustExist, crc32 }),
    );
    cleanup.push(async () => bucketStore.close());
    const measuredStore = new MeasuredObjectStore(bucketStore, clock, {
      put: config.clusterPutPrice / 1000,
      get: config.clusterGetPrice / 1000,
    });
    const objects = readOnly ? readOnlyStore(measuredStore) : measuredStore;
    const intervalMs = leaseMs;
    const ownership = await admitToBucket({ database, objects, clock, random, logger, intervalMs, readOnly });
    cleanup.push(() => ownership.close());
    // If PostgreSQL has lost acknowledged data, record the loss before reporting the error. Once the loss is
    // recorded, no broker can start on this database, even with a different data directory.
    const recordDataLoss = async (error: unknown): Promise<void> => {
      if (isDataLoss(error)) await ownership.reportLoss();
    };
    const onFatal = (reason: Error): void => void recordDataLoss(reason).then(() => options.onFatal(reason));
    const encoder = new KeyEncoder(config.encoderSecret, random);
    const cipher = await waitForService(options, () =>
      openAdmittedCipher({ database, encoder, random, readOnly }, options.dir),
    );
    const cluster = await openCluster({
      database,
      cipher,
      disk,
      directory: directory.metadata,
      clock,
      random,
      logger,
      config,
      leaseMs,
      takeover: ownership.takeover,
      readOnly,
      program: clusterOptions.program,
      brokers: options.brokers,
      firstBrokerId: config.nodeIdIsSet ? config.nodeId : undefined,
      onFatal,
    }).catch(async (error: unknown) => {
      await recordDataLoss(error);
      throw error;
    });
    cleanup.push(() => cluster.close());
    await warnOfConnectionLimit(database, connectionLimit, logger);
    const effectiveConfig = new DynamicBrokerConfig(
      config,
      () => cluster.metadata.image,
      cluster.brokerIds[0]!,
    );
    const logs = await openClusterLogStore({
      database,
      objects,
      clock,
      random,
      config: {
        retentionCheckIntervalMs: config.logRetentionCheckIntervalMs,
        gcIntervalMs: config.clusterGcIntervalMs,
        inlineMaxBytes: config.clusterInlineMaxBytes,
        inlineBytesPerSecond: config.clusterInlineBytesPerSecond,
        mergeMemoryBytes: memoryMaxBytes(config),
      },
      cleaner: () => effectiveConfig.current.cleaner,
      deletion: {
        graceMs: () => effectiveConfig.current.clusterDeletionGraceMs,
        authorize: (candidates) => ownership.authorizeDeletion(candidates),
      },
      countProcesses: () => cluster.metadata.image.brokers.size / Math.max(1, cluster.brokerIds.length),
      // A process that alone cannot use object storage removes its brokers, so another one takes over.
      isCollector: () => cluster.brokerIds.includes(getControllerId(cluster.metadata.image)),
      readOnly,
      logger,
      onFatal,
    });
    cleanup.push(() => logs.close());
    const vacuum = new VacuumMonitor({ database, clock, logger });
    cleanup.push(async () => vacuum.close());
    options.metrics?.register((out) => {
      logs.metrics.collect(out);
      logs.objects.collect(out);
      logs.mergeBacklog.collect(out);
      postgresMetrics.collect(out);
      vacuum.collect(out);
      measuredStore.collect(out);
      out.set('moldau_storage_gc_backlog_seconds', logs.gcBacklogMs / 1000);
      out.set('moldau_storage_erasure_overdue_seconds', logs.erasureOverdueMs / 1000);
      out.set('moldau_storage_erasure_rewritten_bytes_total', logs.eraser.rewrittenBytes);
      out.set('moldau_cluster_lease_held', Number(cluster.holdsLease));
      for (const [reason, count] of Object.entries(cluster.failovers))
        out.set('moldau_cluster_failovers_total', count, reason);
    });
    const ownershipCallbacks = {
      session: () => cluster.members.id,
      acknowledged: () => logs.acknowledged(),
      topicName: (topicId: string) => cluster.metadata.image.topicNamesById.get(topicId),
      onFatal,
    };
    if (!readOnly) await waitForService(options, () => ownership.start(ownershipCallbacks));
    let probePeers = async (): Promise<readonly string[]> => [];
    const probeStore = async (): Promise<boolean> => (await logs.probeService('object_store')) === undefined;
    const stopHealthRequests = serveHealthRequests({
      database,
      clock,
      session: () => cluster.members.id,
      async check() {
        const [storageProblems, peerProblems] = await Promise.all([logs.checkHealth(), probePeers()]);
        const warnings = [checkOldestSnapshot(vacuum.oldest), checkMergeBacklog(logs.mergeBacklogRatio)];
        return {
          storeWorks: storageProblems.every(({ service }) => service !== 'object_store'),
          problems: [
            ...storageProblems.map(({ message }) => message),
            ...peerProblems,
            ...warnings.flatMap((found) => (found === undefined ? [] : `${found.message} ${found.action}`)),
            ...decryptionProblems(cluster.metadata.image),
          ],
        };
      },
    });
    cleanup.push(async () => stopHealthRequests());
    return {
      clock,
      metadata: cluster.metadata,
      logs,
      shared: logs,
      membership: cluster.members,
      clusterSecret: cipher.derivedSecret,
      secretsKey: SecretsKey.ofCluster(cipher.derivedSecret, options.random),
      brokerIds: cluster.brokerIds,
      logDir: clusterOptions.bucket,
      checkIdentity: (sources) =>
        IdentityGuard.start(
          {
            tables: new IdentityTables(database),
            encoder,
            clock,
            dir: options.dir,
            readOnly,
            session: () => cluster.members.id,
            onFatal: options.onFatal,
          },
          sources,
        ),
      join: (brokers) => cluster.join(brokers),
      ready(whenOpened) {
        cluster.watchObjectStorage({ hasFailed: () => logs.objectStoreOutage.hasFailed, probe: probeStore });
        return cluster.ready(whenOpened);
      },
      onClusterUnreachable: (callback) => cluster.onClusterUnreachable(callback),
      holdsLease: () => cluster.holdsLease,
      oldestSnapshot: () => vacuum.oldest,
      confirmation: cluster.confirmation,
      maxIdleBufferBytes: DEFAULT_CLUSTER_LOG_CONFIG.pressureBytes,
      reportUnopened: (partitions) => cluster.reportUnopened(partitions),
      reportUnreachable: (probe) => void (probePeers = probe),
      leave: () => cluster.leave(),
      close: () => cleanup.run(),
    };
  });
}

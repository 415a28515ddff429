// Opens the cluster storage engine: PostgreSQL for metadata, sequencing and records, and a bucket if there
// is one. The data directory holds only the process's identity.
//
// This module is loaded only in cluster mode.
import type { ObjectStore } from '@moldau/runtime';
import { openBucket } from '@moldau/runtime/node/buckets';
import { ClusterBucket } from './cluster/cluster-bucket.ts';
import {
  type ClusterDatabaseOptions,
  type ClusterDatabase,
  openClusterDatabase,
} from './cluster/cluster-database.ts';
import { checkDataFormat, DATA_FORMAT, openDataDirectory } from './data-directory.ts';
import { getControllerId } from '../api/metadata.ts';
import { VacuumMonitor } from '../storage/postgres/vacuum-monitor.ts';
import { checkMergeBacklog, checkOldestSnapshot } from '../instrumentation/health/health-report.ts';
import { GENERAL_CONFIGS } from '../config/definitions/broker-configs.ts';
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
import { acceptLoss } from '../metadata/postgres/accept-loss.ts';
import { bucketRequiredError } from '../metadata/postgres/cluster.ts';
import { warnOfConnectionLimit } from '../metadata/postgres/server-monitor.ts';
import type { OpenStorage, Storage, StorageOptions } from './storage.ts';
import { SecretsKey } from '../security/secrets-key.ts';
import { CleanupStack } from './cleanup-stack.ts';
import { IdentityGuard, openAdmittedCipher } from './identity-guard.ts';
import { UncleanElections } from './cluster/unclean-elections.ts';
import { waitForService } from './wait-for-service.ts';

/**
 * The default interval of retention without a bucket. Expired records occupy PostgreSQL's disk, and deleting
 * five minutes of them at once is a burst of WAL that also delays autovacuum.
 */
const INLINE_RETENTION_CHECK_MS = 60_000;

export interface ClusterStorageOptions extends ClusterDatabaseOptions {
  /** The software version and its commit, shown in the cluster status. */
  readonly program: string;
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
    const openDatabase = () => openClusterDatabase(clusterOptions, options, cleanup);
    // If the cluster cannot be migrated yet, the earlier release must still be able to open the directory.
    const format = (await checkDataFormat(disk, options.dir)) ?? DATA_FORMAT;
    const migrated = format < DATA_FORMAT ? await openDatabase() : undefined;
    const directory = await openDataDirectory(disk, options.dir, true, options);
    cleanup.push(() => directory.release());
    const postgres = migrated ?? (await openDatabase());
    const { database, clock, guard } = postgres;
    const { leaseMs, readOnly = false } = clusterOptions;
    const { objects, bucket } = (await openClusterBucket(clusterOptions, options, postgres, cleanup)) ?? {};
    const onFatal = (reason: Error): void =>
      void postgres.recordDataLoss(reason).then(() => options.onFatal(reason));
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
      bucket: clusterOptions.bucket,
      takeover: guard.takeover,
      coversLoss: (session) => guard.coversLoss(session),
      confirmRenewal: (session) => guard.confirmRenewal(session),
      readOnly,
      program: clusterOptions.program,
      brokers: options.brokers,
      firstBrokerId: config.nodeIdIsSet ? config.nodeId : undefined,
      onFatal,
    }).catch(async (error: unknown) => {
      await postgres.recordDataLoss(error);
      throw error;
    });
    cleanup.push(() => cluster.close());
    await warnOfConnectionLimit(database, postgres.connectionLimit, logger);
    const effectiveConfig = new DynamicBrokerConfig(
      config,
      () => cluster.metadata.image,
      cluster.brokerIds[0]!,
    );
    const hasDefaultChecks = !config.originals.has(GENERAL_CONFIGS.logRetentionCheckIntervalMs.name);
    const logs = await openClusterLogStore({
      database,
      objects,
      usesBucket: () => bucket?.isInUse === true,
      clock,
      random,
      config: {
        retentionCheckIntervalMs:
          clusterOptions.bucket === undefined && hasDefaultChecks
            ? INLINE_RETENTION_CHECK_MS
            : config.logRetentionCheckIntervalMs,
        gcIntervalMs: config.clusterGcIntervalMs,
        inlineMaxBytes: config.clusterInlineMaxBytes,
        inlineBytesPerSecond: config.clusterInlineBytesPerSecond,
        mergeMemoryBytes: memoryMaxBytes(config),
      },
      checksRetentionEarly: hasDefaultChecks,
      cleaner: () => effectiveConfig.current.cleaner,
      deletion: {
        graceMs: () => effectiveConfig.current.clusterDeletionGraceMs,
        authorize: async (candidates) => (await bucket?.authorizeDeletion(candidates)) ?? [],
      },
      // A process that alone cannot use object storage removes its brokers, so another one takes over.
      isResponsible: () => cluster.brokerIds.includes(getControllerId(cluster.metadata.image)),
      readOnly,
      logger,
      onFatal,
    });
    cleanup.push(() => logs.close());
    cluster.divideInlineBudget(logs.inlineBudget);
    const topicName = (topicId: string): string | undefined =>
      cluster.metadata.image.topicNamesById.get(topicId);
    postgres.watch(
      {
        session: () => cluster.session,
        acknowledged: () => logs.acknowledged(),
        reopenLogs: () => logs.reopenAll(),
        setDoubts: (partitions) => logs.setDoubts(partitions),
      },
      () => cluster.metadata.position,
    );
    const elections = new UncleanElections({
      clock,
      logger,
      config,
      intervalMs: leaseMs,
      brokerIds: cluster.brokerIds,
      image: () => cluster.metadata.image,
      doubts: () => logs.doubts,
      accept: (partitions) => acceptLoss(cluster.metadata, partitions, clock.now()),
    });
    cleanup.push(async () => elections.close());
    const vacuum = new VacuumMonitor({ database, clock, logger });
    cleanup.push(async () => vacuum.close());
    options.metrics?.register((out) => {
      logs.metrics.collect(out);
      if (objects !== undefined) logs.objects.collect(out);
      logs.mergeBacklog.collect(out);
      postgres.metrics.collect(out);
      vacuum.collect(out);
      out.set('moldau_postgres_synchronous_standby', Number(!guard.lacksSynchronousStandby));
      out.add('kafka_controller_controllerstats_uncleanleaderelections_total', elections.count);
      out.set('moldau_storage_gc_backlog_seconds', logs.gcBacklogMs / 1000);
      out.set('moldau_storage_erasure_overdue_seconds', logs.erasureOverdueMs / 1000);
      out.set('moldau_storage_erasure_rewritten_bytes_total', logs.eraser.rewrittenBytes);
      out.set('moldau_cluster_lease_held', Number(cluster.holdsLease));
      for (const [reason, count] of Object.entries(cluster.failovers))
        out.set('moldau_cluster_failovers_total', count, reason);
    });
    await bucket?.start({ acknowledged: () => logs.acknowledged(), topicName, onFatal });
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
          storeWorks:
            objects !== undefined && storageProblems.every(({ service }) => service !== 'object_store'),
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
      logDir: clusterOptions.bucket ?? `postgres://${database.name}`,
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
      describeCluster: () => ({
        lacksSynchronousStandby: !readOnly && guard.lacksSynchronousStandby,
        hasDoubts: logs.doubts.length > 0,
        hostsWithoutBucket: bucket?.awaitedHosts ?? [],
      }),
      confirmation: cluster.confirmation,
      maxIdleBufferBytes: DEFAULT_CLUSTER_LOG_CONFIG.pressureBytes,
      reportUnopened: (partitions) => cluster.reportUnopened(partitions),
      reportUnreachable: (probe) => void (probePeers = probe),
      leave: () => cluster.leave(),
      close: () => cleanup.run(),
    };
  });
}

/** Resolves to undefined if the process has no bucket, and the cluster needs none. */
async function openClusterBucket(
  { bucket: url, endpoint, leaseMs, readOnly = false }: ClusterStorageOptions,
  options: StorageOptions,
  { database, clock }: ClusterDatabase,
  cleanup: CleanupStack,
): Promise<{ readonly objects: ObjectStore; readonly bucket: ClusterBucket } | undefined> {
  const { random, logger } = options;
  const isRegistered = await hasStore(database);
  if (url === undefined) {
    if (isRegistered) throw bucketRequiredError(database.name);
    return undefined;
  }
  const mustExist = isRegistered || readOnly;
  const store = await waitForService(options, () =>
    openBucket({ bucket: url, endpoint, clock, random, mustExist, crc32 }),
  );
  cleanup.push(async () => store.close());
  const measured = new MeasuredObjectStore(store, clock);
  options.metrics?.register((out) => measured.collect(out));
  const objects = readOnly ? readOnlyStore(measured) : measured;
  const bucket = new ClusterBucket({
    database,
    objects,
    url,
    clock,
    random,
    logger,
    intervalMs: leaseMs,
    readOnly,
  });
  cleanup.push(() => bucket.close());
  await bucket.admit();
  return { objects, bucket };
}

// Opens a broker process's connection to the cluster's database, and checks the server: that it is durable,
// and that it is the cluster's own. The check is repeated for every server that the connection reaches later.
//
// Invariant: in read-only mode, a migration commits only if the database is a copy.
import type { Clock, ObjectStore } from '@moldau/runtime';
import { openBucket } from '@moldau/runtime/node/buckets';
import { bucketRequiredError, ClusterError } from '../../metadata/postgres/cluster.ts';
import {
  type ChainPosition,
  CHAIN_START,
  containsPosition,
} from '../../metadata/postgres/metadata-tables.ts';
import { startServerMonitor } from '../../metadata/postgres/server-monitor.ts';
import { crc32 } from '../../storage/cluster/crc32.ts';
import { OwnershipError } from '../../storage/cluster/ownership/ownership-error.ts';
import { PostgresOwnership } from '../../storage/cluster/ownership/postgres-ownership.ts';
import { type GuardedBroker, ServerGuard } from '../../storage/cluster/ownership/server-guard.ts';
import { readOnlyStore } from '../../storage/cluster/store-identity.ts';
import { LogError } from '../../storage/partition-log.ts';
import type { ConnectionLimit } from '../../storage/postgres/connection-check.ts';
import type { Database, Queries } from '../../storage/postgres/database.ts';
import { readSchemaVersion } from '../../storage/postgres/migrate.ts';
import { checkPostgresConnections, openPostgres } from '../../storage/postgres/postgres-database.ts';
import { PostgresMetrics } from '../../storage/postgres/postgres-metrics.ts';
import { ServerGate } from '../../storage/postgres/server-gate.ts';
import type { CleanupStack } from '../cleanup-stack.ts';
import { CLUSTER_FILE } from '../data-directory.ts';
import type { StorageOptions } from '../storage.ts';
import { waitForService } from '../wait-for-service.ts';
import { prepareSchema } from './cluster-schema.ts';
import { JUMP_THRESHOLD_MS } from '../../storage/time/jump-guard.ts';

export interface ClusterDatabaseOptions {
  /** The database URL, `postgres://user@host/database`. List several hosts to allow failover to a standby. */
  readonly postgres: string;
  /** The bucket URL, such as `s3://name/prefix`. Without it, all records are in PostgreSQL. */
  readonly bucket: string | undefined;
  /** The endpoint of an S3-compatible service other than AWS. */
  readonly endpoint: string | undefined;
  /** How long a process may be unresponsive before its partitions fail over. */
  readonly leaseMs: number;
  /** If true, the broker runs on a copy of the database, and runs no connectors. Default: false. */
  readonly readOnly?: boolean | undefined;
}

export interface ClusterDatabase {
  readonly database: Database;
  /** PostgreSQL's clock. */
  readonly clock: Clock;
  readonly connectionLimit: ConnectionLimit;
  readonly metrics: PostgresMetrics;
  readonly guard: ServerGuard;
  /** Makes the guard compare each new server with the broker's memory, which includes its metadata. */
  watch(broker: GuardedBroker, position: () => ChainPosition): void;
  /**
   * If the error means that PostgreSQL has lost acknowledged data, records that. No broker can then start on
   * this database, even with a different data directory. Never rejects.
   */
  recordDataLoss(error: unknown): Promise<void>;
}

/** @throws DatabaseError, ClusterError, OwnershipError, or the error of a migration */
export async function openClusterDatabase(
  { postgres: url, bucket, endpoint, leaseMs, readOnly = false }: ClusterDatabaseOptions,
  options: StorageOptions,
  cleanup: CleanupStack,
): Promise<ClusterDatabase> {
  const { config, logger, random } = options;
  const isStorageReplicated = config.clusterStorageIsReplicated;
  const postgres = { url, clock: options.clock };
  const connectionLimit = await waitForService(options, () => checkPostgresConnections(postgres));
  const metrics = new PostgresMetrics(options.clock);
  const gate = new ServerGate();
  const onIgnoredParameters = (parameters: readonly string[]): void =>
    logger.warn({ event: 'postgres.parameters_ignored', parameters }, 'parameters of the URL have no effect');
  const database = await waitForService(options, () =>
    openPostgres({ ...postgres, metrics, gate, onIgnoredParameters }),
  );
  cleanup.push(() => database.close());
  const limits = { thresholdMs: JUMP_THRESHOLD_MS, delayMs: config.clockJumpDelayMs };
  const monitor = await startServerMonitor({ ...options, database, limits, isStorageReplicated });
  cleanup.push(async () => monitor.close());
  const createGuard = (queries: Queries): ServerGuard =>
    new ServerGuard({
      ...options,
      tables: new PostgresOwnership(queries),
      databaseName: database.name,
      address: database.name,
      leaseMs,
      isStorageReplicated,
    });
  const guard = createGuard(database);
  cleanup.push(async () => guard.close());
  let getPosition = (): ChainPosition => CHAIN_START;
  const { clock } = monitor;
  const openObjects = async (): Promise<ObjectStore> => {
    if (bucket === undefined) throw bucketRequiredError(database.name);
    const store = await openBucket({ bucket, endpoint, clock, random, mustExist: true, crc32 });
    return readOnly ? readOnlyStore(store) : store;
  };
  const schema = { database, openObjects, encoderSecret: config.encoderSecret, clock, random, logger };
  if (readOnly) {
    if ((await readSchemaVersion(database)) === 0) throw new OwnershipError('empty', database.name);
    await prepareSchema({ ...schema, beforeCommit: (queries) => createGuard(queries).startReadOnly() });
    await guard.startReadOnly();
    logger.warn({ event: 'cluster.read_only' }, 'broker runs in read-only mode on a copy of the database');
  } else {
    await prepareSchema(schema);
    const isMember = await options.disk.exists(`${options.dir}/${CLUSTER_FILE}`);
    gate.start(await waitForService(options, () => guard.start(isMember)), (connection, admission) =>
      guard.admit({
        ...admission,
        tables: new PostgresOwnership(connection),
        hasMetadata: () => containsPosition(connection, getPosition()),
      }),
    );
    if (guard.lacksSynchronousStandby)
      logger.warn(
        { event: 'postgres.no_synchronous_standby', postgres: database.name },
        'PostgreSQL has no synchronous standby, a failover can lose acknowledged records',
      );
  }
  return {
    database,
    clock,
    connectionLimit,
    metrics,
    guard,
    watch(broker, position) {
      getPosition = position;
      if (!readOnly) guard.watch(broker);
    },
    recordDataLoss: async (error) => (isDataLoss(error) ? guard.reportLoss() : undefined),
  };
}

function isDataLoss(error: unknown): boolean {
  if (error instanceof ClusterError) return error.code === 'COMMITS_LOST';
  if (error instanceof LogError) return error.code === 'FAILED';
  return error instanceof Error && isDataLoss(error.cause);
}

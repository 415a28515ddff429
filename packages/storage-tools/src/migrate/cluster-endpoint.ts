// Opens a stopped cluster's database and bucket as the source or target of a migration, without joining the
// cluster.
//
// This module is imported on demand, because it loads the PostgreSQL and object storage libraries.
import { openBucket, type BucketOptions } from '@moldau/runtime/node/open-bucket.ts';
import { admitToBucket } from '@moldau/broker/process/bucket-admission.ts';
import type { Database, Statement } from '@moldau/broker/storage/postgres/database.ts';
import { migrate as makeTables } from '@moldau/broker/storage/postgres/migrate.ts';
import { checkPostgresConnections, openPostgres } from '@moldau/broker/storage/postgres/postgres-database.ts';
import { openClusterLogStore } from '@moldau/broker/storage/cluster/cluster-log-store.ts';
import { hasStore } from '@moldau/broker/storage/cluster/store-identity.ts';
import { openConfigCipher } from '@moldau/broker/metadata/postgres/config-cipher.ts';
import { openPostgresMetadataStore } from '@moldau/broker/metadata/postgres/postgres-metadata-store.ts';
import { checkServer } from '@moldau/broker/metadata/postgres/server-monitor.ts';
import type { Logger } from '@moldau/broker/observability/logger.ts';
import { CleanupStack } from '@moldau/broker/process/cleanup-stack.ts';
import { MigrateError } from './migrate-error.ts';
import type { MigrationEndpoint } from './migrate.ts';

export interface ClusterEndpointOptions extends BucketOptions {
  readonly postgres: string;
  readonly logger: Logger;
  readonly onFatal: (reason: Error) => void;
}

/** Used only for the wait after a restart of PostgreSQL. */
const OWNERSHIP_INTERVAL_MS = 6000;

const LIVE_SESSIONS: Statement = {
  name: '',
  text: 'select host, broker_ids as "brokerIds" from sessions where lease_end > clock_timestamp() order by broker_ids',
};

/** @throws MigrateError, ClusterError, DatabaseError, ObjectStoreError or MetadataError */
export async function openClusterEndpoint(options: ClusterEndpointOptions): Promise<MigrationEndpoint> {
  const { clock, random, logger } = options;
  const cleanup = new CleanupStack(logger);
  return cleanup.cleanUpOnError(async () => {
    await checkPostgresConnections({ url: options.postgres, clock });
    const database = await openPostgres({ url: options.postgres, clock });
    cleanup.push(() => database.close());
    await makeTables(database);
    await checkServer(database);
    await checkNoBrokersRunning(database);
    const objects = await openBucket({ ...options, mustExist: await hasStore(database) });
    cleanup.push(async () => objects.close());
    // A migration never deletes objects, so it does not need to advance the generation.
    await admitToBucket({
      ...options,
      database,
      objects,
      intervalMs: OWNERSHIP_INTERVAL_MS,
      readOnly: false,
    });
    const cipher = await openConfigCipher({ database, objects, random });
    const metadata = await openPostgresMetadataStore({ ...options, database, cipher });
    cleanup.push(() => metadata.close());
    const { onFatal } = options;
    const logs = await openClusterLogStore({ database, objects, clock, random, logger, onFatal });
    cleanup.push(() => logs.close());
    return { metadata, logs, close: () => cleanup.run() };
  });
}

async function checkNoBrokersRunning(database: Database): Promise<void> {
  const [first] = await database.query<{ host: string; brokerIds: readonly number[] }>(LIVE_SESSIONS);
  if (first === undefined) return;
  throw new MigrateError(
    'IN_USE',
    `The cluster in PostgreSQL ${database.name} is in use: broker ${first.brokerIds.join(', ')} ` +
      `runs on ${first.host}. Stop all brokers. After killing a broker, wait for its lease to expire.`,
  );
}

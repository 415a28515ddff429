// Opens a stopped cluster's database and bucket as the source or target of a migration, without joining the
// cluster.
//
// This module is imported on demand, because it loads the PostgreSQL and object storage libraries.
import { openBucket, type BucketOptions } from '@moldau/runtime/node/s3';
import {
  admitToBucket,
  checkServer,
  type Database,
  hasStore,
  migrate as makeTables,
  openClusterLogStore,
  openConfigCipher,
  openPostgresMetadataStore,
  type Statement,
} from '@moldau/broker/cluster-storage';
import { checkPostgresConnections, openPostgres } from '@moldau/broker/postgres';
import type { Logger } from '@moldau/broker/logger';
import { CleanupStack, SecretsKey } from '@moldau/broker/local-storage';
import { MigrateError } from './migrate-error.ts';
import type { MigrationEndpoint } from './migrate.ts';

export interface ClusterEndpointOptions extends BucketOptions {
  readonly postgres: string;
  readonly logger: Logger;
  readonly onFatal: (reason: Error) => void;
}

/**
 * The interval at which a cluster renews its ownership of the bucket. A migration does not renew the
 * ownership. It needs this value only after a restart of PostgreSQL, when the ownership check waits to see
 * whether another copy of the database still renews the ownership.
 */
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
    // Check that this database owns the bucket. Unlike a broker, a migration does not keep renewing that
    // ownership, because it never deletes objects.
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
    const secretsKey = SecretsKey.ofCluster(cipher.derivedSecret, random);
    return { metadata, logs, secretsKey, close: () => cleanup.run() };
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

// Checks that a PostgreSQL database owns the bucket before a broker process or a migration uses the two
// together. The check prevents a process that runs on a copy of the database, such as a restored backup, from
// changing the bucket. The ownership protocol is in storage/cluster/ownership/.
import { type Clock, type ObjectStore, probeObjectStore, type Random } from '@moldau/runtime';
import type { Database } from '../storage/postgres/database.ts';
import { migrate } from '../storage/postgres/migrate.ts';
import { BucketOwnership } from '../storage/cluster/ownership/bucket-ownership.ts';
import { Generations } from '../storage/cluster/ownership/generations.ts';
import { OwnershipError } from '../storage/cluster/ownership/ownership-error.ts';
import { PostgresOwnership } from '../storage/cluster/ownership/postgres-ownership.ts';
import { checkStoreIdentity, hasStore } from '../storage/cluster/store-identity.ts';
import { LogError } from '../storage/partition-log.ts';
import { ClusterError } from '../metadata/postgres/cluster.ts';
import type { Logger } from '../instrumentation/logger.ts';
import { waitForService } from './wait-for-service.ts';

export interface AdmissionOptions {
  readonly database: Database;
  readonly objects: ObjectStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /**
   * How often the bucket's generation is incremented, in ms. The generation is a counter that is stored in
   * both the database and the bucket. Comparing the two values reveals an outdated database.
   */
  readonly intervalMs: number;
  readonly readOnly: boolean;
}

/**
 * Resolves once the database is confirmed as the owner of the bucket. In read-only mode, resolves once the
 * database is known to be a copy. In that mode nothing is written to the bucket, not even the test object of
 * `probeObjectStore`, and the schema is migrated here, so that a database that is not a copy stays unchanged.
 *
 * @throws OwnershipError, DatabaseError, ObjectStoreError
 */
export async function admitToBucket(options: AdmissionOptions): Promise<BucketOwnership> {
  const { database, objects, logger, readOnly } = options;
  const isNewDatabase = !(await hasStore(database));
  if (isNewDatabase && readOnly) throw new OwnershipError('empty', database.name, objects.name);
  const probe = (): Promise<void> => waitForService(options, () => probeObjectStore(objects, options));
  if (isNewDatabase) await probe();
  const storeId = await waitForService(options, () => checkStoreIdentity(database, objects));
  const tables = new PostgresOwnership(database);
  const generations = new Generations(objects, storeId);
  const ownership = new BucketOwnership({ ...options, tables, generations, databaseName: database.name });
  if (readOnly) {
    await waitForService(options, () => ownership.admitReadOnly());
    await migrate(database);
    logger.warn({ event: 'cluster.read_only' }, 'broker runs in read-only mode on a copy of the database');
    return ownership;
  }
  await waitForService(options, () => ownership.admit());
  if (!isNewDatabase) await probe();
  if (!(await tables.read()).server.synchronous)
    logger.warn(
      { event: 'postgres.no_synchronous_standby', postgres: database.name },
      'PostgreSQL has no synchronous standby, a failover can lose acknowledged records',
    );
  return ownership;
}

/** Returns true if the error or one of its causes means that PostgreSQL has lost acknowledged data. */
export function isDataLoss(error: unknown): boolean {
  if (error instanceof ClusterError) return error.code === 'COMMITS_LOST';
  if (error instanceof LogError) return error.code === 'FAILED';
  return error instanceof Error && isDataLoss(error.cause);
}

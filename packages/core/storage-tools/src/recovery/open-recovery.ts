// Opens the bucket and the metadata of an existing cluster for a recovery command, without joining the
// cluster.
import type { Clock, ObjectStore, Random } from '@moldau/runtime';
import { openBucket, type BucketOptions } from '@moldau/runtime/node/s3';
import {
  type Database,
  DatabaseError,
  openPostgresMetadataStore,
  type PostgresMetadataStore,
  readStoreId,
} from '@moldau/broker/cluster-storage';
import { silentLogger } from '@moldau/broker/logger';
import { CleanupStack } from '@moldau/broker/local-storage';

export interface RecoveryOptions extends BucketOptions {
  /** The cluster's PostgreSQL database. The caller is responsible for closing it. */
  readonly database: Database;
}

export interface RecoveryContext {
  readonly database: Database;
  readonly objects: ObjectStore;
  readonly metadata: PostgresMetadataStore;
  /** The id under which the cluster is registered in the bucket. */
  readonly storeId: string;
  readonly clock: Clock;
  readonly random: Random;
}

/** @throws DatabaseError, ObjectStoreError, MetadataError, or the error from `work` */
export async function withCluster<Result>(
  options: RecoveryOptions,
  work: (context: RecoveryContext) => Promise<Result>,
): Promise<Result> {
  const { database, clock, random } = options;
  const logger = silentLogger();
  const cleanup = new CleanupStack(logger);
  try {
    const storeId = await readStoreId(database);
    if (storeId === undefined)
      throw new DatabaseError(
        'NON_RETRIABLE',
        `PostgreSQL ${database.name} has no Moldau cluster. Check --cluster, and that the restore has finished.`,
      );
    const objects = await openBucket({ ...options, mustExist: true });
    cleanup.push(async () => objects.close());
    // `onFatal` has nothing to do, because a failed metadata store also rejects every later metadata change
    // with the same error.
    const metadata = await openPostgresMetadataStore({ database, clock, random, logger, onFatal: () => {} });
    cleanup.push(() => metadata.close());
    return await work({ database, objects, metadata, storeId, clock, random });
  } finally {
    await cleanup.run();
  }
}

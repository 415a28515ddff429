// Prepares the database's schema when a broker process starts. The schema of an earlier release is converted
// by @moldau/migrations, which is loaded only then.
//
// Invariant: a migration uses a bucket only if the cluster is registered in it.
import type { Query } from '@moldau/migrations/cluster/cluster-context';
import type { Clock, ObjectStore, Random } from '@moldau/runtime';
import type { Logger } from '../../instrumentation/logger.ts';
import { KeyEncoder } from '../../metadata/postgres/key-encoder.ts';
import { checkStoreIdentity, readStoreId } from '../../storage/cluster/store-identity.ts';
import type { Database, Queries } from '../../storage/postgres/database.ts';
import { migrate, MIGRATION_TIMEOUT_MS, readSchemaVersion } from '../../storage/postgres/migrate.ts';
import { SCHEMA_VERSION } from '../../storage/postgres/schema.ts';
import { waitForService } from '../wait-for-service.ts';

export interface SchemaOptions {
  readonly database: Database;
  /** Opens the bucket. It is called only for a migration, which also closes the result. */
  readonly openObjects: () => Promise<ObjectStore>;
  /** The value of `password.encoder.secret`. */
  readonly encoderSecret: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Runs on the converted schema. If it rejects, the migration rolls back. */
  readonly beforeCommit?: (queries: Queries) => Promise<void>;
}

/**
 * Creates or migrates the schema.
 * @throws DatabaseError, ObjectStoreError, ClusterMigrationError, or the error of an option's function
 */
export async function prepareSchema(options: SchemaOptions): Promise<void> {
  const { database, clock, random, logger } = options;
  const from = await readSchemaVersion(database);
  if (from === 0 || from >= SCHEMA_VERSION) return migrate(database);
  const versions = { from, to: SCHEMA_VERSION };
  logger.info(
    { event: 'cluster.migration_started', ...versions },
    'migrating the schema, or waiting for the process that does',
  );
  const { migrateCluster } = await import('@moldau/migrations/cluster/migrate-cluster');
  const encoder = new KeyEncoder(options.encoderSecret, random);
  const objects = await waitForService(options, options.openObjects);
  const context = {
    commit: toQuery(database),
    objects,
    encryptKey: (key: string) => encoder.encrypt(key),
    clock,
    random,
    logger,
  };
  await waitForService(options, () =>
    migrate(database, async (queries, version) => {
      const storeId = await readStoreId(queries);
      if (storeId !== undefined) await checkStoreIdentity(queries, objects, storeId);
      await migrateCluster({ ...context, query: toQuery(queries) }, version);
      await options.beforeCommit?.(queries);
    }),
  ).finally(() => objects.close());
  logger.info({ event: 'cluster.migration_finished', ...versions }, 'migrated the schema');
}

function toQuery(queries: Queries): Query {
  return (text, values) => queries.query({ name: '', text, limitMs: MIGRATION_TIMEOUT_MS }, values);
}

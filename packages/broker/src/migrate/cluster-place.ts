// Opens a stopped cluster's database and bucket as the source or target of a migration, without joining the
// cluster.
//
// This module is imported on demand, because it loads the PostgreSQL and object storage libraries.
import { openBucket, type BucketOptions } from '@moldau/runtime/node/open-bucket.ts';
import { admitToBucket } from '../cluster-ownership.ts';
import type { Database, Statement } from '../database/database.ts';
import { migrate as makeTables } from '../database/migrate.ts';
import { checkPostgresConnections, openPostgres } from '../database/postgres-database.ts';
import { openSharedLogStore } from '../log/cluster/shared-log-store.ts';
import { hasStore } from '../log/cluster/store-identity.ts';
import { openConfigCipher } from '../metadata/postgres/config-cipher.ts';
import { openPostgresMetadataStore } from '../metadata/postgres/postgres-metadata-store.ts';
import { checkServer } from '../metadata/postgres/server-check.ts';
import type { Logger } from '../telemetry/logger.ts';
import { Undo } from '../undo.ts';
import { MigrateError } from './migrate-error.ts';
import type { Place } from './migrate.ts';

export interface ClusterPlaceOptions extends BucketOptions {
  readonly postgres: string;
  readonly logger: Logger;
  readonly onFatal: (reason: Error) => void;
}

/** Used only for the wait after a restart of PostgreSQL. */
const OWNERSHIP_INTERVAL_MS = 6000;

const ALIVE: Statement = {
  name: '',
  text: 'select host, broker_ids as "brokerIds" from sessions where lease_end > clock_timestamp() order by broker_ids',
};

/** @throws MigrateError, ClusterError, DatabaseError, ObjectStoreError or MetadataError */
export async function openClusterPlace(options: ClusterPlaceOptions): Promise<Place> {
  const { clock, random, logger } = options;
  const undo = new Undo(logger);
  return undo.ifFails(async () => {
    await checkPostgresConnections({ url: options.postgres, clock });
    const database = await openPostgres({ url: options.postgres, clock });
    undo.push(() => database.close());
    await makeTables(database);
    await checkServer(database);
    await checkThatNobodyIsThere(database);
    const objects = await openBucket({ ...options, isInUse: await hasStore(database) });
    undo.push(async () => objects.close());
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
    undo.push(() => metadata.close());
    const { onFatal } = options;
    const logs = await openSharedLogStore({ database, objects, clock, random, logger, onFatal });
    undo.push(() => logs.close());
    return { metadata, logs, close: () => undo.run() };
  });
}

async function checkThatNobodyIsThere(database: Database): Promise<void> {
  const [first] = await database.query<{ host: string; brokerIds: readonly number[] }>(ALIVE);
  if (first === undefined) return;
  throw new MigrateError(
    'IN_USE',
    `The cluster in PostgreSQL ${database.name} is in use: broker ${first.brokerIds.join(', ')} ` + `runs on ${first.host}. Stop all brokers. After killing a broker, wait for its lease to expire.`,
  );
}

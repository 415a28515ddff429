// Brings a database to this build's schema in one transaction. It creates the schema in an empty database,
// lets its caller convert an earlier one, and rejects one that is too new.
//
// The table `migrations` has a row for each version that the schema has had. Its column `needs` is the lowest
// version that a process must support to run on that schema.
//
// Invariants: if several processes start together, one migrates and the others wait for it.
import { DatabaseError, type Database, type Queries } from './database.ts';
import { SCHEMA, SCHEMA_NEEDS, SCHEMA_VERSION } from './schema.ts';

/** The timeout of a statement of a migration, which can take time in proportion to the cluster's data. */
export const MIGRATION_TIMEOUT_MS = 24 * 3_600_000;

/** The SQLSTATE of an expired `lock_timeout`. */
const LOCK_NOT_AVAILABLE = '55P03';

const LOCK = {
  name: '',
  text: `select set_config('statement_timeout', '0', true),
    pg_advisory_xact_lock(hashtextextended('moldau ' || current_setting('search_path'), 0))`,
  limitMs: MIGRATION_TIMEOUT_MS,
};
/**
 * Creates the schema and the `migrations` table. The role needs permission to create a schema only if the
 * schema is missing.
 *
 * Also sets a short lock timeout, because a migration that waits for a table lock blocks other statements on
 * that table. If the timeout expires, the transaction is retried.
 */
const PREPARE = {
  name: '',
  text: `
    do $$ begin
      if to_regnamespace(current_setting('search_path')) is null then
        execute 'create schema ' || current_setting('search_path');
      end if;
    end $$;
    create table if not exists migrations (
      version integer primary key, name text not null, needs integer not null, made_at timestamptz not null default now()
    );
    set local lock_timeout = '2s';`,
};
const CURRENT_VERSION = {
  name: '',
  text: 'select coalesce(max(version), 0) as version, coalesce(max(needs), 0) as needs from migrations',
};
const HAS_MIGRATIONS = { name: '', text: `select where to_regclass('migrations') is not null` };
const CREATE = { name: '', text: SCHEMA, limitMs: MIGRATION_TIMEOUT_MS };
const RECORD_MIGRATION = {
  name: '',
  text: 'insert into migrations (version, name, needs) values ($1, $2, $3)',
};

/**
 * Does nothing if the database already has this schema, or a compatible newer one.
 * @param convert changes a schema of the given earlier version to today's. Without it, such a schema is
 *   rejected.
 * @throws DatabaseError `NON_RETRIABLE` if the schema is incompatible or the role lacks permission to create
 *   it, or the error of `convert`
 */
export function migrate(
  database: Database,
  convert?: (queries: Queries, version: number) => Promise<void>,
): Promise<void> {
  return database.transaction(async (queries) => {
    await queries.query(LOCK);
    await queries.query(PREPARE);
    const version = await readSupportedVersion(database, queries);
    if (version >= SCHEMA_VERSION) return;
    if (version === 0) await queries.query(CREATE);
    else if (convert === undefined) throw unmigratedError(database, version);
    else await convert(queries, version).catch(explainLockTimeout);
    const name = version === 0 ? 'initial schema' : `migrated from version ${version}`;
    await queries.query(RECORD_MIGRATION, [SCHEMA_VERSION, name, SCHEMA_NEEDS]);
  });
}

/**
 * Returns the stored version, or 0 if the database is empty.
 * @throws DatabaseError `NON_RETRIABLE` if the schema is too new
 */
export async function readSchemaVersion(database: Database): Promise<number> {
  const hasMigrations = (await database.query(HAS_MIGRATIONS)).length > 0;
  return hasMigrations ? readSupportedVersion(database, database) : 0;
}

/**
 * Checks that this version of Moldau can use the schema as it is, and writes nothing.
 * @returns false if the database is empty
 * @throws DatabaseError `NON_RETRIABLE` if the schema is not migrated yet, or is too new
 */
export async function checkSchema(database: Database): Promise<boolean> {
  const version = await readSchemaVersion(database);
  if (version > 0 && version < SCHEMA_VERSION) throw unmigratedError(database, version);
  return version > 0;
}

async function readSupportedVersion({ name }: Database, queries: Queries): Promise<number> {
  const { version, needs } = (await queries.query<{ version: number; needs: number }>(CURRENT_VERSION))[0]!;
  if (needs > SCHEMA_VERSION)
    throw new DatabaseError(
      'NON_RETRIABLE',
      `The schema in PostgreSQL ${name} has version ${version} and requires a Moldau that supports ` +
        `version ${needs}, but this one supports only ${SCHEMA_VERSION}. Nothing was changed. Run the same ` +
        'version of Moldau as the other brokers.',
    );
  return version;
}

function unmigratedError({ name }: Database, version: number): DatabaseError {
  return new DatabaseError(
    'NON_RETRIABLE',
    `The schema in PostgreSQL ${name} has version ${version}, and this command needs version ` +
      `${SCHEMA_VERSION}. Nothing was changed. Use the command of the Moldau that runs the cluster. To ` +
      'upgrade, stop all of its processes, and start "moldau serve --cluster" of this version, which migrates ' +
      'the schema. Do that also for a restored backup, before "moldau takeover".',
  );
}

function explainLockTimeout(error: unknown): never {
  if (!(error instanceof DatabaseError) || error.sqlState !== LOCK_NOT_AVAILABLE) throw error;
  throw new DatabaseError(
    error.code,
    `The migration to schema version ${SCHEMA_VERSION} could not lock its tables in PostgreSQL, because ` +
      'another transaction uses them. Nothing was changed. Wait until pg_dump or any other long transaction ' +
      'has finished, and start the broker again.',
    { cause: error, sqlState: error.sqlState },
  );
}

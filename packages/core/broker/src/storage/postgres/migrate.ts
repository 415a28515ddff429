// Applies the missing schema migrations in one transaction, or fails if the schema is too old or too new for
// this version of Moldau.
//
// Each migration has a `needs` value: the lowest schema version that a process must support to run on the
// migrated schema. Each broker process registers itself with a row in `sessions`.
//
// Invariants: if several processes start together, one migrates and the others wait for it.
import { DatabaseError, type Database, type Queries } from './database.ts';
import { MIGRATIONS, type Migration } from './schema.ts';

/** The highest `version` and `needs` of the applied migrations. Both are 0 for an empty database. */
type SchemaState = Pick<Migration, 'version' | 'needs'>;

/** The timeout of a migration. It is long because a migration might have to scan large tables. */
const MIGRATION_TIMEOUT_MS = 3_600_000;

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
/** Lists the hosts of live processes whose schema version is below $1. */
const OLDER_HOSTS = {
  name: '',
  text: `select string_agg(distinct host, ', ') as hosts from sessions where schema_version < $1 and lease_end > clock_timestamp()`,
};
const HAS_MIGRATIONS = { name: '', text: `select where to_regclass('migrations') is not null` };
const RECORD_MIGRATION = {
  name: '',
  text: 'insert into migrations (version, name, needs) values ($1, $2, $3)',
};

/**
 * Applies the migrations that the database does not have yet.
 * @throws DatabaseError `NON_RETRIABLE` if the schema is incompatible or the role lacks permission to create
 *   it
 */
export function migrate(database: Database, steps: readonly Migration[] = MIGRATIONS): Promise<void> {
  return database.transaction(async (queries) => {
    await queries.query(LOCK);
    await queries.query(PREPARE);
    const current = await readSupportedSchema(database, queries, steps);
    for (const step of steps) {
      if (step.version <= current.version) continue;
      if (step.needs > Math.max(steps[0]!.needs, current.needs)) await throwIfOlderRunning(queries, step);
      await applyMigration(queries, step);
    }
  });
}

/**
 * Checks that this version of Moldau can use the schema, and writes nothing. An empty database passes.
 * @returns false if the database is empty
 * @throws DatabaseError `NON_RETRIABLE` if the schema is too old or too new
 */
export async function checkSchema(database: Database): Promise<boolean> {
  const hasMigrations = (await database.query(HAS_MIGRATIONS)).length > 0;
  if (hasMigrations) await readSupportedSchema(database, database, MIGRATIONS);
  return hasMigrations;
}

async function readSupportedSchema(
  { name }: Database,
  queries: Queries,
  steps: readonly Migration[],
): Promise<SchemaState> {
  const current = (await queries.query<SchemaState>(CURRENT_VERSION))[0]!;
  const oldest = steps[0]!.version;
  const newest = steps.at(-1)!.version;
  if (current.version > 0 && current.version < oldest)
    throw new DatabaseError(
      'NON_RETRIABLE',
      `The schema in PostgreSQL ${name} has version ${current.version}, but this Moldau requires at least ` +
        `version ${oldest}. Nothing was changed. Use the Moldau version that wrote the schema, or an empty ` +
        'database and an unused bucket prefix.',
    );
  if (current.needs > newest)
    throw new DatabaseError(
      'NON_RETRIABLE',
      `The schema in PostgreSQL ${name} has version ${current.version} and requires a Moldau that supports ` +
        `version ${current.needs}, but this one supports only ${newest}. Nothing was changed. Run the same ` +
        'version of Moldau as the other brokers.',
    );
  return current;
}

async function throwIfOlderRunning(queries: Queries, { version, needs }: Migration): Promise<void> {
  const [older] = await queries.query<{ hosts: string | null }>(OLDER_HOSTS, [needs]);
  if (typeof older?.hosts !== 'string') return;
  throw new DatabaseError(
    'NON_RETRIABLE',
    `Schema version ${version} is incompatible with the older version of Moldau that runs on ` +
      `${older.hosts}. Nothing was changed. Stop those processes, or first upgrade them to a Moldau ` +
      `that supports schema version ${needs}.`,
  );
}

async function applyMigration(queries: Queries, { version, name, needs, sql }: Migration): Promise<void> {
  try {
    await queries.query({ name: '', text: sql, limitMs: MIGRATION_TIMEOUT_MS });
  } catch (error) {
    if (!(error instanceof DatabaseError) || error.sqlState !== LOCK_NOT_AVAILABLE) throw error;
    throw new DatabaseError(
      error.code,
      `The migration to schema version ${version} could not lock its tables in PostgreSQL, because another ` +
        'transaction uses them. Nothing was changed. Wait until pg_dump or any other long transaction has ' +
        'finished, and start the broker again.',
      { cause: error, sqlState: error.sqlState },
    );
  }
  await queries.query(RECORD_MIGRATION, [version, name, needs]);
}

// Applies the missing schema migrations in one transaction, or fails if the schema is too new for this
// version of Moldau.
//
// Each migration has a `needs` value: the lowest schema version that a process must support to run on the
// migrated schema. Each broker process registers itself with a row in `sessions`.
//
// Invariants: if several processes start together, one migrates and the others wait for it.
import { DatabaseError, type Database, type Queries } from './database.ts';
import { MIGRATIONS, type Migration } from './schema.ts';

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
/**
 * Keeps other processes from adding a row to `sessions` until the transaction ends. A process takes the same
 * table lock before it adds its row.
 */
const BLOCK_NEW_SESSIONS = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
/**
 * Raises `needs` to $1, unless `sessions` has a row for a process with an older schema version. Rows with an
 * expired lease count too, because the lease can still be renewed.
 */
const RAISE_NEEDS = {
  name: '',
  text: `update migrations set needs = $1 where version = $1
    and not exists (select from sessions where schema_version < $1) returning version`,
};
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
  const supported = steps.at(-1)?.version ?? 0;
  return database.transaction(async (queries) => {
    await queries.query(LOCK);
    await queries.query(PREPARE);
    const [current] = await queries.query<{ version: number; needs: number }>(CURRENT_VERSION);
    if (current === undefined || current.needs > supported)
      throw schemaTooNewError(database, supported, current);
    for (const step of steps) {
      if (step.version <= current.version) continue;
      if (step.needs > Math.max(1, current.needs)) await throwIfOlderRunning(queries, step);
      await applyMigration(queries, step);
    }
  });
}

/**
 * Completes a rolling upgrade. If every process in the `sessions` table supports schema `version`, prevents
 * processes that do not support it from ever starting again.
 * @returns true if it is now safe to write data in a format that only `version` and later can read
 * @throws DatabaseError
 */
export async function lockOutOlder(database: Database, version: number): Promise<boolean> {
  const [current] = await database.query<{ needs: number }>(CURRENT_VERSION);
  if (current!.needs >= version) return true;
  return database.transaction(async (queries) => {
    await queries.query(BLOCK_NEW_SESSIONS);
    return (await queries.query(RAISE_NEEDS, [version])).length > 0;
  });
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

function schemaTooNewError(
  database: Database,
  supported: number,
  current?: { version: number; needs: number },
): DatabaseError {
  return new DatabaseError(
    'NON_RETRIABLE',
    `The schema in PostgreSQL ${database.name} has version ${current?.version} and requires a Moldau ` +
      `that supports version ${current?.needs}, but this one supports only ${supported}. Nothing was ` +
      'changed. Run the same version of Moldau as the other brokers.',
  );
}

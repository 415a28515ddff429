// Applies the missing schema migrations in one transaction, or fails if the schema is too new for this
// version of Moldau.
//
// Invariants: if several processes start together, one migrates and the others wait for it.
import { DatabaseError, type Database, type Queries } from './database.ts';
import { MIGRATIONS, type Migration } from './schema.ts';

/** A migration may have to scan large tables. */
const STEP_LIMIT_MS = 3_600_000;

const LOCK = {
  name: '',
  text: `select set_config('statement_timeout', '0', true),
    pg_advisory_xact_lock(hashtextextended('moldau ' || current_setting('search_path'), 0))`,
  limitMs: STEP_LIMIT_MS,
};
/**
 * Permission to create a schema is needed only if it is missing. The short lock timeout keeps a migration
 * from blocking other statements. On timeout, the transaction is retried.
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
const MADE = {
  name: '',
  text: 'select coalesce(max(version), 0) as version, coalesce(max(needs), 0) as needs from migrations',
};
/** Lists the hosts of live processes whose schema version is below $1. */
const OLDER = {
  name: '',
  text: `select string_agg(distinct host, ', ') as hosts from sessions where schema_version < $1 and lease_end > clock_timestamp()`,
};
/** Starting a session takes the same lock. */
const BLOCK_NEW_SESSIONS = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
/** An expired lease can still be renewed, so every session is considered. */
const RAISE_NEEDS = {
  name: '',
  text: `update migrations set needs = $1 where version = $1
    and not exists (select from sessions where schema_version < $1) returning version`,
};
const NOTE = { name: '', text: 'insert into migrations (version, name, needs) values ($1, $2, $3)' };

/** @throws DatabaseError `REFUSED` if the schema is incompatible or the role may not create it */
export function migrate(database: Database, steps: readonly Migration[] = MIGRATIONS): Promise<void> {
  const known = steps.at(-1)?.version ?? 0;
  return database.transaction(async (queries) => {
    await queries.query(LOCK);
    await queries.query(PREPARE);
    const [made] = await queries.query<{ version: number; needs: number }>(MADE);
    if (made === undefined || made.needs > known) throw tooNew(database, known, made);
    for (const step of steps) {
      if (step.version <= made.version) continue;
      if (step.needs > Math.max(1, made.needs)) await refuseWithOlder(queries, step);
      await make(queries, step);
    }
  });
}

/**
 * Completes a rolling upgrade: once no process older than `version` has a session, none can start again.
 *
 * @returns whether data may now be written in a format that only `version` and later can read
 * @throws DatabaseError (rejects)
 */
export async function lockOutOlder(database: Database, version: number): Promise<boolean> {
  const [made] = await database.query<{ needs: number }>(MADE);
  if (made!.needs >= version) return true;
  return database.transaction(async (queries) => {
    await queries.query(BLOCK_NEW_SESSIONS);
    return (await queries.query(RAISE_NEEDS, [version])).length > 0;
  });
}

async function refuseWithOlder(queries: Queries, { version, needs }: Migration): Promise<void> {
  const [older] = await queries.query<{ hosts: string | null }>(OLDER, [needs]);
  if (typeof older?.hosts !== 'string') return;
  throw new DatabaseError(
    'REFUSED',
    `Schema version ${version} is incompatible with the older version of Moldau that runs on ` + `${older.hosts}. Nothing was changed. Upgrade those processes to the intermediate version ` + 'first, or stop them.',
  );
}

async function make(queries: Queries, { version, name, needs, sql }: Migration): Promise<void> {
  await queries.query({ name: '', text: sql, limitMs: STEP_LIMIT_MS });
  await queries.query(NOTE, [version, name, needs]);
}

function tooNew(database: Database, known: number, made?: { version: number; needs: number }): DatabaseError {
  return new DatabaseError(
    'REFUSED',
    `The schema in PostgreSQL ${database.name} has version ${made?.version} and requires a Moldau ` + `that supports version ${made?.needs}, but this one supports only ${known}. Nothing was ` + 'changed. Run the same version of Moldau as the other brokers.',
  );
}

// Brings the tables to the version that this program knows, or says why it cannot work on them. `schema.ts` has the steps and the rule for programs of
// several versions on one schema.
//
//   lock --> make schema and list of steps --> too new? refuse --> each missing step --> commit: all of it or nothing
//
// Must stay true: of processes that start together one does it, and the others wait until it is done.
import { DatabaseError, type Database, type Queries } from './database.ts';
import { MIGRATIONS, type Migration } from './schema.ts';

/** Steps may have to go through large tables. */
const STEP_LIMIT_MS = 3_600_000;

const LOCK = {
  name: '',
  text: `select set_config('statement_timeout', '0', true),
    pg_advisory_xact_lock(hashtextextended('moldau ' || current_setting('search_path'), 0))`,
  limitMs: STEP_LIMIT_MS,
};
/** The right to make a schema is only needed when there is none. A step waits for a table no longer than others can wait behind it; then all begins anew. */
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
/** Who is at work and knows less than a step needs. */
const OLDER = {
  name: '',
  text: `select string_agg(distinct host, ', ') as hosts from sessions where schema_version < $1 and lease_end > clock_timestamp()`,
};
/** A session begins under the same lock (metadata/postgres/sessions.ts). */
const BLOCK_NEW_SESSIONS = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
/** An expired lease can still be renewed, so every session counts. */
const RAISE_NEEDS = {
  name: '',
  text: `update migrations set needs = $1 where version = $1
    and not exists (select from sessions where schema_version < $1) returning version`,
};
const NOTE = { name: '', text: 'insert into migrations (version, name, needs) values ($1, $2, $3)' };

/** @throws DatabaseError (rejects) `REFUSED` when programs of this version cannot work on the tables, or may not make them */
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
    `Version ${version} of the cluster's tables is not for the older version of Moldau that runs on ${older.hosts}. Nothing was changed. Upgrade those processes to the version in between first, or stop them.`,
  );
}

async function make(queries: Queries, { version, name, needs, sql }: Migration): Promise<void> {
  await queries.query({ name: '', text: sql, limitMs: STEP_LIMIT_MS });
  await queries.query(NOTE, [version, name, needs]);
}

function tooNew(database: Database, known: number, made?: { version: number; needs: number }): DatabaseError {
  return new DatabaseError(
    'REFUSED',
    `The cluster's tables at PostgreSQL ${database.name} have version ${made?.version}, which takes a program that knows version ${made?.needs}; this one knows ${known}. Nothing was changed. Start the version of Moldau that the cluster's other processes have.`,
  );
}

// The `sessions` table. Each process in the cluster has a row with a lease that it renews. Expiry is judged
// by PostgreSQL's clock.
//
// Invariants:
// - No two sessions share a broker id.
// - A session ends in the same transaction that removes its brokers from the metadata.
import type { Queries, Statement } from '../../database/database.ts';
import type { Link } from './metadata-tables.ts';

export interface Session {
  readonly id: string;
  /** The data directory's id and location. */
  readonly folder: string;
  /** The host name, for display. */
  readonly host: string;
  readonly program: string;
  readonly schemaVersion: number;
  readonly brokerIds: readonly number[];
  readonly secret: string;
}

export interface OtherSession {
  readonly id: string;
  readonly folder: string;
  readonly host: string;
  readonly brokerIds: readonly number[];
  readonly renewals: number;
  /** True if the lease has expired. */
  readonly ended: boolean;
}

/** A session's renewal count as last seen by its process. */
export interface KnownSession {
  readonly id: string;
  readonly renewals: number;
}

/** A session stores the names of this many unopened partitions, and the count of all. */
const NAMED_UNOPENED = 5;

const COLUMNS = `id, folder, host, broker_ids as "brokerIds", renewals, lease_end < clock_timestamp() as ended`;

/** Serializes broker id allocation. */
const LOCK_IDS: Statement = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
const IDS_OF_FOLDER: Statement = {
  name: '',
  text: 'select id from broker_ids where folder = $1 order by id limit $2',
};
/** Allocates the lowest free ids. */
const GIVE_IDS: Statement = {
  name: '',
  text: `
    insert into broker_ids (id, folder)
    select id, $1 from generate_series(0, (select count(*) + $2 from broker_ids)::integer) as free (id)
    where not exists (select from broker_ids b where b.id = free.id)
    order by id limit $2
    returning id`,
};
const TAKE_IDS: Statement = {
  name: '',
  text: `
    insert into broker_ids (id, folder) select unnest($2::integer[]), $1
    on conflict (id) do update set folder = excluded.folder`,
};
const WITH_IDS: Statement = {
  name: '',
  text: `select ${COLUMNS} from sessions where broker_ids && $1::integer[] order by id`,
};
const BEGIN: Statement = {
  name: '',
  text: `
    insert into sessions (id, folder, host, program, schema_version, broker_ids, secret, lease_end)
    select $1, $2, $3, $4, $5::integer, $6, $7, clock_timestamp() + $8 * interval '1 millisecond'
    where (select max(needs) from migrations) <= $5::integer
    returning id`,
};
const RENEW: Statement = {
  name: 'session_renew',
  text: `
    with renewed as (
      update sessions set renewals = renewals + 1, lease_end = clock_timestamp() + $2 * interval '1 millisecond', seen_version = $3,
        unopened = $4, unopened_names = $5
      where id = $1 returning renewals
    )
    select version, change_id as id, (select renewals from renewed) as renewals,
      exists (select from sessions where lease_end < clock_timestamp() and id <> $1) as "othersOver"
    from metadata`,
};
const SECRET: Statement = {
  name: 'session_secret',
  text: 'select secret from sessions where id = $1',
};
const OVER: Statement = {
  name: 'sessions_over',
  text: `select ${COLUMNS} from sessions where lease_end < clock_timestamp() order by id`,
};
const BEHIND: Statement = { name: '', text: 'select id from sessions where id = $1 and renewals < $2' };
const HOLD: Statement = { name: '', text: 'select id from sessions where id = $1 for key share' };
const END: Statement = { name: '', text: 'delete from sessions where id = $1 returning id' };
const END_IF_OVER: Statement = {
  name: '',
  text: 'delete from sessions where id = $1 and lease_end < clock_timestamp() returning id',
};

/**
 * Returns the broker ids of a data directory: its previous ids, plus new ones if it now runs more brokers.
 * @param first the first configured id. Configured ids are claimed even if another directory had them.
 */
export async function takeBrokerIds(
  queries: Queries,
  folder: string,
  count: number,
  first: number | undefined,
): Promise<readonly number[]> {
  await queries.query(LOCK_IDS);
  if (first !== undefined) {
    const ids = Array.from({ length: count }, (_, i) => first + i);
    await queries.query(TAKE_IDS, [folder, ids]);
    return ids;
  }
  const had = await queries.query<{ id: number }>(IDS_OF_FOLDER, [folder, count]);
  const given =
    had.length === count ? [] : await queries.query<{ id: number }>(GIVE_IDS, [folder, count - had.length]);
  return [...had, ...given].map(({ id }) => id).toSorted((a, b) => a - b);
}

/** Frees the id and blocks new sessions until the transaction ends. */
export async function releaseBrokerId(queries: Queries, id: number): Promise<void> {
  await queries.query(LOCK_IDS);
  await queries.query({ name: '', text: 'delete from broker_ids where id = $1' }, [id]);
}

export function sessionsWithIds(queries: Queries, ids: readonly number[]): Promise<readonly OtherSession[]> {
  return queries.query(WITH_IDS, [ids]);
}

/** Returns false if the schema now requires a newer release. */
export async function beginSession(queries: Queries, session: Session, leaseMs: number): Promise<boolean> {
  const { id, folder, host, program, schemaVersion, brokerIds, secret } = session;
  const values = [id, folder, host, program, schemaVersion, brokerIds, secret, leaseMs];
  return (await queries.query(BEGIN, values)).length > 0;
}

export interface Renewed extends Link {
  /** The session's renewal count, or null if the session no longer exists. */
  readonly renewals: number | null;
  /** True if another session's lease has expired. */
  readonly othersOver: boolean;
}

/** What a process reports for `moldau cluster status`. */
export interface ProcessState {
  /** The metadata version that it has applied. */
  readonly seen: number;
  /** Partitions that it leads but has not opened. */
  readonly unopened: readonly string[];
}

/** Renews the lease. The result also contains the head of the metadata chain. */
export async function renewSession(
  queries: Queries,
  id: string,
  leaseMs: number,
  { seen, unopened }: ProcessState,
  limitMs: number,
): Promise<Renewed> {
  const values = [id, leaseMs, seen, unopened.length, unopened.slice(0, NAMED_UNOPENED)];
  const [row] = await queries.query<Renewed>({ ...RENEW, limitMs }, values);
  if (row === undefined) throw new Error('the metadata table is empty');
  return row;
}

/** Returns undefined if the session does not exist. */
export async function secretOf(queries: Queries, id: string): Promise<string | undefined> {
  const [session] = await queries.query<{ secret: string }>(SECRET, [id]);
  return session?.secret;
}

export function sessionsThatAreOver(queries: Queries): Promise<readonly OtherSession[]> {
  return queries.query(OVER);
}

/** Returns true if the server has the session with fewer renewals than its process has seen. */
export async function wentBack(queries: Queries, session: KnownSession | undefined): Promise<boolean> {
  if (session === undefined) return false;
  return (await queries.query(BEHIND, [session.id, session.renewals])).length > 0;
}

/** Locks the session row until the transaction ends. Returns false if it does not exist. */
export async function holdSession(queries: Queries, id: string): Promise<boolean> {
  return (await queries.query(HOLD, [id])).length > 0;
}

/** Returns true if the session was deleted. @param onlyIfExpired delete it only if its lease has expired */
export async function endSession(queries: Queries, id: string, ifOver: boolean): Promise<boolean> {
  return (await queries.query(ifOver ? END_IF_OVER : END, [id])).length > 0;
}

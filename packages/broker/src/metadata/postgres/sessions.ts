// The table of sessions: each process that takes part has a row with a lease, which it renews; PostgreSQL's clock says whether it has ended.
//
// Must stay true: no two sessions have a broker id in common. Sessions end in the transaction in which their brokers leave the metadata.
import type { Queries, Statement } from '../../database/database.ts';
import type { Link } from './metadata-tables.ts';

export interface Session {
  readonly id: string;
  /** Which data folder, and where it lies. */
  readonly folder: string;
  /** Where it runs, for people. */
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
  /** Its lease has ended. */
  readonly ended: boolean;
}

/** How far a session had got when its process last looked. */
export interface KnownSession {
  readonly id: string;
  readonly renewals: number;
}

/** So many of the partitions that a process has not open are named; all are counted. */
const NAMED_UNOPENED = 5;

const COLUMNS = `id, folder, host, broker_ids as "brokerIds", renewals, lease_end < clock_timestamp() as ended`;

/** One at a time gives or takes ids. */
const LOCK_IDS: Statement = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
const IDS_OF_FOLDER: Statement = {
  name: '',
  text: 'select id from broker_ids where folder = $1 order by id limit $2',
};
/** The lowest that nobody has. */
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

/** The ids of a folder's brokers: those it had, and new ones if it has more now. `first`: those that were set, whoever had them. */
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

/** Frees the id, and keeps sessions from beginning until the transaction ends. */
export async function releaseBrokerId(queries: Queries, id: number): Promise<void> {
  await queries.query(LOCK_IDS);
  await queries.query({ name: '', text: 'delete from broker_ids where id = $1' }, [id]);
}

export function sessionsWithIds(queries: Queries, ids: readonly number[]): Promise<readonly OtherSession[]> {
  return queries.query(WITH_IDS, [ids]);
}

/** False: the tables have changed while the process was away, and it does not know them any more. */
export async function beginSession(queries: Queries, session: Session, leaseMs: number): Promise<boolean> {
  const { id, folder, host, program, schemaVersion, brokerIds, secret } = session;
  const values = [id, folder, host, program, schemaVersion, brokerIds, secret, leaseMs];
  return (await queries.query(BEGIN, values)).length > 0;
}

export interface Renewed extends Link {
  /** How often the session was renewed; null: it was ended. */
  readonly renewals: number | null;
  /** The lease of another one has ended. */
  readonly othersOver: boolean;
}

/** What a process tells of itself, for people. */
export interface ProcessState {
  /** How far it has followed the metadata. */
  readonly seen: number;
  /** Partitions that it leads and has not open. */
  readonly unopened: readonly string[];
}

/** Also says how far the metadata are. */
export async function renewSession(
  queries: Queries,
  id: string,
  leaseMs: number,
  { seen, unopened }: ProcessState,
  limitMs: number,
): Promise<Renewed> {
  const values = [id, leaseMs, seen, unopened.length, unopened.slice(0, NAMED_UNOPENED)];
  const [row] = await queries.query<Renewed>({ ...RENEW, limitMs }, values);
  if (row === undefined) throw new Error('the table of the metadata has no row');
  return row;
}

/** Undefined: there is no such session. */
export async function secretOf(queries: Queries, id: string): Promise<string | undefined> {
  const [session] = await queries.query<{ secret: string }>(SECRET, [id]);
  return session?.secret;
}

export function sessionsThatAreOver(queries: Queries): Promise<readonly OtherSession[]> {
  return queries.query(OVER);
}

/** Whether the server knows the session, and less of it than its process. */
export async function wentBack(queries: Queries, session: KnownSession | undefined): Promise<boolean> {
  if (session === undefined) return false;
  return (await queries.query(BEHIND, [session.id, session.renewals])).length > 0;
}

/** Sees that the session is there until the transaction ends. False: it is not. */
export async function holdSession(queries: Queries, id: string): Promise<boolean> {
  return (await queries.query(HOLD, [id])).length > 0;
}

/** @param ifOver only when its lease has ended. Whether it was ended */
export async function endSession(queries: Queries, id: string, ifOver: boolean): Promise<boolean> {
  return (await queries.query(ifOver ? END_IF_OVER : END, [id])).length > 0;
}

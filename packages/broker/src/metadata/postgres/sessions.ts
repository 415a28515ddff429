// The `sessions` table. Each process in the cluster has a row with a lease that it renews. Expiry is judged
// by PostgreSQL's clock.
//
// Invariants:
// - No two sessions share a broker id.
// - A session ends in the same transaction that removes its brokers from the metadata.
import type { Queries, Statement } from '../../storage/postgres/database.ts';
import type { ChainPosition } from './metadata-tables.ts';

export interface Session {
  readonly id: string;
  /** The data directory's id and location. */
  readonly folder: string;
  /** The host name, for display. */
  readonly host: string;
  /** The Moldau version that the process runs. */
  readonly program: string;
  readonly schemaVersion: number;
  readonly brokerIds: readonly number[];
  readonly secret: string;
}

export interface SessionInfo {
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

/**
 * The maximum number of partition names stored in the column `unopened_names`, which lists partitions that
 * the process leads but has not opened. The column `unopened` holds the total number of such partitions.
 */
const MAX_UNOPENED_NAMES = 5;

const COLUMNS = `id, folder, host, broker_ids as "brokerIds", renewals, lease_end < clock_timestamp() as ended`;

/** Serializes broker id allocation. */
const LOCK_IDS: Statement = { name: '', text: 'lock table broker_ids in share row exclusive mode' };
const DIRECTORY_BROKER_IDS: Statement = {
  name: '',
  text: 'select id from broker_ids where folder = $1 order by id limit $2',
};
/** Allocates the lowest free ids. */
const ALLOCATE_IDS: Statement = {
  name: '',
  text: `
    insert into broker_ids (id, folder)
    select id, $1 from generate_series(0, (select count(*) + $2 from broker_ids)::integer) as free (id)
    where not exists (select from broker_ids b where b.id = free.id)
    order by id limit $2
    returning id`,
};
const CLAIM_IDS: Statement = {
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
const EXPIRED: Statement = {
  name: 'sessions_over',
  text: `select ${COLUMNS} from sessions where lease_end < clock_timestamp() order by id`,
};
const FEWER_RENEWALS: Statement = {
  name: '',
  text: 'select id from sessions where id = $1 and renewals < $2',
};
const LOCK_SESSION: Statement = { name: '', text: 'select id from sessions where id = $1 for key share' };
const END: Statement = { name: '', text: 'delete from sessions where id = $1 returning id' };
const END_IF_EXPIRED: Statement = {
  name: '',
  text: 'delete from sessions where id = $1 and lease_end < clock_timestamp() returning id',
};

/**
 * Returns the broker IDs of a data directory: its previous IDs, plus new ones if its process now runs more
 * brokers.
 * @param first the first broker ID, if the IDs are configured. Configured IDs are claimed even if another
 *   directory had them.
 */
export async function acquireBrokerIds(
  queries: Queries,
  directory: string,
  count: number,
  first: number | undefined,
): Promise<readonly number[]> {
  await queries.query(LOCK_IDS);
  if (first !== undefined) {
    const ids = Array.from({ length: count }, (_, i) => first + i);
    await queries.query(CLAIM_IDS, [directory, ids]);
    return ids;
  }
  const existing = await queries.query<{ id: number }>(DIRECTORY_BROKER_IDS, [directory, count]);
  const allocated =
    existing.length === count
      ? []
      : await queries.query<{ id: number }>(ALLOCATE_IDS, [directory, count - existing.length]);
  return [...existing, ...allocated].map(({ id }) => id).toSorted((a, b) => a - b);
}

/** Frees the broker ID. Also blocks new sessions from starting until the calling transaction ends. */
export async function releaseBrokerId(queries: Queries, id: number): Promise<void> {
  await queries.query(LOCK_IDS);
  await queries.query({ name: '', text: 'delete from broker_ids where id = $1' }, [id]);
}

export function sessionsWithIds(queries: Queries, ids: readonly number[]): Promise<readonly SessionInfo[]> {
  return queries.query(WITH_IDS, [ids]);
}

/**
 * Inserts the session. Returns false, and inserts nothing, if the database schema requires a newer Moldau
 * release.
 */
export async function beginSession(queries: Queries, session: Session, leaseMs: number): Promise<boolean> {
  const { id, folder: directory, host, program, schemaVersion, brokerIds, secret } = session;
  const values = [id, directory, host, program, schemaVersion, brokerIds, secret, leaseMs];
  return (await queries.query(BEGIN, values)).length > 0;
}

export interface RenewalResult extends ChainPosition {
  /** The session's renewal count, or null if the session no longer exists. */
  readonly renewals: number | null;
  /** True if another session's lease has expired. */
  readonly othersOver: boolean;
}

/** What a process reports for `moldau cluster status`. */
export interface ProcessState {
  /** The metadata version that the process has applied. */
  readonly seen: number;
  /** The partitions that the process leads but has not opened. */
  readonly unopened: readonly string[];
}

/** Renews the lease. The result also contains the position of the latest metadata change. */
export async function renewSession(
  queries: Queries,
  id: string,
  leaseMs: number,
  { seen, unopened }: ProcessState,
  limitMs: number,
): Promise<RenewalResult> {
  const values = [id, leaseMs, seen, unopened.length, unopened.slice(0, MAX_UNOPENED_NAMES)];
  const [row] = await queries.query<RenewalResult>({ ...RENEW, limitMs }, values);
  if (row === undefined) throw new Error('the metadata table is empty');
  return row;
}

/**
 * Returns the secret with which the session's process authenticates to other brokers, or undefined if the
 * session does not exist.
 */
export async function findSessionSecret(queries: Queries, id: string): Promise<string | undefined> {
  const [session] = await queries.query<{ secret: string }>(SECRET, [id]);
  return session?.secret;
}

export function findExpiredSessions(queries: Queries): Promise<readonly SessionInfo[]> {
  return queries.query(EXPIRED);
}

/**
 * Returns true if PostgreSQL records fewer renewals of the session than its process has seen, which means
 * that commits were lost.
 */
export async function wasRolledBack(queries: Queries, session: KnownSession | undefined): Promise<boolean> {
  if (session === undefined) return false;
  return (await queries.query(FEWER_RENEWALS, [session.id, session.renewals])).length > 0;
}

/** Locks the session row until the transaction ends. Returns false if the row does not exist. */
export async function lockSession(queries: Queries, id: string): Promise<boolean> {
  return (await queries.query(LOCK_SESSION, [id])).length > 0;
}

/**
 * Deletes the session. Returns true if it was deleted.
 * @param onlyIfExpired if true, the session is deleted only if its lease has expired
 */
export async function endSession(queries: Queries, id: string, onlyIfExpired: boolean): Promise<boolean> {
  return (await queries.query(onlyIfExpired ? END_IF_EXPIRED : END, [id])).length > 0;
}

// Reads the state of the server and of the replication slot, and finds what would keep the source from
// working or would make it harm the database.

import { quoteIdentifier } from '../../database/postgres-database.ts';
import type { CaptureConfig } from '../capture-config.ts';
import type { Connection } from './connection.ts';
import { parseLsn } from './pgoutput.ts';

const OLDEST_VERSION = 14;
export const FAILOVER_SLOTS_VERSION = 17;

export interface ServerState {
  /** The major version. */
  readonly version: number;
  readonly database: string;
  readonly encoding: string;
  readonly walLevel: string;
  readonly freeSlots: number;
  readonly maxSenders: number;
  /** True if the user is a superuser, and the server has other users. */
  readonly exposesSuperuser: boolean;
  readonly canReplicate: boolean;
  readonly canCreate: boolean;
  readonly applicationName: string;
  readonly synchronousStandbys: string;
  /** `max_slot_wal_keep_size`, or null if it is unlimited. */
  readonly maxRetainedBytes: number | null;
  /** True if the server ends an abandoned slot by another rule than that. */
  readonly expiresSlots: boolean;
  /** True if the server has a physical standby that the stream can get ahead of. */
  readonly outrunsStandby: boolean;
  /** The number of fraction digits of the type `money`. */
  readonly moneyScale: number;
}

export interface SlotState {
  readonly plugin: string | null;
  readonly database: string | null;
  readonly activePid: number | null;
  /** Undefined while the slot is being created. */
  readonly confirmedLsn: number | undefined;
  /** Why the server has invalidated the slot. */
  readonly invalidation: string | undefined;
  readonly failsOver: boolean;
  readonly retainedBytes: number;
}

/**
 * PostgreSQL 18 can invalidate an idle slot. Neon and Azure do not let users set a limit, but drop a slot
 * themselves: Neon when it lags too far, and Azure when it is unused and the disk is nearly full.
 */
const EXPIRES_SLOTS = `coalesce(current_setting('idle_replication_slot_timeout', true), '0') <> '0'
    or coalesce(current_setting('neon.logical_replication_max_snap_files', true), '-1') <> '-1'
    or to_regrole('azure_pg_admin') is not null`;

const SERVER_QUERY = `
select current_setting('server_version_num')::int / 10000 as version, current_database() as database,
  current_setting('server_encoding') as encoding,
  current_setting('wal_level') as "walLevel", current_setting('max_wal_senders')::int as "maxSenders",
  current_setting('max_replication_slots')::int - (select count(*)::int from pg_replication_slots) as "freeSlots",
  exists (select from pg_roles where rolname = current_user and (rolsuper or rolreplication)
    or rolname = 'rds_replication' and pg_has_role(oid, 'member')) as "canReplicate",
  current_setting('is_superuser')::bool
    and exists (select from pg_roles where rolcanlogin and not rolsuper) as "exposesSuperuser",
  has_database_privilege(current_database(), 'create') as "canCreate",
  current_setting('application_name') as "applicationName",
  current_setting('synchronous_standby_names') as "synchronousStandbys",
  pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size', true), '-1'))::float8 as "maxRetainedBytes",
  ${EXPIRES_SLOTS} as "expiresSlots",
  coalesce(current_setting('synchronized_standby_slots', true) = '', false)
    and exists (select from pg_replication_slots where slot_type = 'physical') as "outrunsStandby",
  scale(1::money::numeric) as "moneyScale"`;

/** The columns of the view differ between versions. */
const SLOT_QUERY = `
select to_jsonb(s) as slot, coalesce(pg_current_wal_lsn() - restart_lsn, 0)::float8 as retained
from pg_replication_slots s where slot_name = $1`;

interface SlotRow {
  readonly plugin: string | null;
  readonly database: string | null;
  readonly active_pid: number | null;
  readonly confirmed_flush_lsn: string | null;
  readonly wal_status: string | null;
  readonly invalidation_reason?: string | null;
  readonly failover?: boolean;
}

export async function readServerState(connection: Connection): Promise<ServerState> {
  return (await connection.query<ServerState>(SERVER_QUERY))[0]!;
}

/** Returns undefined if the slot does not exist. */
export async function readSlot(connection: Connection, name: string): Promise<SlotState | undefined> {
  const [row] = await connection.query<{ slot: SlotRow; retained: number }>(SLOT_QUERY, [name]);
  if (row === undefined) return undefined;
  const { slot, retained } = row;
  return {
    plugin: slot.plugin,
    database: slot.database,
    activePid: slot.active_pid,
    confirmedLsn: slot.confirmed_flush_lsn === null ? undefined : parseLsn(slot.confirmed_flush_lsn),
    invalidation: slot.invalidation_reason ?? (slot.wal_status === 'lost' ? 'wal_removed' : undefined),
    failsOver: slot.failover === true,
    retainedBytes: retained,
  };
}

/** Returns the names of the slots of the connection's database. */
export async function listSlots(connection: Connection): Promise<string[]> {
  const rows = await connection.query<{ name: string }>(
    'select slot_name as name from pg_replication_slots where database = current_database()',
  );
  return rows.map(({ name }) => name);
}

export async function dropIdleSlot(connection: Connection, name: string): Promise<void> {
  await connection.query('select pg_drop_replication_slot($1)', [name]);
}

export function findServerProblems(
  server: ServerState,
  slot: SlotState | undefined,
  hasPublication: boolean,
  config: CaptureConfig,
): string[] {
  const user = quoteIdentifier(config.user);
  const restart = (name: string, value: string): string =>
    `Run: ALTER SYSTEM SET ${name} = ${value}; Then restart PostgreSQL.`;
  const problems = [
    server.version < OLDEST_VERSION &&
      `The server is PostgreSQL ${server.version}. The source needs ${OLDEST_VERSION} or later.`,
    server.walLevel !== 'logical' &&
      `The server has wal_level = ${server.walLevel}. ${restart('wal_level', 'logical')}`,
    server.maxSenders === 0 && `The server has max_wal_senders = 0. ${restart('max_wal_senders', '10')}`,
    slot === undefined &&
      server.freeSlots <= 0 &&
      'The server has no free replication slot. Drop an unused one, or raise max_replication_slots and restart PostgreSQL.',
    !server.canReplicate &&
      `The user may not start replication. Run: ALTER ROLE ${user} REPLICATION; On Amazon RDS, run: GRANT rds_replication TO ${user};`,
    !hasPublication &&
      !config.editsPublication &&
      `The publication ${config.publication} does not exist, and "publication.autocreate.mode" is disabled. Create it.`,
    !hasPublication &&
      config.editsPublication &&
      !server.canCreate &&
      `The user may not create the publication ${config.publication}. Create it yourself, or run: GRANT CREATE ON DATABASE ${quoteIdentifier(server.database)} TO ${user};`,
    config.failover === true &&
      server.version < FAILOVER_SLOTS_VERSION &&
      `"slot.failover" needs PostgreSQL ${FAILOVER_SLOTS_VERSION} or later. Remove it.`,
    slot !== undefined &&
      (slot.plugin !== 'pgoutput' || slot.database !== server.database) &&
      `The slot ${config.slot} exists, but is not a pgoutput slot of this database. Choose another "slot.name".`,
    findStandbyProblem(server),
  ];
  return problems.filter((problem) => typeof problem === 'string');
}

export function findServerWarnings(server: ServerState, config: CaptureConfig): string[] {
  const warnings = [
    findMissingLimit(server),
    server.encoding === 'SQL_ASCII' &&
      'The database has the encoding SQL_ASCII. A value that is not valid UTF-8 sets its table aside.',
    server.exposesSuperuser &&
      'The source connects as a superuser, so the owner of a captured table could run code with those privileges. Use a role with only REPLICATION.',
    server.outrunsStandby &&
      config.failover !== false &&
      'The source can publish changes that a failover then loses. Name the slots of the standbys in synchronized_standby_slots.',
  ];
  return warnings.filter((warning) => typeof warning === 'string');
}

/** Returns the remedy if nothing limits the WAL that a slot retains. */
export function findMissingLimit({ maxRetainedBytes, expiresSlots }: ServerState): string | undefined {
  if (maxRetainedBytes !== null || expiresSlots) return undefined;
  return (
    "The server does not limit the WAL of a replication slot, so a stopped source would fill the database's " +
    "disk. Choose a size that the disk can hold, and run: ALTER SYSTEM SET max_slot_wal_keep_size = '10GB'; " +
    "Then run: SELECT pg_reload_conf(); On a hosted database, set that parameter with the provider's console or CLI."
  );
}

/**
 * PostgreSQL treats any replication client as a synchronous standby if its name matches. Commits would then
 * wait for Kafka, and would count as replicated although no standby has them.
 */
export function findStandbyProblem({
  applicationName,
  synchronousStandbys,
}: Pick<ServerState, 'applicationName' | 'synchronousStandbys'>): string | undefined {
  const names = Array.from(synchronousStandbys.matchAll(/"((?:[^"]|"")*)"|[^\s,()]+/g), ([word, quoted]) =>
    (quoted?.replaceAll('""', '"') ?? word).toLowerCase(),
  );
  if (!names.includes('*') && !names.includes(applicationName.toLowerCase())) return undefined;
  return (
    `synchronous_standby_names is '${synchronousStandbys}', so PostgreSQL could make this source its ` +
    'synchronous standby. List only the real standbys there, by name.'
  );
}

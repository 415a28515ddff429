// Compares the tables that the source should capture with its publication, and adds those that are missing.
//
// PostgreSQL rejects every UPDATE and DELETE of a published table that has no replica identity. The source
// therefore never creates a publication FOR ALL TABLES, and adds such a table only if it is append-only.
//
// Invariants:
// - A table that should be captured, and is not, has a problem or a warning that names the remedy.
// - No table is removed from the publication, because other subscribers can use it.
// - The tables of a Moldau cluster are never captured. Each event would cause another change.
// - Reading a table can run its owner's functions. A table is therefore added only if its owner is trusted,
//   or if the config names it.

import { errorMessage } from '@moldau/connect/toolkit';
import { isClusterTableSql } from '../../database/cluster-database.ts';
import { quoteIdentifier } from '../../database/postgres-database.ts';
import type { CaptureConfig, UnmatchedName } from '../capture-config.ts';
import { type Connection, quoteLiteral, stateOf } from './connection.ts';
import { listSlots } from './server-state.ts';

/** Marks the publications that the source has created, and may drop. */
const ownerComment = ({ topicPrefix, slot }: CaptureConfig): string =>
  `Created by the Moldau source ${topicPrefix} for the slot ${slot}`;

export interface CapturedTable {
  readonly oid: number;
  readonly schema: string;
  readonly name: string;
  /** Changes if the table is removed from the publication and added again, which leaves a gap. */
  readonly entry: number;
  /** The columns of the primary key, or of the index that is the replica identity. */
  readonly key: readonly string[];
}

export interface PublicationState {
  readonly exists: boolean;
  readonly hasAllTables: boolean;
  readonly captured: readonly CapturedTable[];
  /** The quoted names of the tables that the source can add. */
  readonly addable: readonly string[];
  /** Why a table that the config selects cannot be captured. */
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
  /** The warnings about tables that the source skips, or whose updates PostgreSQL rejects. */
  readonly tableWarnings: readonly string[];
  readonly unmatched: readonly UnmatchedName[];
  /** The highest OID of any table. A table with a higher OID was created later. */
  readonly newestOid: number;
}

interface TableRow extends CapturedTable {
  readonly quoted: string;
  readonly partitioned: boolean;
  readonly ancestors: readonly number[];
  readonly logged: boolean;
  readonly owned: boolean;
  readonly trusted: boolean;
  readonly readable: boolean;
  readonly secured: boolean;
  readonly published: boolean;
  /** True for a table of a Moldau cluster. */
  readonly inCluster: boolean;
  /** True if the publication names the table or its schema. */
  readonly listed: boolean;
  /** The replica identity: default, full, index or nothing. */
  readonly identity: 'd' | 'f' | 'i' | 'n';
  /** Whether the replica identity has a stored or a virtual generated column. */
  readonly generated: '' | 's' | 'v';
  /** True if the statistics count an update or a delete. */
  readonly modified: boolean;
  /** The quoted name of an index that could be the replica identity, if the table has none. */
  readonly uniqueIndex: string | null;
}

interface PublicationRow {
  readonly oid: number;
  readonly pubtruncate: boolean;
  readonly canListSchemas: boolean;
  readonly hasGenerated: boolean;
  readonly puballtables: boolean;
  readonly pubviaroot: boolean;
  readonly complete: boolean;
  readonly trusted: boolean;
  readonly owned: boolean;
}

/** The role can already act as the source's user, or owns the database. */
const isTrusted = (role: string): string =>
  `(pg_has_role(${role}, current_user, 'member') or pg_has_role(${role}, 'pg_database_owner', 'member'))`;

/** The `from` and `where` clauses for the key of the pg_class row `c`. */
export const KEY_INDEX = `pg_index i where i.indrelid = c.oid and i.indisvalid and i.indimmediate
  and case c.relreplident when 'i' then i.indisreplident else i.indisprimary end`;

/** PostgreSQL accepts only such an index for REPLICA IDENTITY USING INDEX. */
const UNIQUE_INDEX = `select quote_ident(x.relname) from pg_index u join pg_class x on x.oid = u.indexrelid
  where u.indrelid = c.oid and u.indisunique and u.indisvalid and u.indimmediate and u.indpred is null
    and u.indexprs is null and not exists (select from pg_attribute where attrelid = c.oid
      and attnum = any(u.indkey[0:u.indnkeyatts - 1]) and (not attnotnull or attgenerated <> ''))
  order by u.indisprimary desc, u.indnkeyatts, x.relname limit 1`;

/** It avoids the view pg_publication_tables, which waits for the lock of every published table. */
const TABLES_QUERY = `
select c.oid, n.nspname as schema, c.relname as name, format('%I.%I', n.nspname, c.relname) as quoted,
  c.relkind = 'p' as partitioned, c.relpersistence = 'p' as logged, c.relreplident as identity,
  case when c.relispartition then array(select relid::oid from pg_partition_ancestors(c.oid) where relid <> c.oid)
    else '{}' end as ancestors,
  pg_has_role(c.relowner, 'usage') as owned, ${isTrusted('c.relowner')} as trusted,
  row_security_active(c.oid) as secured, ${isClusterTableSql('n.oid', 'c.relowner')} as "inCluster",
  has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select') as readable,
  coalesce(r.oid, 0) as entry, r.oid is not null or n.oid = any($2) as listed,
  coalesce(k.names, '{}') as key,
  pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) > 0 as modified,
  case when (k.names is null or c.relreplident = 'n') and c.relkind = 'r' and not c.relispartition
    then (${UNIQUE_INDEX}) end as "uniqueIndex",
  case when c.relreplident = 'f' and current_setting('server_version_num')::int >= 180000
    then (select max(attgenerated::text) from pg_attribute where attrelid = c.oid and not attisdropped)
    else coalesce(k.generated, '') end as generated
from pg_class c join pg_namespace n on n.oid = c.relnamespace
  left join pg_publication_rel r on r.prrelid = c.oid and r.prpubid = $1,
  lateral (select array_agg(attname::text order by array_position(i.indkey, attnum)) as names,
      max(attgenerated::text) as generated
    from pg_attribute, ${KEY_INDEX} and attrelid = c.oid and attnum = any(i.indkey[0:i.indnkeyatts - 1])) k
where c.relkind in ('r', 'p') and c.relpersistence <> 't' and c.oid >= 16384
order by n.nspname, c.relname`;

const PUBLICATION_QUERY = `
select oid, puballtables, pubviaroot, pubinsert and pubupdate and pubdelete as complete, pubtruncate,
  pg_has_role(pubowner, 'usage') as owned, ${isTrusted('pubowner')} as trusted,
  to_regclass('pg_publication_namespace') is not null as "canListSchemas",
  coalesce(to_jsonb(p) ->> 'pubgencols' = 's', false) as "hasGenerated"
from pg_publication p where pubname = $1`;

/** Changes nothing. */
export async function inspectPublication(
  connection: Connection,
  config: CaptureConfig,
): Promise<PublicationState> {
  const [publication] = await connection.query<PublicationRow>(PUBLICATION_QUERY, [config.publication]);
  const allTables = await readTables(connection, publication);
  const tables = allTables.filter(({ inCluster }) => !inCluster);
  const viaRoot = publication?.pubviaroot ?? config.publishesViaRoot;
  const matching = new Set(tables.filter((table) => config.capturesTable(table)).map(({ oid }) => oid));
  const partitions = Map.groupBy(
    tables
      .filter(({ partitioned }) => !partitioned)
      .flatMap((leaf) => leaf.ancestors.map((oid) => ({ oid, leaf }))),
    ({ oid }) => oid,
  );
  const state = {
    captured: [] as TableRow[],
    addable: [] as string[],
    problems: config.findClusterRequests(allTables),
    warnings: [] as string[],
    tableWarnings: [] as string[],
  };
  const topics = new Map<string, string>();
  for (const table of tables) {
    if (
      !matching.has(table.oid) ||
      (viaRoot && !table.published && table.ancestors.some((oid) => matching.has(oid)))
    )
      continue;
    const leaves = partitions.get(table.oid)?.map(({ leaf }) => leaf) ?? [];
    if (table.partitioned && !viaRoot && (leaves.length === 0 || leaves.some(({ oid }) => matching.has(oid))))
      continue;
    const topic = config.topicOf(table);
    const obstacle = topics.has(topic)
      ? `${table.quoted} and ${topics.get(topic)} have the same topic ${topic}. Exclude one, or set "topic.naming.strategy" to escape.`
      : findObstacle(table, leaves, publication, config, viaRoot);
    if (!topics.has(topic)) topics.set(topic, table.quoted);
    // Only a table that the config names is worth stopping for.
    if (obstacle !== undefined)
      (config.namesTable(table) ? state.problems : state.tableWarnings).push(obstacle);
    else if (!table.published) state.addable.push(table.quoted);
    else {
      state.captured.push(table);
      const problem = findIdentityProblem(table, leaves, publication);
      if (problem !== undefined)
        (config.isAppendOnly(table) ? state.warnings : state.tableWarnings).push(problem);
    }
  }
  if (publication !== undefined) state.warnings.push(...findPublicationWarnings(publication, config));
  return {
    ...state,
    warnings: [...state.tableWarnings, ...state.warnings],
    unmatched: config.findUnmatched(allTables),
    exists: publication !== undefined,
    hasAllTables: publication?.puballtables ?? false,
    newestOid: tables.reduce((highest, { oid }) => Math.max(highest, oid), 0),
  };
}

/** Creates the publication if necessary, adds the tables that it can, and returns the new state. */
export async function extendPublication(
  connection: Connection,
  config: CaptureConfig,
  state: PublicationState,
): Promise<PublicationState> {
  if (state.exists && state.addable.length === 0) return state;
  const name = quoteIdentifier(config.publication);
  if (!state.exists)
    await connection.query(
      `create publication ${name} with (publish_via_partition_root = ${config.publishesViaRoot});
      comment on publication ${name} is ${quoteLiteral(ownerComment(config))}`,
    );
  const failures: string[] = [];
  for (const table of state.addable)
    // The lock conflicts with VACUUM and DDL, but not with writes. Autovacuum yields after a second. The
    // stream waits meanwhile, so only one table gets that long.
    await connection
      .query(
        `set local lock_timeout = ${failures.length === 0 ? 1500 : 1}; alter publication ${name} add table only ${table}`,
      )
      .catch((error: unknown) => {
        if (stateOf(error) === undefined) throw error;
        failures.push(
          `The table ${table} is not in the publication yet: ${errorMessage((error as Error).cause)}.`,
        );
      });
  const next = await inspectPublication(connection, config);
  return { ...next, problems: [...next.problems, ...failures] };
}

/** Returns whether this source has created the publication. */
export async function ownsPublication(connection: Connection, config: CaptureConfig): Promise<boolean> {
  const rows = await connection.query(
    `select from pg_publication where pubname = $1 and obj_description(oid, 'pg_publication') = $2`,
    [config.publication, ownerComment(config)],
  );
  return rows.length > 0;
}

/** Drops the publication, if this source has created it and no other slot of the database can be using it. */
export async function dropPublication(connection: Connection, config: CaptureConfig): Promise<void> {
  if (!(await ownsPublication(connection, config))) return;
  if (config.publication === config.slot || (await listSlots(connection)).length === 0)
    await connection.query(`drop publication ${quoteIdentifier(config.publication)}`);
}

/** Returns the published tables first. */
async function readTables(
  connection: Connection,
  publication: PublicationRow | undefined,
): Promise<TableRow[]> {
  const schemas =
    publication?.canListSchemas === true
      ? await connection.query<{ pnnspid: number }>(
          'select pnnspid from pg_publication_namespace where pnpubid = $1',
          [publication.oid],
        )
      : [];
  const rows = await connection.query<TableRow>(TABLES_QUERY, [
    publication?.oid ?? 0,
    schemas.map(({ pnnspid }) => pnnspid),
  ]);
  const listed = new Set(
    rows.filter((row) => row.listed || publication?.puballtables === true).map(({ oid }) => oid),
  );
  const isPublished = ({ oid, ancestors, partitioned }: TableRow): boolean => {
    const isInherited = ancestors.some((each) => listed.has(each));
    return publication?.pubviaroot === true
      ? listed.has(oid) && !isInherited
      : !partitioned && (listed.has(oid) || isInherited);
  };
  return rows
    .map((row) => ({ ...row, published: isPublished(row) }))
    .sort((a, b) => Number(b.published) - Number(a.published));
}

/**
 * Returns why PostgreSQL rejects the updates of a table while it is published, or sends them without a key.
 */
function findIdentityProblem(
  table: TableRow,
  leaves: readonly TableRow[],
  publication: PublicationRow | undefined,
): string | undefined {
  for (const { quoted, key, identity, generated, uniqueIndex } of [table, ...leaves]) {
    const remedy = uniqueIndex === null ? 'FULL' : `USING INDEX ${uniqueIndex}`;
    if (identity !== 'f' && (identity === 'n' || key.length === 0))
      return `The table ${quoted} has no primary key or other replica identity, so publishing it breaks its updates. Add a primary key, or run: ALTER TABLE ${quoted} REPLICA IDENTITY ${remedy};`;
    if (generated === 'v' || (generated === 's' && publication?.hasGenerated !== true))
      return `The replica identity of ${quoted} has a generated column that is not published, so publishing it breaks its updates or its keys. Use a key without that column, and not REPLICA IDENTITY FULL.`;
    if (identity !== 'f' && key.toSorted().join() !== table.key.toSorted().join())
      return `The partition ${quoted} has another replica identity than its table, so its deletes lack their key. Run: ALTER TABLE ${quoted} REPLICA IDENTITY DEFAULT;`;
  }
  return undefined;
}

function findPublicationWarnings(
  { complete, pubtruncate, trusted }: PublicationRow,
  config: CaptureConfig,
): string[] {
  const name = config.publication;
  const warnings = [
    (!complete || (!pubtruncate && !config.skippedOperations.includes('t'))) &&
      `The publication ${name} omits inserts, updates, deletes or truncates, so the topics omit them too.`,
    !trusted &&
      `The owner of the publication ${name} can omit changes from the topics. If you do not trust that user, choose another "publication.name".`,
  ];
  return warnings.filter((warning) => typeof warning === 'string');
}

/** Returns why a table that the config selects cannot be captured, if it cannot. */
function findObstacle(
  table: TableRow,
  leaves: readonly TableRow[],
  publication: PublicationRow | undefined,
  config: CaptureConfig,
  viaRoot: boolean,
): string | undefined {
  const { quoted } = table;
  const name = config.publication;
  const user = quoteIdentifier(config.user);
  if (table.partitioned && !viaRoot)
    return `The changes of ${quoted} have the names of its partitions. Include those, or use a new publication with "publish.via.partition.root".`;
  if (!table.logged) return `The table ${quoted} is unlogged. Run: ALTER TABLE ${quoted} SET LOGGED;`;
  if (!table.readable && config.copiesTable(table))
    return `The user cannot read ${quoted}. Run: GRANT USAGE ON SCHEMA ${quoteIdentifier(table.schema)} TO ${user}; GRANT SELECT ON ${quoted} TO ${user};`;
  if (table.secured && config.copiesTable(table))
    return `Row-level security would hide rows of ${quoted} from the snapshot. Run: ALTER ROLE ${user} BYPASSRLS;`;
  if (table.published) return undefined;
  if (!table.trusted && !config.namesTable(table))
    return `Reading ${quoted} would let its owner run code as ${user}. If you trust the owner, name the table in "table.include.list".`;
  if (table.partitioned && table.key.length === 0)
    return `The partitioned table ${quoted} has no primary key, so publishing it would break updates of its new partitions. Add a primary key.`;
  const canBeAppendOnly = table.identity !== 'f' && table.key.length === 0 && !table.modified;
  const problem = findIdentityProblem(table, leaves, publication);
  if (problem !== undefined && !canBeAppendOnly) return problem;
  if (problem !== undefined && !config.isAppendOnly(table))
    return `${problem} If it only gets inserts, you can add it to "append.only.tables" instead.`;
  if (publication?.puballtables === true)
    return `The publication ${name} sends the changes of ${quoted} as those of its partitioned table. Include that table.`;
  if (config.editsPublication && table.owned && publication?.owned !== false) return undefined;
  const quotedName = quoteIdentifier(name);
  const create =
    publication === undefined
      ? `CREATE PUBLICATION ${quotedName} WITH (publish_via_partition_root = ${viaRoot}); `
      : '';
  return `The table ${quoted} is not in the publication ${name}, and the source may not add it. As its owner, run: ${create}ALTER PUBLICATION ${quotedName} ADD TABLE ${quoted};`;
}

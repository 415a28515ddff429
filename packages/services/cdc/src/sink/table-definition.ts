// Reads a table's columns from PostgreSQL's catalog, with domains resolved to their base types. Also runs
// the statements that change the catalog.

import { ConnectorFailure, RecordError } from '@moldau/connect/toolkit';
import { sqlState } from '@moldau/postgres';
import { isClusterTableSql } from '../database/cluster-database.ts';
import { type Query, quoteIdentifier } from '../database/postgres-database.ts';

/** The type of a column, or of the elements of an array column. */
export interface ColumnType {
  /**
   * The `pg_type.typname` of a built-in type, such as `int8`. For any other type, the string `user-defined`.
   */
  readonly name: string;
  /** The type modifier: precision, scale or length in PostgreSQL's encoding. -1 if there is none. */
  readonly modifier: number;
  /** Whether the column is an array of this type. */
  readonly array: boolean;
  /** The `pg_type.typname` of any type, such as `hstore`. */
  readonly ownName?: string;
}

export interface Column extends ColumnType {
  /**
   * The SQL type name to use in a cast. It has no modifier, because a cast to `varchar(n)` truncates
   * silently.
   */
  readonly cast: string;
  /** The type in SQL, with its modifier. */
  readonly declared: string;
  /** How PostgreSQL computes the value of a GENERATED ALWAYS column. Null for any other column. */
  readonly generated: 'expression' | 'identity' | null;
  /** False if the column's collation can consider different strings equal. */
  readonly isDeterministic: boolean;
  readonly isNotNull: boolean;
  /** Whether PostgreSQL provides a value if an INSERT omits the column. */
  readonly hasDefault: boolean;
  /** Shows a change that was undone, such as a NOT NULL that has rejected a row in between. */
  readonly version?: string;
  /** Set for an enum, and for an array of one. */
  readonly enum?: EnumType | null;
  /** The SQL name of the collation, unless it is the database's. */
  readonly collation?: string | null;
}

export interface EnumType {
  /** The name in SQL. */
  readonly type: string;
  /** In their sort order. */
  readonly labels: readonly string[];
  /** Whether the user may add labels. */
  readonly isOwned: boolean;
  /** True if the sink has yet to create it. */
  readonly isMissing?: boolean;
}

export interface TableDefinition {
  readonly columns: ReadonlyMap<string, Column>;
  /**
   * The number of column slots in use. It includes dropped columns, which count towards PostgreSQL's column
   * limit.
   */
  readonly usedSlots: number;
  /** The columns of the primary key. Empty if there is none. */
  readonly primaryKey: readonly string[];
  /** Whether a write can affect other rows, through a foreign key, a trigger, a rule or a view. */
  readonly hasSideEffects: boolean;
}

/** PostgreSQL silently truncates longer identifiers (NAMEDATALEN - 1). */
const MAX_IDENTIFIER_BYTES = 63;

// The query for a table's columns. The recursion steps from a domain to its base type, and at most once from
// an array to its element type.
const COLUMNS_QUERY = `
with recursive resolved as (
  select attnum, atttypid as type, atttypmod as modifier, false as is_array, 0 as depth
  from pg_attribute where attrelid = to_regclass($1) and attnum > 0 and not attisdropped
  union all
  select r.attnum, case t.typtype when 'd' then t.typbasetype else t.typelem end,
    greatest(r.modifier, t.typtypmod), r.is_array or t.typtype <> 'd', r.depth + 1
  from resolved r join pg_type t on t.oid = r.type
  where t.typtype = 'd' or (t.typcategory = 'A' and not r.is_array)
), base as (select distinct on (attnum) * from resolved order by attnum, depth desc)
select c.relnatts as slots, a.attname as column, b.modifier, b.is_array as array,
  case when t.typnamespace = 'pg_catalog'::regnamespace then t.typname else 'user-defined' end as name,
  t.typname as "ownName", c.relnamespace = 'pg_catalog'::regnamespace as "isCatalog",
  case when b.is_array then format_type(a.atttypid, -1) else format_type(b.type, -1) end as cast,
  format_type(a.atttypid, a.atttypmod) as declared,
  case when a.attgenerated <> '' then 'expression' when a.attidentity = 'a' then 'identity' end as generated,
  not exists (select from pg_collation where oid = a.attcollation and not collisdeterministic) as "isDeterministic",
  case when t.typtype = 'e' then json_build_object('type', format_type(t.oid, -1), 'isOwned', pg_has_role(t.typowner, 'usage'),
    'labels', array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder)) end as enum,
  (select oid::regcollation::text from pg_collation where oid = a.attcollation and collprovider <> 'd') as collation,
  a.xmin::text as version, a.attnotnull as "isNotNull", a.atthasdef or a.attidentity <> '' as "hasDefault",
  exists (select from pg_index where indrelid = c.oid and indisprimary and a.attnum = any(indkey)) as "isKey",
  c.relhastriggers or c.relhasrules or (
    select coalesce(bool_or(p.relhastriggers), false) from pg_partition_tree(to_regclass($1)) join pg_class p on p.oid = relid
  ) as "hasSideEffects",
  (select ${isClusterTableSql('r.relnamespace', 'r.relowner')} from pg_class r where r.oid = to_regclass($1)) as "inCluster"
from pg_class c
  left join base b on true
  left join pg_attribute a on a.attrelid = c.oid and a.attnum = b.attnum
  left join pg_type t on t.oid = b.type
where c.oid = to_regclass($1) order by b.attnum`;

/** A missing table would be created in the schema $2, or else in the first one of the search path. */
const CLUSTER_QUERY = `
select from (select) one left join pg_class c on c.oid = to_regclass($1)
  left join pg_namespace n on n.nspname = coalesce($2, current_schema()) join pg_roles r on r.rolname = current_user
where ${isClusterTableSql('coalesce(c.relnamespace, n.oid)', 'coalesce(c.relowner, r.oid)')}`;

interface ColumnRow extends Column {
  readonly column: string | null;
  readonly isKey: boolean;
  readonly isCatalog: boolean;
  readonly inCluster: boolean;
  readonly slots: number;
  readonly hasSideEffects: boolean;
}

/** Reads a table's definition. Returns undefined if the table does not exist. */
export async function readTable(query: Query, table: string): Promise<TableDefinition | undefined> {
  const { rows } = await query<ColumnRow>(COLUMNS_QUERY, [quoteTable(table)]);
  if (rows[0]?.inCluster !== false) await rejectClusterSchema(query, table);
  if (rows.length === 0) return undefined;
  // A superuser's rows in a catalog can define roles and functions, which reach the server's other databases.
  if (rows[0]!.isCatalog)
    throw new ConnectorFailure(`The table ${table} is a system catalog. Check the table name format.`);
  const columns = new Map<string, Column>();
  const primaryKey: string[] = [];
  for (const {
    slots: _slots,
    hasSideEffects: _effects,
    isCatalog: _,
    inCluster: _cluster,
    isKey,
    column,
    ...definition
  } of rows) {
    if (column === null) continue;
    columns.set(column, definition);
    if (isKey) primaryKey.push(column);
  }
  return { columns, usedSlots: rows[0]!.slots, primaryKey, hasSideEffects: rows[0]!.hasSideEffects };
}

/** @throws ConnectorFailure if the table is in the schema of a Moldau cluster, or would be created there */
export async function rejectClusterSchema(query: Query, table: string): Promise<void> {
  const { rows } = await query(CLUSTER_QUERY, [quoteTable(table), table.split('.').at(-2) ?? null]);
  if (rows.length === 0) return;
  throw new ConnectorFailure(
    `The table ${table} is in the schema of a Moldau cluster, to which a sink never writes. Name another ` +
      'schema in the name of the table, or set "currentSchema" in "connection.url".',
  );
}

/** Returns the definition, which cannot change until the transaction ends. */
export async function lockTable(query: Query, table: string): Promise<TableDefinition> {
  await query(`lock table ${quoteTable(table)} in row exclusive mode`);
  return (await readTable(query, table))!;
}

/** Quotes a table name for SQL. Dots separate the database, schema and table, as in the JDBC sinks. */
export function quoteTable(table: string): string {
  return table.split('.').map(quoteIdentifier).join('.');
}

/** Throws a RecordError if PostgreSQL would reject or alter the identifier. */
export function checkIdentifier(kind: 'column' | 'table', name: string): void {
  let reason: string | undefined;
  if (name === '') reason = 'is empty';
  else if (name.includes('\0') || !name.isWellFormed()) reason = 'contains NUL or an unpaired surrogate';
  else if (name.length > MAX_IDENTIFIER_BYTES / 3 && Buffer.byteLength(name) > MAX_IDENTIFIER_BYTES)
    reason = `is longer than PostgreSQL's limit of ${MAX_IDENTIFIER_BYTES} bytes`;
  if (reason !== undefined)
    throw new RecordError(`The ${kind} name ${JSON.stringify(name.slice(0, 100))} ${reason}. Rename it.`);
}

export async function tableExists(query: Query, quotedTable: string): Promise<boolean> {
  const { rows } = await query<{ found: string | null }>('select to_regclass($1) as found', [quotedTable]);
  return rows[0]!.found !== null;
}

/** SQLSTATEs which mean that another session created the same object at the same time. */
const CREATED_CONCURRENTLY = new Set(['23505', '42P06', '42P07', '42701', '42710']);

/** Runs a statement that creates something, and succeeds if another session has just created it. */
export async function runDdl(query: Query, text: string): Promise<void> {
  await query(text).catch((error: unknown) => {
    if (!CREATED_CONCURRENTLY.has(sqlState((error as Error).cause) ?? '')) throw error;
  });
}

/**
 * Checks that the user has the privileges on a table, or may create the table if it is missing.
 *
 * @param creationHint the advice for a missing table, or undefined if the sink creates it
 */
export async function requirePrivileges(
  query: Query,
  table: string,
  privileges: readonly string[],
  creationHint: string | undefined,
): Promise<void> {
  await rejectClusterSchema(query, table);
  const quoted = quoteTable(table);
  if (await tableExists(query, quoted)) {
    const { rows } = await query<{ name: string }>(
      'select name from unnest($2::text[]) as name where not has_any_column_privilege($1::text, name)',
      [quoted, privileges],
    );
    if (rows.length === 0) return;
    const missing = rows.map(({ name }) => name.toUpperCase()).join(', ');
    throw new ConnectorFailure(`The user lacks ${missing} on the table ${table}. Grant the privilege.`);
  }
  if (creationHint !== undefined)
    throw new ConnectorFailure(`The table ${table} does not exist. ${creationHint}`);
  const { rows } = await query<{ allowed: boolean | null }>(
    "select has_schema_privilege(coalesce($1, current_schema()), 'create') as allowed",
    [table.split('.').at(-2) ?? null],
  );
  if (rows[0]!.allowed !== true)
    throw new ConnectorFailure(
      `The table ${table} does not exist, and the user may not create it. Grant CREATE on its schema.`,
    );
}

// Finds the columns of a replica that use an enum, and what their sources have declared. It only reads.

import type { Query } from '../../database/postgres-database.ts';
import type { ShapeColumn, SourceShape } from '../replica/source-shape.ts';
import { quoteTable } from '../table-definition.ts';

export interface FollowedTable {
  readonly name: string;
  /** The row in the table of the shapes. */
  readonly content: { readonly shape: SourceShape };
}

export interface EnumColumn {
  /** Quoted for SQL. */
  readonly table: string;
  readonly name: string;
  /** The column's `pg_class.relkind`. */
  readonly kind: string;
  readonly isKey: boolean;
  readonly followed: FollowedTable | undefined;
  readonly source: ShapeColumn | undefined;
}

/** The enum $1, and the domains and arrays over it. */
export const WITH_TYPES = `
with recursive types(id, depth) as (
  select $1::regtype::oid, 0
  union all select t.oid, depth + 1 from pg_type t join types on id in (typbasetype, typelem))`;

const COLUMNS_QUERY = `${WITH_TYPES}
select c.oid::regclass::text as table, attname as name, relkind as kind,
  exists (select from pg_index where indrelid = c.oid and indisprimary and attnum = any(indkey)) as "isKey"
from pg_attribute join pg_class c on c.oid = attrelid
where atttypid in (select id from types) and not attisdropped and relkind not in ('i', 'I') and not relispartition
union all select rngtypid::regtype::text, '', 'c', false from pg_range where rngsubtype in (select id from types)`;

/** A range counts as a composite type. */
export async function listEnumColumns(
  query: Query,
  type: string,
  tables: ReadonlyMap<string, FollowedTable>,
): Promise<EnumColumn[]> {
  const { rows } = await query<Omit<EnumColumn, 'followed' | 'source'>>(COLUMNS_QUERY, [type]);
  return rows.map((row) => {
    const followed = tables.get(row.table);
    const { columns = [], retired = [] } = followed?.content.shape ?? {};
    return { ...row, followed, source: [...columns, ...retired].find(({ name }) => name === row.name) };
  });
}

/** Returns them by `EnumColumn.table`. */
export async function readFollowedTables(
  query: Query,
  offsetsTable: string,
): Promise<Map<string, FollowedTable>> {
  const { rows } = await query<FollowedTable>(
    `select name, content from ${quoteTable(`${offsetsTable}_shapes`)} where content->>'state' = 'following'`,
  );
  const found = await query<{ table: string }>(
    `select case when schema is null or has_schema_privilege(to_regnamespace(quote_ident(schema)), 'usage')
       then to_regclass(name)::text end as table
     from unnest($1::text[], $2::text[]) with ordinality u(name, schema, place) order by place`,
    [rows.map(({ name }) => quoteTable(name)), rows.map(({ name }) => name.split('.').at(-2) ?? null)],
  );
  return new Map(rows.map((row, index) => [found.rows[index]!.table, row]));
}

export function isInTable({ kind }: EnumColumn): boolean {
  return kind === 'r' || kind === 'p';
}

/** Returns true also if the user cannot see all rows. */
export async function mayHaveRows(query: Query, { table }: EnumColumn): Promise<boolean> {
  const { rowCount } = await query(
    "select where has_table_privilege($1::text, 'select') and not row_security_active($1::text)",
    [table],
  );
  return rowCount === 0 || (await query(`select from ${table} limit 1`)).rowCount !== 0;
}

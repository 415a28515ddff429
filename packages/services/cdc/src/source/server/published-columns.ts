// Lists the columns that a source would publish, before it has a publication or a slot. It changes nothing.
//
// Invariant: the list has every column that reaches a key or a value. It can also have one that a transform
// removes, or that an exclusion still hides under its former name.

import { type CaptureConfig, qualify, type TableName } from '../capture-config.ts';
import type { ColumnFilter } from '../column-filter.ts';
import type { Attribute } from './attributes.ts';
import type { Connection } from './connection.ts';
import { KEY_INDEX, type PublicationState } from './publication.ts';

interface SelectedTable extends TableName {
  readonly oid: number;
  /** The columns that PostgreSQL sends. */
  readonly columns: readonly (Attribute & { readonly isKey: boolean })[];
}

/** One query for all tables, because a command waits for it at each start. */
const COLUMNS_QUERY = `
select c.oid, nspname as schema, relname as name,
  (select coalesce(json_agg(json_build_object('number', attnum, 'name', attname, 'isKey',
      exists (select from ${KEY_INDEX} and attnum = any(i.indkey[0:i.indnkeyatts - 1]))) order by attnum), '[]')
    from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped
      and coalesce(nullif(to_jsonb(r) -> 'prattrs', 'null') @> to_jsonb(attnum),
        attgenerated = '' or attgenerated = 's' and to_jsonb(p) ->> 'pubgencols' = 's')) as columns
from pg_class c join pg_namespace n on n.oid = c.relnamespace
  left join pg_publication p on pubname = $3
  left join pg_publication_rel r on r.prpubid = p.oid and r.prrelid = c.oid
where c.oid = any($1::oid[]) or format('%I.%I', nspname, relname) = any($2::text[]) order by 2, 3`;

/** Returns one line for each table, such as `public.users: id, email (masked)`. */
export async function publishedColumns(
  connection: Pick<Connection, 'query'>,
  config: CaptureConfig,
  filter: ColumnFilter,
  { captured, addable }: Pick<PublicationState, 'captured' | 'addable'>,
): Promise<string[]> {
  const tables = await connection.query<SelectedTable>(COLUMNS_QUERY, [
    captured.map(({ oid }) => oid),
    addable,
    config.publication,
  ]);
  return tables
    .filter((table) => config.roleOf(table) === 'data')
    .map((table) => `${qualify(table)}: ${describeColumns(table, config, filter).join(', ')}`);
}

function describeColumns(table: SelectedTable, config: CaptureConfig, filter: ColumnFilter): string[] {
  return table.columns.flatMap((column) => {
    const { name } = column;
    const rule = filter.findRule(table, column);
    const isIncluded = config.includesColumn(table, name);
    if (isIncluded && rule === undefined) return name;
    // No filter or mask applies to a key.
    if (config.overridesKey(table) ? config.namesKeyColumn(table, name) : column.isKey)
      return `${name} (in the key)`;
    return isIncluded && rule?.mask !== undefined ? `${name} (masked)` : [];
  });
}

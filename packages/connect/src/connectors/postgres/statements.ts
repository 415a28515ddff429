// Builds the SQL statements for a batch of rows. Each column is one parameter: an array of input texts.
//
//     insert into "t" ("id", "at") select c0::bigint, c1::date from unnest($1::text[], $2::text[]) as u(c0, c1)
//
// Invariants: changes of one row take effect in the order of their records. Record data reaches SQL only as a
// parameter or as a quoted identifier.

import type { Row, TablePlan } from './rows.ts';
import { quoteIdentifier, quoteTable, type TableDefinition } from './table-definition.ts';

export type InsertMode = 'insert' | 'upsert' | 'update';

export interface Statement {
  readonly text: string;
  readonly values: readonly unknown[];
}

/** Groups rows that one statement can write: same table, action and columns. Groups must run in order. */
export function groupRows(rows: readonly Row[]): readonly (readonly Row[])[] {
  const groups: Row[][] = [];
  /** The newest group of each shape. */
  const open = new Map<string, number>();
  /** The group with the newest change of each row. */
  const newest = new Map<string, number>();
  for (const row of rows) {
    if (row.action === 'truncate') open.clear();
    const shape = `${row.table}\0${row.action}\0${row.keyCount}\0${row.columns.join('\0')}`;
    let group = open.get(shape);
    const earlier = row.identity === undefined ? undefined : newest.get(row.identity);
    // Joining an older group would overtake the earlier change of this row.
    if (group === undefined || (earlier !== undefined && earlier > group)) {
      group = groups.push([]) - 1;
      open.set(shape, group);
    }
    groups[group]!.push(row);
    if (row.identity !== undefined) newest.set(row.identity, group);
  }
  return groups;
}

/** Returns undefined if there is nothing to write: an update without non-key columns. */
export function writeStatement(
  rows: readonly Row[],
  mode: InsertMode,
  definition: TableDefinition,
): Statement | undefined {
  const { action, columns, keyCount } = rows[0]!;
  const table = quoteTable(rows[0]!.table);
  // TRUNCATE needs an exclusive lock, and would deadlock with the transactions of other partitions.
  if (action === 'truncate') return { text: `delete from ${table}`, values: [] };
  if (columns.length === 0)
    return { text: `insert into ${table} select from generate_series(1, $1::int)`, values: [rows.length] };
  const values = columns.map((_, index) => rows.map((row) => row.values[index]));
  const names = columns.map(quoteIdentifier);
  const [keys, fields] = [names.slice(0, keyCount), names.slice(keyCount)];
  const casts = columns.map((name, index) => `u.c${index}::${definition.columns.get(name)!.cast}`);
  const keyCasts = casts.slice(0, keyCount).join(', ');
  const selected = casts.map((cast, index) => `${cast} as ${names[index]}`).join(', ');
  const from = `from unnest(${columns.map((_, index) => `$${index + 1}::text[]`).join(', ')}) with ordinality as u(${columns.map((_, index) => `c${index}`).join(', ')}, position)`;
  const all = `select ${selected} ${from}`;
  // The last row of each key wins. PostgreSQL compares the keys, with the equality of the column's type.
  const newest = `select distinct on (${keyCasts}) ${selected} ${from} order by ${keyCasts}, u.position desc`;
  const sameKey = keys.map((key) => `t.${key} = r.${key}`).join(' and ');
  const assign = (source: string): string =>
    fields.map((field) => `${field} = ${source}.${field}`).join(', ');
  const insert = `insert into ${table} (${names.join(', ')})`;
  if (action === 'delete')
    return { text: `delete from ${table} t using (${all}) r where ${sameKey}`, values };
  if (mode === 'insert') return { text: `${insert} ${all}`, values };
  if (mode === 'update')
    return fields.length === 0
      ? undefined
      : { text: `update ${table} t set ${assign('r')} from (${newest}) r where ${sameKey}`, values };
  const resolution = fields.length === 0 ? 'nothing' : `update set ${assign('excluded')}`;
  return { text: `${insert} ${newest} on conflict (${keys.join(', ')}) do ${resolution}`, values };
}

/** Returns the CREATE TABLE or ALTER TABLE statement of a plan, or undefined if the table is sufficient. */
export function ddlStatement(table: string, { added, primaryKey }: TablePlan): string | undefined {
  const columns = [...added].map(([name, { cast }]) => `${quoteIdentifier(name)} ${cast}`);
  if (primaryKey !== undefined) {
    const key =
      primaryKey.length === 0 ? [] : [`primary key (${primaryKey.map(quoteIdentifier).join(', ')})`];
    return `create table if not exists ${quoteTable(table)} (${[...columns, ...key].join(', ')})`;
  }
  if (columns.length === 0) return undefined;
  return `alter table ${quoteTable(table)} ${columns.map((column) => `add column if not exists ${column}`).join(', ')}`;
}

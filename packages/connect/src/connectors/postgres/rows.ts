// Encodes changes (a write, delete or truncate derived from a record) as rows of a table, plans the columns
// that the table lacks, and builds the SQL statements.
//
// In a statement, each column is one parameter: an array of values in text form.
//
//     insert into "t" ("id", "at") select c0::bigint, c1::date
//     from unnest($1::text[], $2::text[]) as u(c0, c1)
//
// Invariants:
// - New columns are planned only after all values of a change are encoded, so a record that is rejected here
//   does not alter the table.
// - A row has every field of its change. The exception is a null field that has neither a schema nor an
//   existing column.
// - Changes to the same row take effect in the order of their records.
// - Record data reaches SQL only as a parameter or as a quoted identifier.

import { DataError } from '@moldau/schemas/data/data-error';
import type { Data } from '@moldau/schemas/data/schema';
import { RecordError } from '../../connector.ts';
import type { Change } from './changes.ts';
import { comparableKey, encodeValue, type InstantType, newColumn, type TimeZone } from './column-values.ts';
import { type Column, quoteIdentifier, quoteTable, type TableDefinition } from './table-definition.ts';

export interface RowOptions {
  readonly zone: TimeZone;
  /** The PostgreSQL type of the columns that the sink creates for timestamps. */
  readonly instants: InstantType;
  /**
   * Advice that is appended to the error for a missing column. It explains how to let the sink add columns.
   * Undefined if adding columns is enabled.
   */
  readonly evolutionHint: string | undefined;
}

export interface Row {
  readonly table: string;
  readonly action: Change['action'];
  /**
   * The names of the key columns in sorted order, followed by the names of the other columns in sorted order.
   */
  readonly columns: readonly string[];
  readonly keyCount: number;
  /** The value of each column, in PostgreSQL's text input format. */
  readonly values: readonly (string | null)[];
  /**
   * Identifies the row by its table and primary key. Changes to the same row have the same string. Undefined
   * if the row has no key.
   */
  readonly identity: string | undefined;
}

/** PostgreSQL's column limit per table (https://www.postgresql.org/docs/current/limits.html). */
const MAX_COLUMNS = 1600;
const SYSTEM_COLUMNS = new Set(['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid']);

/** A table as it is in the database, plus the columns that must be added for the rows encoded so far. */
export class TablePlan {
  /**
   * The columns to add to the existing table. If the table does not exist, all columns of the table to
   * create.
   */
  readonly added = new Map<string, Column>();
  /**
   * The primary key of the table to create. Undefined if the table exists, or if no row has been encoded for
   * it yet.
   */
  primaryKey: readonly string[] | undefined;
  /** The table's definition in the catalog. Undefined if the table does not exist. */
  readonly existing: TableDefinition | undefined;
  readonly #options: RowOptions;

  constructor(existing: TableDefinition | undefined, options: RowOptions) {
    this.existing = existing;
    this.#options = options;
  }

  /**
   * Encodes a change as a row, and plans the columns that it needs.
   *
   * @throws RecordError if the table cannot store the change exactly
   */
  encode({ table, action, key, fields }: Change): Row {
    const added = new Map<string, Column>();
    // A new table gets the columns of the whole batch, even if adding columns to existing tables is disabled.
    const mayAdd = this.#options.evolutionHint === undefined || this.existing === undefined;
    // New columns keep the order of the record's fields.
    for (const part of [key, fields])
      for (const [name, data] of part) {
        if (this.#column(name) !== undefined) continue;
        const column = newColumn(data, part === key, this.#options.instants);
        if (column === undefined) continue;
        this.#checkNewColumn(table, name, added.size, part === key, mayAdd);
        added.set(name, column);
      }
    const findColumn = (name: string): Column | undefined => this.#column(name) ?? added.get(name);
    const keys = [...key.keys()].sort();
    const columns = [...keys, ...[...fields.keys()].filter((name) => findColumn(name) !== undefined).sort()];
    const values = columns.map((name) =>
      this.#encode(table, name, key.get(name) ?? fields.get(name)!, findColumn(name)!, key.has(name)),
    );
    const identity =
      keys.length === 0
        ? undefined
        : JSON.stringify([
            table,
            ...keys.map((name, index) => comparableKey(values[index]!, findColumn(name)!)),
          ]);
    for (const [name, column] of added) this.added.set(name, column);
    if (this.existing === undefined) this.primaryKey ??= [...key.keys()];
    return { table, action, columns, keyCount: keys.length, values, identity };
  }

  #column(name: string): Column | undefined {
    return this.existing?.columns.get(name) ?? this.added.get(name);
  }

  #checkNewColumn(
    table: string,
    name: string,
    pendingColumnCount: number,
    isKey: boolean,
    mayAdd: boolean,
  ): void {
    const missingColumnMessage = `The table ${table} has no column ${JSON.stringify(name)}`;
    if (isKey && (this.existing !== undefined || this.primaryKey !== undefined))
      throw new RecordError(`${missingColumnMessage}, and a primary key column cannot be added.`);
    if (!mayAdd) throw new RecordError(`${missingColumnMessage}. ${this.#options.evolutionHint}`);
    if (SYSTEM_COLUMNS.has(name))
      throw new RecordError(`${missingColumnMessage}, and PostgreSQL reserves that name. Rename the field.`);
    if ((this.existing?.usedSlots ?? 0) + this.added.size + pendingColumnCount >= MAX_COLUMNS)
      throw new RecordError(`${missingColumnMessage}, and PostgreSQL allows at most ${MAX_COLUMNS} columns.`);
  }

  #encode(table: string, name: string, data: Data, column: Column, isKey: boolean): string | null {
    try {
      // A generated key column is allowed, because UPDATE and DELETE only compare it. PostgreSQL itself
      // rejects an INSERT into that column.
      if (column.generated && !isKey) throw new DataError('The column is generated. Exclude the field.');
      return encodeValue(data, column, this.#options.zone);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      throw new RecordError(
        `Cannot store field ${JSON.stringify(name)} in the ${column.declared} column of ${table}. ${error.message}`,
        { cause: error },
      );
    }
  }
}

export type InsertMode = 'insert' | 'upsert' | 'update';

export interface Statement {
  readonly text: string;
  readonly values: readonly unknown[];
}

/**
 * Splits rows into groups that a single statement can write. The rows of a group have the same shape (table,
 * action and columns). The groups must be written in order.
 */
export function groupRows(rows: readonly Row[]): readonly (readonly Row[])[] {
  const groups: Row[][] = [];
  /** The index of the latest group for each shape. */
  const groupByShape = new Map<string, number>();
  /** For each primary key, the index of the group with its latest change. */
  const groupByKey = new Map<string, number>();
  for (const row of rows) {
    if (row.action === 'truncate') groupByShape.clear();
    const shape = `${row.table}\0${row.action}\0${row.keyCount}\0${row.columns.join('\0')}`;
    let group = groupByShape.get(shape);
    const earlier = row.identity === undefined ? undefined : groupByKey.get(row.identity);
    // Start a new group if joining the existing one would put this change before an earlier change of the
    // same row.
    if (group === undefined || (earlier !== undefined && earlier > group)) {
      group = groups.push([]) - 1;
      groupByShape.set(shape, group);
    }
    groups[group]!.push(row);
    if (row.identity !== undefined) groupByKey.set(row.identity, group);
  }
  return groups;
}

/**
 * Builds the statement that writes one group of rows. Returns undefined for an update without non-key
 * columns, which has nothing to write.
 */
export function writeStatement(
  rows: readonly Row[],
  mode: InsertMode,
  definition: TableDefinition,
): Statement | undefined {
  const { action, columns, keyCount } = rows[0]!;
  const table = quoteTable(rows[0]!.table);
  // Use DELETE, because TRUNCATE needs an exclusive lock and would deadlock with the transactions of other
  // partitions.
  if (action === 'truncate') return { text: `delete from ${table}`, values: [] };
  if (columns.length === 0)
    return { text: `insert into ${table} select from generate_series(1, $1::int)`, values: [rows.length] };
  const values = columns.map((_, index) => rows.map((row) => row.values[index]));
  const names = columns.map(quoteIdentifier);
  const [keys, fields] = [names.slice(0, keyCount), names.slice(keyCount)];
  const casts = columns.map((name, index) => `u.c${index}::${definition.columns.get(name)!.cast}`);
  const keyCasts = casts.slice(0, keyCount).join(', ');
  const selected = casts.map((cast, index) => `${cast} as ${names[index]}`).join(', ');
  const from = fromArrays(columns);
  const selectAll = `select ${selected} ${from}`;
  // If several rows have the same key, select only the last one. PostgreSQL compares the keys, so the
  // equality rules of the column's type apply.
  const selectLatest = `select distinct on (${keyCasts}) ${selected} ${from} order by ${keyCasts}, u.position desc`;
  const sameKey = keys.map((key) => `t.${key} = r.${key}`).join(' and ');
  const assign = (source: string): string =>
    fields.map((field) => `${field} = ${source}.${field}`).join(', ');
  const insert = `insert into ${table} (${names.join(', ')})`;
  if (action === 'delete')
    return { text: `delete from ${table} t using (${selectAll}) r where ${sameKey}`, values };
  if (mode === 'insert') return { text: `${insert} ${selectAll}`, values };
  if (mode === 'update' || action === 'update')
    return fields.length === 0
      ? undefined
      : { text: `update ${table} t set ${assign('r')} from (${selectLatest}) r where ${sameKey}`, values };
  const resolution = fields.length === 0 ? 'nothing' : `update set ${assign('excluded')}`;
  return { text: `${insert} ${selectLatest} on conflict (${keys.join(', ')}) do ${resolution}`, values };
}

/**
 * Builds a query for the rows whose keys the table lacks. It returns their indexes in the column `index`. The
 * rows must have the same table and key columns.
 */
export function missingKeysStatement(rows: readonly Row[], definition: TableDefinition): Statement {
  const { table, columns, keyCount } = rows[0]!;
  const keys = columns.slice(0, keyCount);
  const sameKey = keys
    .map((name, index) => `t.${quoteIdentifier(name)} = u.c${index}::${definition.columns.get(name)!.cast}`)
    .join(' and ');
  return {
    text: `select u.position::int - 1 as index ${fromArrays(keys)} where not exists (select from ${quoteTable(table)} t where ${sameKey})`,
    values: keys.map((_, index) => rows.map((row) => row.values[index])),
  };
}

function fromArrays(columns: readonly string[]): string {
  return `from unnest(${columns.map((_, index) => `$${index + 1}::text[]`).join(', ')}) with ordinality as u(${columns.map((_, index) => `c${index}`).join(', ')}, position)`;
}

/** Returns the CREATE TABLE or ALTER TABLE statement of a plan, or undefined if the table needs no change. */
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

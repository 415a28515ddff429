// The changes that a replica cannot apply before another row has changed, because of a unique value or a
// foreign key. That other change can be later in the same partition, or in one that waits for this one. So
// the change moves to a table beside the offsets, and its partition continues. See waiting-row-writer.ts.
//
// Invariants:
// - A change is stored in the transaction that advances its offset.
// - A key has at most one waiting change, which is its latest. A writer takes it before it writes that key.

import { BlockedError, errorMessage } from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import type { Query } from '../../database/postgres-database.ts';
import type { Row } from '../rows.ts';
import { ownTableExists } from '../../database/trusted-owners.ts';
import { quoteTable } from '../table-definition.ts';
import type { Migration } from './source-shape.ts';

/** In PostgreSQL's text format, by column. */
type Values = Readonly<Record<string, string | null>>;

export interface WaitingRow {
  /** The name of the table. */
  readonly name: string;
  readonly identity: string;
  readonly action: Row['action'];
  readonly key: Values;
  readonly fields: Values;
  /** When the key began to wait, in ms since the Unix epoch. */
  readonly since: number;
}

export class WaitingRows {
  /** Quoted for SQL. */
  readonly table: string;
  /** Two connectors can use one name for tables in different schemas. */
  readonly connector: string;

  constructor({ offsetsTable, connector }: { readonly offsetsTable: string; readonly connector: string }) {
    this.table = quoteTable(`${offsetsTable}_waiting`);
    this.connector = connector;
  }

  async listTables(query: Query): Promise<string[]> {
    if (!(await ownTableExists(query, this.table))) return [];
    const text = `select distinct name from ${this.table} where connector = $1`;
    return (await query<WaitingRow>(text, [this.connector])).rows.map(({ name }) => name);
  }

  async count(query: Query): Promise<number> {
    const text = `select count(*)::int from ${this.table} where connector = $1`;
    return (await query<{ count: number }>(text, [this.connector])).rows[0]!.count;
  }

  /** Removes and returns the waiting changes of the rows' keys. */
  async take(query: Query, rows: readonly Row[]): Promise<WaitingRow[]> {
    const taken: WaitingRow[] = [];
    if (!(await ownTableExists(query, this.table))) return taken;
    for (const [name, own] of Map.groupBy(rows, ({ table }) => table)) {
      const remove = `delete from ${this.table} where connector = $1 and name = $2`;
      const result = await (own.some(({ action }) => action === 'truncate')
        ? query<WaitingRow>(remove, [this.connector, name])
        : query<WaitingRow>(`${remove} and identity = any($3) returning *`, [
            this.connector,
            name,
            own.map(({ identity }) => identity),
          ]));
      for (const row of result.rows) taken.push(row);
    }
    return taken;
  }

  /** Removes the waiting changes of rows that have no `identity`. */
  async takeByKey(query: Query, deletes: readonly Row[]): Promise<void> {
    if (!(await ownTableExists(query, this.table))) return;
    const keys = deletes.map(({ table, columns, values }) => ({
      name: table,
      key: Object.fromEntries(columns.map((name, index) => [name, values[index]])),
    }));
    await query(
      `delete from ${this.table} where connector = $2 and (name, key) in (select name, key from json_populate_recordset(null::${this.table}, $1))`,
      [JSON.stringify(keys), this.connector],
    );
  }

  async add(query: Query, rows: readonly WaitingRow[]): Promise<void> {
    if (rows.length === 0) return;
    if (!(await ownTableExists(query, this.table))) await this.#create(query);
    await query(`insert into ${this.table} select * from json_populate_recordset(null::${this.table}, $1)`, [
      JSON.stringify(rows.map((row) => ({ ...row, connector: this.connector }))),
    ]);
  }

  /** Fits the waiting changes to a migration, as `fitToShape` does. Call it before the table is locked. */
  async migrate(
    query: Query,
    name: string,
    { formerKey, renamed, retyped, dropped }: Migration,
  ): Promise<void> {
    if (!(await ownTableExists(query, this.table))) return;
    if (formerKey !== undefined) await query(`delete from ${this.table} where name = $1`, [name]);
    const update = `update ${this.table} set fields =`;
    for (const [from, to] of renamed)
      await query(
        `${update} fields - $2::text || jsonb_build_object($3::text, fields -> $2) where name = $1 and fields ? $2`,
        [name, from, to],
      );
    await query(`${update} fields - $2::text[] where name = $1`, [
      name,
      [...dropped, ...retyped.filter((each) => each.keepsValues !== true).map((each) => each.name)],
    ]);
  }

  async #create(query: Query): Promise<void> {
    const ddl = `create table if not exists ${this.table} (name text, identity text, connector text, action text, key jsonb, fields jsonb, since float8, primary key (connector, name, identity))`;
    // A concurrent creation would end the transaction.
    await query(`select pg_advisory_xact_lock(hashtext('moldau waiting rows')); ${ddl}`).catch(
      (cause: unknown) => {
        throw new BlockedError(
          `A row must wait for another, but the sink cannot create ${this.table}. ${errorMessage(cause)} Or run this, and grant ALL on it: ${ddl}`,
          { cause },
        );
      },
    );
    await ownTableExists(query, this.table);
  }
}

/**
 * Returns the changes that wait after a batch.
 *
 * @param taken the changes of the batch's keys that have waited before
 * @param rows the batch in its order, without the rejected rows
 */
export function mergeWaitingRows(
  taken: readonly WaitingRow[],
  rows: readonly Row[],
  blocked: ReadonlySet<Row>,
  nowMs: number,
): WaitingRow[] {
  if (taken.length + blocked.size === 0) return [];
  const waiting = new Map(taken.map((row) => [row.identity, row]));
  for (const row of rows) {
    const { table, identity, action, columns, keyCount, values } = row;
    if (action === 'truncate') for (const [id, { name }] of waiting) if (name === table) waiting.delete(id);
    if (identity === undefined) {
      invariant(!blocked.has(row), 'a change without a key would be neither written nor stored');
      continue;
    }
    const earlier = waiting.get(identity);
    // An update lacks some values, which only the waiting change has.
    const base = action === 'update' ? earlier : undefined;
    if (base === undefined && !blocked.has(row)) {
      waiting.delete(identity);
      continue;
    }
    const entries = columns.map((name, index) => [name, values[index]!] as const);
    waiting.set(identity, {
      name: table,
      identity,
      action: base?.action ?? action,
      key: Object.fromEntries(entries.slice(0, keyCount)),
      fields: { ...base?.fields, ...Object.fromEntries(entries.slice(keyCount)) },
      since: earlier?.since ?? nowMs,
    });
  }
  return [...waiting.values()];
}

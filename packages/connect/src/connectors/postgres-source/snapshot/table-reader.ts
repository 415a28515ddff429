// Reads the rows of a table in chunks, within the connection's open transaction. A table with a key is read
// in the order of that key, so a later transaction can continue. Any other table is read with a cursor.
//
// Invariants:
// - A chunk of a table with a key takes at most MAX_CHUNK_BYTES, plus one row.
// - Only the lock of a SELECT is taken. For a table with a key, it is released after each chunk.
// - A table that was truncated or rewritten after the transaction's snapshot is never read. It would appear
//   empty (https://www.postgresql.org/docs/current/mvcc-caveats.html).

import { ResponseTooLargeError } from '../../postgres/bounded-client.ts';
import { quoteIdentifier } from '../../postgres/table-definition.ts';
import { type CurrentTable, describeCurrentTable } from '../server/catalog.ts';
import { type Connection, stateOf, type TextRow } from '../server/connection.ts';
import { TableFailure } from '../table-failure.ts';
import type { PendingTable } from './snapshot-plan.ts';

const MAX_CHUNK_BYTES = 2 * 1024 * 1024;
const MAX_CHUNK_ROWS = 10_000;
/**
 * A cursor cannot omit rows. If they suddenly grow to 1 MB, this many still fit into the limit of a result.
 */
const MAX_FETCH_ROWS = 250;
const FIRST_CHUNK_ROWS = 16;
/** The SQLSTATEs of a missing table, column or schema, and of an operator that no longer fits. */
export const ALTERED_STATES = ['42P01', '42703', '3F000', '42883'];
const LOCK_NOT_AVAILABLE = '55P03';
const CHANGED_STATES = [...ALTERED_STATES, LOCK_NOT_AVAILABLE];

/** The catalog is read as of the snapshot, but the functions see its current state. */
const UNCHANGED_QUERY = `
select to_regclass($2)::oid = $1 and not exists (
  select from (select $1::oid union select relid from pg_partition_tree($1::oid)) t(oid) left join pg_class c using (oid)
  where nullif(c.relfilenode, 0) is distinct from pg_relation_filenode(t.oid)) as unchanged`;

export interface Chunk {
  readonly rows: readonly TextRow[];
  readonly isLast: boolean;
  /** Where the next chunk starts. Undefined after the last chunk, and for a table without a key. */
  readonly cursor: PendingTable['cursor'];
}

export class TableReader {
  readonly #connection: Connection;
  #limit = FIRST_CHUNK_ROWS;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * Reads the rows of a table with a key that follow `after`.
   *
   * @throws TableChangedError
   */
  async readChunk(table: CurrentTable, after: PendingTable['cursor']): Promise<Chunk> {
    const signature = table.key
      .map((index) => `${table.columns[index]!.name} ${table.columns[index]!.typeOid}`)
      .join();
    const values = after?.signature === signature ? after.values : [];
    const order = table.key.map((index) => quoteIdentifier(table.columns[index]!.name)).join(', ');
    const limit = this.#limit;
    const select = toSelect(table, values.length === 0 ? undefined : toCondition(table));
    const { rows, bytes, isCut } = await this.#lock(table, () =>
      this.#readRows(table, `${select} order by ${order} limit ${limit}`, values, MAX_CHUNK_BYTES),
    );
    await this.#unlock();
    if (rows.length < limit && !isCut) return { rows, isLast: true, cursor: undefined };
    this.#limit = nextLimit(rows.length, bytes, MAX_CHUNK_ROWS);
    return {
      rows,
      isLast: false,
      cursor: { signature, values: table.key.map((index) => rows.at(-1)![index]!) },
    };
  }

  /**
   * Reads a whole table. The last chunk can be empty.
   *
   * @throws TableChangedError
   */
  async *readAll(table: CurrentTable): AsyncGenerator<Chunk> {
    if (table.key.length > 0)
      for (let chunk: Chunk | undefined; chunk?.isLast !== true;)
        yield (chunk = await this.readChunk(table, chunk?.cursor));
    else {
      await this.#lock(table, () =>
        this.#connection.query(`declare rows no scroll cursor for ${toSelect(table)}`),
      );
      for (let limit = FIRST_CHUNK_ROWS, isLast = false; !isLast;) {
        const { rows, bytes } = await this.#readRows(table, `fetch ${limit} from rows`, []);
        isLast = rows.length < limit;
        limit = nextLimit(rows.length, bytes, MAX_FETCH_ROWS);
        yield { rows, isLast, cursor: undefined };
      }
      await this.#unlock();
    }
  }

  async #readRows(
    table: CurrentTable,
    ...query: Parameters<Connection['readRows']>
  ): ReturnType<Connection['readRows']> {
    try {
      return await this.#connection.readRows(...query);
    } catch (cause) {
      if (!(cause instanceof Error && cause.cause instanceof ResponseTooLargeError)) throw cause;
      throw new TableFailure(table, cause.message, { cause });
    }
  }

  async #lock<T>(table: CurrentTable, read: () => Promise<T>): Promise<T> {
    const name = quoteName(table);
    try {
      await this.#connection.query(
        `savepoint chunk; lock table ${table.isPartitioned ? '' : 'only'} ${name} in access share mode`,
      );
      const [row] = await this.#connection.query<{ unchanged: boolean }>(UNCHANGED_QUERY, [table.oid, name]);
      if (row!.unchanged) return await read();
    } catch (error) {
      if (!CHANGED_STATES.includes(stateOf(error) ?? '')) throw error;
    }
    throw new TableChangedError(`The table ${name} is locked, or has changed.`);
  }

  /** A waiting ALTER TABLE would otherwise block the table's writers until the transaction ends. */
  async #unlock(): Promise<void> {
    await this.#connection.query('rollback to chunk; release chunk');
  }
}

/** The table has changed since the snapshot, or is locked. The transaction cannot read it. */
export class TableChangedError extends Error {}

/**
 * Describes a table within a snapshot's transaction. Returns undefined if it has been dropped.
 *
 * @throws TableChangedError
 */
export function describeForReading(
  ...args: Parameters<typeof describeCurrentTable>
): Promise<CurrentTable | undefined> {
  return describeCurrentTable(...args).catch((error: unknown) => {
    throw CHANGED_STATES.includes(stateOf(error) ?? '')
      ? new TableChangedError('A table is locked, or has changed.')
      : error;
  });
}

/** Returns a condition that compares the key with the parameters, by the operators of the key's index. */
export function toCondition(table: CurrentTable, comparison: '>' | '=' = '>'): string {
  const terms = table.key.map((index, position) => {
    const { name, type } = table.columns[index]!;
    // The cast resolves a domain, and does not keep PostgreSQL from using the index.
    return [`${quoteIdentifier(name)}::${type.cast}`, `$${position + 1}::${type.cast}`] as const;
  });
  const compare = (position: number, operator: string): string =>
    terms[position]!.join(` operator(${table.operatorSchemas[position]}.${operator}) `);
  if (comparison === '=') return terms.map((_, position) => compare(position, '=')).join(' and ');
  if (new Set(table.operatorSchemas).size === 1) {
    const columns = terms.map(([column]) => column).join(', ');
    const values = terms.map(([, value]) => value).join(', ');
    return `(${columns}) operator(${table.operatorSchemas[0]}.>) (${values})`;
  }
  const after = (position: number): string =>
    position === terms.length - 1
      ? compare(position, '>')
      : `${compare(position, '>=')} and (${compare(position, '>')} or ${after(position + 1)})`;
  return after(0);
}

/** @param columns the expressions to select. Default: the table's columns. */
export function toSelect(table: CurrentTable, condition?: string, columns?: readonly string[]): string {
  const list = columns ?? table.columns.map(({ name }) => quoteIdentifier(name));
  const where = [condition, table.rowFilter].filter((each) => typeof each === 'string').join(') and (');
  return `select ${list.join(', ')} from ${table.isPartitioned ? '' : 'only '}${quoteName(table)}${where && ` where (${where})`}`;
}

function quoteName({ schema, name }: CurrentTable): string {
  return `${quoteIdentifier(schema)}.${quoteIdentifier(name)}`;
}

function nextLimit(rows: number, bytes: number, max: number): number {
  return Math.max(
    1,
    Math.min(max, 8 * rows, Math.floor((0.9 * rows * MAX_CHUNK_BYTES) / Math.max(1, bytes))),
  );
}

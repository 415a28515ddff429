// Encodes changes as rows of a table, and plans the columns that the table lacks.
//
// Invariants: a column is planned only for a change whose values all fit, so a record that is rejected here
// does not alter the table. A row has every field of its change, except schemaless nulls without a column.

import { RecordError } from '../../connector.ts';
import { DataError } from '../../data/data-error.ts';
import type { Data } from '../../data/schema.ts';
import type { Change } from './changes.ts';
import type { TimeZone } from './column-times.ts';
import { comparableKey, encodeValue, type InstantType, newColumn } from './column-values.ts';
import type { Column, TableDefinition } from './table-definition.ts';

export interface RowOptions {
  readonly zone: TimeZone;
  readonly instants: InstantType;
  /** The error hint that explains how to enable adding columns. Undefined if it is enabled. */
  readonly evolutionHint: string | undefined;
}

export interface Row {
  readonly table: string;
  readonly action: Change['action'];
  /** The key columns, then the other columns. Each part is sorted. */
  readonly columns: readonly string[];
  readonly keyCount: number;
  /** The input text for each column. */
  readonly values: readonly (string | null)[];
  /** Equal for rows with the same primary key. Undefined without a key. */
  readonly identity: string | undefined;
}

/** https://www.postgresql.org/docs/current/limits.html */
const MAX_COLUMNS = 1600;
const SYSTEM_COLUMNS = new Set(['tableoid', 'xmin', 'cmin', 'xmax', 'cmax', 'ctid']);

/** A table as it is in the database, plus the columns that must be added for the rows encoded so far. */
export class TablePlan {
  /** The columns to add, or to create the table with. */
  readonly added = new Map<string, Column>();
  /** The primary key of a table that must be created. Undefined until a row needs the table. */
  primaryKey: readonly string[] | undefined;
  /** Undefined if the table does not exist. */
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
    // A new table gets the columns of the whole batch, even if columns may not be added later.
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
        : JSON.stringify([table, ...keys.map((name, index) => comparableKey(values[index]!, findColumn(name)!))]);
    for (const [name, column] of added) this.added.set(name, column);
    if (this.existing === undefined) this.primaryKey ??= [...key.keys()];
    return { table, action, columns, keyCount: keys.length, values, identity };
  }

  #column(name: string): Column | undefined {
    return this.existing?.columns.get(name) ?? this.added.get(name);
  }

  #checkNewColumn(table: string, name: string, pending: number, isKey: boolean, mayAdd: boolean): void {
    const missing = `The table ${table} has no column ${JSON.stringify(name)}`;
    if (isKey && (this.existing !== undefined || this.primaryKey !== undefined))
      throw new RecordError(`${missing}, and a primary key column cannot be added.`);
    if (!mayAdd) throw new RecordError(`${missing}. ${this.#options.evolutionHint}`);
    if (SYSTEM_COLUMNS.has(name))
      throw new RecordError(`${missing}, and PostgreSQL reserves that name. Rename the field.`);
    if ((this.existing?.usedSlots ?? 0) + this.added.size + pending >= MAX_COLUMNS)
      throw new RecordError(`${missing}, and PostgreSQL allows at most ${MAX_COLUMNS} columns.`);
  }

  #encode(table: string, name: string, data: Data, column: Column, isKey: boolean): string | null {
    try {
      // UPDATE and DELETE only compare a key. PostgreSQL itself rejects an INSERT into it.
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

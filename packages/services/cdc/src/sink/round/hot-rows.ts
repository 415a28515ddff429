// Keeps the rows that a long round writes again and again in memory, and writes only their latest values.
// PostgreSQL reads every version that the open transaction has given a row, which would take quadratic time.
//
// Invariants:
// - A row is held only after the round has written its key, and only if its write affects no other row.
// - A held row is written before any other kind of change of its key, and before the round's final steps.
// - A held row is written only to the table definition that it was encoded for.

import { RecordError } from '@moldau/connect/toolkit';
import { isDeepStrictEqual } from 'node:util';
import type { Query } from '../../database/postgres-database.ts';
import { groupRows, type Row, type TablePlan } from '../rows.ts';
import { readTable } from '../table-definition.ts';
import { writeGroups } from '../write-groups.ts';

type Plans = ReadonlyMap<string, Pick<TablePlan, 'existing'>>;

export interface HotRowLimits {
  /** A round holds nothing until it has written this many rows. */
  readonly startRows: number;
  /** The number of keys that it remembers. */
  readonly maxKeys: number;
  /** All held rows are written once they have this size. */
  readonly maxChars: number;
}

/** The rows of a batch that need no write now. Call `keep` once the others are written for good. */
export interface HeldRows {
  readonly rows: ReadonlySet<Row>;
  readonly keep: () => void;
}

/** An ordinary round has fewer rows than `startRows`. */
const LIMITS: HotRowLimits = { startRows: 50_000, maxKeys: 100_000, maxChars: 16 * 1024 * 1024 };
const ROW_CHARS = 200;
const WRITTEN_AT_ONCE = 5000;

/** Belongs to one attempt of a round. */
export class HotRows {
  readonly #limits: HotRowLimits;
  readonly #restart: (reason: string) => never;
  /** Both by `identity`. */
  readonly #written = new Set<string>();
  readonly #held = new Map<string, Row>();
  readonly #plans = new Map<string, Pick<TablePlan, 'existing'>>();
  /** Those of each table's last write. */
  #columns = new Map<string, Row['columns']>();
  #rowCount = 0;
  #chars = 0;

  /** @param restart fails the round. Its next attempt holds no rows, and so handles each one as usual. */
  constructor(restart: (reason: string) => never, limits = LIMITS) {
    this.#restart = restart;
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** Call it in the transaction of each batch of upserts. It writes the held rows that must precede it. */
  async hold(
    query: Query,
    rows: readonly Row[],
    plans: Plans,
    orderedTables: ReadonlySet<string>,
  ): Promise<HeldRows> {
    const { startRows, maxKeys, maxChars } = this.#limits;
    if (this.#rowCount < startRows) return { rows: new Set(), keep: () => (this.#rowCount += rows.length) };
    const tables = new Set(orderedTables);
    const keys = new Set<string>();
    const lastColumns = new Map(this.#columns);
    for (const { table, action, columns, identity, isOrdered } of rows)
      if (identity === undefined || isOrdered) tables.add(table);
      else if (action !== 'write') keys.add(identity);
      else {
        // A write replaces an earlier one only if it has the same columns.
        if (!isDeepStrictEqual(lastColumns.get(table) ?? columns, columns)) tables.add(table);
        lastColumns.set(table, columns);
      }
    for (const [table, { existing }] of plans)
      if (!isDeepStrictEqual(this.#plans.get(table)?.existing ?? existing, existing)) tables.add(table);
    const isFull = this.#chars >= maxChars;
    const released =
      isFull || tables.size > 0
        ? [...this.#held.values()].filter((row) => isFull || tables.has(row.table) || keys.has(row.identity!))
        : [...keys].flatMap((key) => this.#held.get(key) ?? []);
    await this.#write(query, released);
    const isHot = ({ table, identity = '' }: Row): boolean =>
      !tables.has(table) && !keys.has(identity) && (this.#held.has(identity) || this.#written.has(identity));
    const held = new Set(rows.filter(isHot));
    const keep = (): void => {
      for (const { identity } of released) this.#remove(identity!);
      this.#columns = lastColumns;
      if (this.#written.size >= maxKeys) this.#written.clear();
      for (const row of rows) {
        const { identity } = row;
        if (identity === undefined) continue;
        this.#written.add(identity);
        if (!held.has(row)) continue;
        this.#remove(identity);
        this.#held.set(identity, row);
        this.#chars += measure(row);
      }
      for (const [table, { existing }] of plans) this.#plans.set(table, { existing });
    };
    return { rows: held, keep };
  }

  /** Call it in the first of the final steps. */
  async writeAll(query: Query): Promise<void> {
    await query('begin');
    await this.#write(query, [...this.#held.values()]);
    await query('commit');
  }

  #remove(identity: string): void {
    const row = this.#held.get(identity);
    if (row !== undefined) this.#chars -= measure(row);
    this.#held.delete(identity);
  }

  async #write(query: Query, rows: readonly Row[]): Promise<void> {
    for (const table of new Set(rows.map((row) => row.table)))
      if (!isDeepStrictEqual(await readTable(query, table), this.#plans.get(table)!.existing))
        this.#restart(`The table ${table} was altered after a change that the round has delayed.`);
    try {
      for (let start = 0; start < rows.length; start += WRITTEN_AT_ONCE) {
        const groups = groupRows(rows.slice(start, start + WRITTEN_AT_ONCE), new Set());
        await writeGroups(query, groups, this.#plans, 'upsert');
      }
    } catch (error) {
      if (!(error instanceof RecordError)) throw error;
      this.#restart(`A change that the round has delayed does not fit. ${error.message}`);
    }
  }
}

function measure({ values }: Row): number {
  return values.reduce((sum, value) => sum + (value?.length ?? 0), ROW_CHARS);
}

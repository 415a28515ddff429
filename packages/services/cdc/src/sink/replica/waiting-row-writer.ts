// Applies the changes of waiting-rows.ts at the end of a round, or else in the background. It reports those
// that keep waiting.
//
//     write each change ─> write the remaining ones at once ─> report them
//
// Several workers can run it at once, because it locks each change. postgres-sink.ts stops other clusters.
//
// Invariant: a unique constraint is dropped only after the source has dropped it, and a row violates it at
// a boundary or for OVERDUE_MS. Time alone proves nothing, because the other row's partition or copy can lag.

import type { Logger } from '@moldau/client';
import {
  asSentence,
  bisectBatch,
  describeSince,
  errorMessage,
  RetriableError,
  RewindError,
  type SetAsideTable,
} from '@moldau/connect/toolkit';
import { sqlState } from '@moldau/postgres';
import type { Clock, Timer } from '@moldau/runtime';
import type { PostgresDatabase, Query } from '../../database/postgres-database.ts';
import { describeGrant, enterReplicaMode } from '../replica-mode.ts';
import { groupRows, type InsertMode, type Row } from '../rows.ts';
import { lockTable, quoteTable, readTable, type TableDefinition, tableExists } from '../table-definition.ts';
import { writeGroups } from '../write-groups.ts';
import { exchangeRows } from './exchange-rows.ts';
import { readShape } from './followed-tables.ts';
import type { RequiredColumns } from './required-columns.ts';
import { hasSeenUnique, lacksUnique } from './source-shape.ts';
import { dropViolatedConstraint, findViolatedConstraint } from './violated-constraint.ts';
import { type WaitingRow, WaitingRows } from './waiting-rows.ts';

export interface WaitingRowWriterOptions {
  readonly connector: string;
  readonly database: Pick<PostgresDatabase, 'use'>;
  readonly offsetsTable: string;
  readonly mode: InsertMode;
  readonly followsSource: boolean;
  readonly required: RequiredColumns | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A change that PostgreSQL still rejects. */
interface Conflict {
  readonly row: WaitingRow;
  readonly error: unknown;
}

/** At a boundary, no later change can free a row, so nothing is gained by waiting. */
interface Pass {
  readonly database: Pick<PostgresDatabase, 'use'>;
  readonly isAtBoundary: boolean;
}

/** An exchange or a dropped constraint takes effect in the next pass. */
const MAX_PASSES_WITHOUT_PROGRESS = 4;
const PAGE_ROWS = 100;
const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 2000;
const EXCHANGE_AFTER_MS = 1000;
const OVERDUE_MS = 10_000;
const DEADLOCK_DETECTED = '40P01';
const BEGIN = 'begin; set constraints all immediate';

/** The writers of all partitions use one instance. */
export class WaitingRowWriter {
  readonly rows: WaitingRows;
  readonly #options: WaitingRowWriterOptions;
  readonly #reasons = new Map<string, string>();
  /** Set while a pass is scheduled or running. */
  #timer: Timer | undefined;
  #delayMs = FIRST_DELAY_MS;
  #isDue = false;
  #isClosed = false;

  constructor(options: WaitingRowWriterOptions) {
    this.#options = options;
    this.rows = new WaitingRows(options);
  }

  get setAside(): SetAsideTable[] {
    return Array.from(this.#reasons, ([name, reason]) => ({ name, reason }));
  }

  /** Starts passes over the waiting rows, until there are none. */
  wake(): void {
    this.#isDue = true;
    this.#delayMs = FIRST_DELAY_MS;
    this.#schedule(FIRST_DELAY_MS);
  }

  /** The final step of a round. It leaves to the background what it cannot write. */
  async settle(round: Pass['database'], isAtBoundary: boolean): Promise<void> {
    if (!isAtBoundary) return this.wake();
    let fewest = Infinity;
    for (let passes = 0; passes < MAX_PASSES_WITHOUT_PROGRESS; passes++) {
      const count = await round.use((query) => this.rows.count(query));
      if (count === 0) return;
      if (count < fewest) passes = 0;
      fewest = count;
      await this.#writeTables(
        { database: round, isAtBoundary },
        await round.use((query) => this.rows.listTables(query)),
      );
    }
    this.wake();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #schedule(delayMs: number): void {
    if (!this.#isClosed) this.#timer ??= this.#options.clock.setTimer(delayMs, () => void this.#runPass());
  }

  async #runPass(): Promise<void> {
    const { database, clock } = this.#options;
    const startedAtMs = clock.monotonic();
    this.#isDue = false;
    // The partitions' writers report an outage.
    const tables = await database.use((query) => this.rows.listTables(query)).catch(() => undefined);
    for (const name of this.#reasons.keys()) if (tables?.includes(name) === false) this.#reasons.delete(name);
    await this.#writeTables({ database, isAtBoundary: false }, tables ?? []);
    this.#timer = undefined;
    this.#delayMs = Math.min(2 * this.#delayMs, MAX_DELAY_MS);
    if (this.#isDue || tables?.length !== 0)
      this.#schedule(Math.max(this.#delayMs, clock.monotonic() - startedAtMs));
  }

  async #writeTables(pass: Pass, tables: readonly string[]): Promise<void> {
    // The changes of tables with foreign keys can wait for each other.
    const related: string[] = [];
    for (const table of tables)
      await this.#attempt(pass, table, async (query) =>
        this.#report(table, await this.#writeTable(query, table, pass, related)),
      );
    if (related.length > 1)
      await this.#attempt(pass, related[0]!, (query) => exchangeRows(query, this.rows, related));
  }

  async #attempt(
    { database, isAtBoundary }: Pass,
    table: string,
    work: (query: Query) => Promise<void>,
  ): Promise<void> {
    await database.use(work).catch((error: unknown) => {
      if (isAtBoundary && (error instanceof RetriableError || error instanceof RewindError)) throw error;
      // The next pass follows a deadlock with a partition's writer.
      if (sqlState((error as Error).cause) !== DEADLOCK_DETECTED) this.#report(table, errorMessage(error));
    });
  }

  #report(table: string, problem: string | undefined): void {
    if (problem === undefined || this.#isClosed) return void this.#reasons.delete(table);
    const reason = `Rows of the table ${table} are set aside in ${this.rows.table}. ${problem}`;
    if (!this.#reasons.has(table))
      this.#options.logger.warn({ event: 'sink.table_set_aside', table, reason }, 'a table cannot continue');
    this.#reasons.set(table, reason);
  }

  /** Returns why changes are overdue, if they are. */
  async #writeTable(
    query: Query,
    table: string,
    { isAtBoundary }: Pass,
    related: string[],
  ): Promise<string | undefined> {
    const { clock, followsSource, mode, offsetsTable, logger } = this.#options;
    if (!(await tableExists(query, quoteTable(table))))
      return `The table no longer exists. If you do not need it, delete its rows from ${this.rows.table}.`;
    const oldest = await this.#writePages(query, table);
    // A waiting row can have replaced the last null of a column.
    this.#options.required?.wake(table);
    if (oldest === undefined) return undefined;
    const { row, error } = oldest;
    const isOverdue = clock.now() - row.since >= OVERDUE_MS;
    const waits = `The sink waits for the changes of another row. ${asSentence(errorMessage(error))}`;
    const violated = await findViolatedConstraint(query, table, error);
    if (violated !== undefined && (isOverdue || isAtBoundary) && followsSource) {
      const shape = await readShape(query, offsetsTable, table);
      const { kind, columns } = violated;
      if (
        kind === 'check' ||
        (shape !== undefined && hasSeenUnique(shape, columns) && lacksUnique(shape, columns))
      ) {
        await query(BEGIN);
        await dropViolatedConstraint(query, table, error, logger);
        return undefined;
      }
    }
    const hasForeignKeys = (await readTable(query, table))?.hasSideEffects === true;
    if (mode === 'upsert' && (isAtBoundary || clock.now() - row.since >= EXCHANGE_AFTER_MS)) {
      await exchangeRows(query, this.rows, [table]);
      if (hasForeignKeys) related.push(table);
    }
    if (!isOverdue) return undefined;
    const sentences = [describeSince(row.since), waits];
    if (violated !== undefined)
      sentences.push(`If the source has no such constraint, run: ${violated.removal}`);
    if (hasForeignKeys)
      sentences.push(
        `To let the sink disable foreign keys, run this as a superuser: ${await describeGrant(query)}`,
      );
    return sentences.join(' ');
  }

  /** Returns the conflict that has lasted longest. */
  async #writePages(query: Query, table: string): Promise<Conflict | undefined> {
    let oldest: Conflict | undefined;
    for (let after: string | undefined = ''; after !== undefined && !this.#isClosed;) {
      await query(BEGIN);
      const { rows }: { rows: WaitingRow[] } = await query<WaitingRow>(
        `select * from ${this.rows.table} where connector = $1 and name = $2 and identity > $3 order by identity limit ${PAGE_ROWS} for update`,
        [this.rows.connector, table, after],
      );
      for (const conflict of await this.#writePage(query, table, rows))
        if (oldest === undefined || conflict.row.since < oldest.row.since) oldest = conflict;
      await query('commit');
      after = rows[PAGE_ROWS - 1]?.identity;
    }
    return oldest;
  }

  async #writePage(query: Query, table: string, page: readonly WaitingRow[]): Promise<Conflict[]> {
    const existing = await lockTable(query, table);
    const hasDeletes = page.some(({ action }) => action === 'delete');
    await enterReplicaMode(query, [{ table, deletes: hasDeletes ? 'unordered' : 'none' }]);
    const conflicts: Conflict[] = [];
    const write = async (part: readonly WaitingRow[]): Promise<void> => {
      const rows = part.map((row) => toRow(row, existing));
      await writeGroups(
        query,
        groupRows(rows, new Set()),
        new Map([[table, { existing }]]),
        this.#options.mode,
      );
      await this.rows.take(query, rows);
    };
    await bisectBatch(page, write, (row, error) => conflicts.push({ row, error }));
    return conflicts;
  }
}

/** Omits the columns that were dropped since the change began to wait. */
function toRow({ name, identity, action, key, fields }: WaitingRow, { columns }: TableDefinition): Row {
  const entries = [
    ...Object.entries(key),
    ...Object.entries(fields).filter(([column]) => columns.has(column)),
  ];
  return {
    table: name,
    action,
    columns: entries.map(([column]) => column),
    keyCount: Object.keys(key).length,
    values: entries.map(([, value]) => value),
    identity,
    isOrdered: false,
  };
}

// Reads the unchanged TOAST values of an updated row from its table, where a placeholder would lose them: if
// the row's key has changed, if the type has no placeholder, if the row may not have been copied yet, or if
// the topic is compacted.
//
// Invariant: the result is at least as new as the update. If it is newer, the event of that change follows,
// and `LateValues` keeps a boundary from being between them.

import { RetriableError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import type { CurrentTable, Table } from './server/catalog.ts';
import { type RowReader, TableChangedError } from './server/database.ts';
import type { Tuple } from './server/pgoutput.ts';
import type { Visibility } from './server/visibility.ts';
import type { SessionContext } from './session-context.ts';

type Session = Pick<SessionContext, 'clock' | 'database' | 'lateValues'>;

/** The stream must wait for a locked table. The timeout makes the status report that. */
const LOCK_TIMEOUT_MS = 10_000;
const POLL_MS = 10;
const MAX_POLLS = 2000;

export class ToastReader {
  readonly #session: Session;
  readonly #tables = new WeakMap<Table, CurrentTable | undefined>();
  #reader: RowReader | undefined;
  #visibility: Visibility | undefined;

  constructor(session: Session) {
    this.#session = session;
  }

  /**
   * Returns the tuple with those of the columns that the table still has for its key.
   *
   * @param required those of the columns for which a consumer has no previous value, or gets no placeholder
   */
  async complete(
    table: Table,
    tuple: Tuple,
    { columns, required }: { readonly columns: readonly number[]; readonly required: readonly number[] },
    xid: number,
  ): Promise<Tuple> {
    const { lateValues } = this.#session;
    const kept = lateValues.find(table, tuple, columns);
    if (kept !== undefined) return kept;
    const { row, isExact = false } = await this.#read(table, tuple, columns, xid);
    const missing = required.filter((index) => row[index] === undefined);
    lateValues.onRead(table, { row, columns, missing, isExact });
    return row;
  }

  async #read(
    table: Table,
    tuple: Tuple,
    missing: readonly number[],
    xid: number,
  ): Promise<{ readonly row: Tuple; readonly isExact?: boolean }> {
    const { database, clock } = this.#session;
    const reader = (this.#reader ??= await database.openReader(LOCK_TIMEOUT_MS));
    // PostgreSQL streams a transaction before it is visible. Reading earlier would return an older value.
    for (let polls = 0; this.#visibility?.includes(xid) !== true; polls++) {
      if (polls === MAX_POLLS)
        throw new RetriableError(`The commit of transaction ${xid} is still waiting for a standby.`);
      if (polls > 0) await sleep(clock, POLL_MS);
      this.#visibility = await reader.readVisibility();
    }
    const isCached = this.#tables.has(table);
    if (!isCached) this.#tables.set(table, await reader.describeTable(table.oid));
    const current = this.#tables.get(table);
    const isSame = (index: number, other: Table['columns'][number] | undefined): boolean =>
      other?.name === table.columns[index]!.name && other.typeOid === table.columns[index]!.typeOid;
    // After a migration of the key, the row cannot be found, and the event keeps its placeholders.
    const hasKey = table.key.length > 0 && table.key.length === current?.key.length;
    if (!hasKey || !table.key.every((index, at) => isSame(index, current.columns[current.key[at]!])))
      return { row: tuple };
    const readable = missing.filter((index) => current.columns.some((column) => isSame(index, column)));
    const names = readable.map((index) => table.columns[index]!.name);
    try {
      const key = table.key.map((index) => tuple[index]);
      const found = await reader.readRow(current, key, [...names, 'xmin']);
      // A value that is null now has been changed since.
      const row = tuple.map((text, index) =>
        readable.includes(index) ? (found?.[readable.indexOf(index)] ?? undefined) : text,
      );
      return { row, isExact: found?.at(-1) === String(xid) };
    } catch (error) {
      if (!(error instanceof TableChangedError) || !isCached) throw error;
      this.#tables.delete(table);
      return await this.#read(table, tuple, missing, xid);
    }
  }
}

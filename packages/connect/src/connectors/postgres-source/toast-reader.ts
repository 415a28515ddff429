// Reads the unchanged TOAST values of an updated row from its table, where a placeholder would lose them: if
// the row's key has changed, if the type has no placeholder, or if the row may not have been copied yet.
//
// Invariant: the result is at least as new as the update. If it is newer, the event of that change follows.

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { RetriableError } from '../../connector.ts';
import { quoteIdentifier } from '../postgres/table-definition.ts';
import { type CurrentTable, describeCurrentTable, type Table } from './server/catalog.ts';
import { type Connection, type Server, stateOf } from './server/connection.ts';
import type { Tuple } from './server/pgoutput.ts';
import { ALTERED_STATES, toCondition, toSelect } from './snapshot/table-reader.ts';
import { Visibility } from './snapshot/visibility.ts';

const POLL_MS = 10;
const MAX_POLLS = 2000;

export class ToastReader {
  readonly #server: Server;
  readonly #clock: Clock;
  readonly #publication: string;
  readonly #tables = new WeakMap<Table, CurrentTable | undefined>();
  #connection: Connection | undefined;
  #visibility: Visibility | undefined;

  constructor(server: Server, clock: Clock, publication: string) {
    this.#server = server;
    this.#clock = clock;
    this.#publication = publication;
  }

  /** Returns the tuple with those of the missing columns that the table still has for its key. */
  async complete(table: Table, tuple: Tuple, missing: readonly number[], xid: number): Promise<Tuple> {
    if (this.#connection === undefined) {
      this.#connection = await this.#server.connect();
      // The stream must wait for a locked table. The timeout makes the status report that.
      await this.#connection.query("set default_transaction_read_only = on; set lock_timeout = '10s'");
    }
    const connection = this.#connection;
    for (let polls = 0; this.#visibility?.includes(xid) !== true; polls++) {
      if (polls === MAX_POLLS)
        throw new RetriableError(`The commit of transaction ${xid} is still waiting for a standby.`);
      if (polls > 0) await sleep(this.#clock, POLL_MS);
      const [row] = await connection.query<{ text: string }>('select pg_current_snapshot()::text as text');
      this.#visibility = new Visibility(row!.text);
    }
    const isCached = this.#tables.has(table);
    if (!isCached)
      this.#tables.set(table, await describeCurrentTable(connection, table.oid, this.#publication));
    const current = this.#tables.get(table);
    const isSame = (index: number, other: Table['columns'][number] | undefined): boolean =>
      other?.name === table.columns[index]!.name && other.typeOid === table.columns[index]!.typeOid;
    const hasKey = table.key.length > 0 && table.key.length === current?.key.length;
    if (!hasKey || !table.key.every((index, at) => isSame(index, current.columns[current.key[at]!])))
      return tuple;
    const readable = missing.filter((index) => current.columns.some((column) => isSame(index, column)));
    const names = readable.map((index) => quoteIdentifier(table.columns[index]!.name));
    try {
      const { rows } = await connection.readRows(
        toSelect(current, toCondition(current, '='), names),
        table.key.map((index) => tuple[index]),
      );
      // A value that is null now has been changed since.
      return tuple.map((text, index) =>
        readable.includes(index) ? (rows[0]?.[readable.indexOf(index)] ?? undefined) : text,
      );
    } catch (error) {
      if (!ALTERED_STATES.includes(stateOf(error) ?? '')) throw error;
      this.#tables.delete(table);
      if (isCached) return await this.complete(table, tuple, missing, xid);
      throw new RetriableError(`The table ${table.schema}.${table.name} was altered while it was read.`, {
        cause: error,
      });
    }
  }
}

// Runs code that has its own transactions within a longer one, as if it had the connection to itself.
//
//     begin ─> nothing    commit ─> move the savepoint here    rollback or an error ─> back to it
//
// Invariants:
// - Between two steps, the savepoint is the last thing in the transaction, which is usable.
// - `set local` lasts until the end of the outer transaction.

import type { QueryResult, QueryResultRow } from 'pg';
import type { Query } from '../../database/postgres-database.ts';

/** Must precede the first step. */
export const FIRST_SAVEPOINT = 'savepoint step';
const KEEP = 'release step; savepoint step';
const UNDO = 'rollback to step';
const NO_RESULT = { command: '', rowCount: 0, oid: 0, fields: [], rows: [] };

export class NestedQuery {
  /** Whether a step has kept a write. */
  hasWrites = false;
  readonly #outer: Query;
  #state: 'outside' | 'inside' | 'failed' = 'outside';

  constructor(outer: Query) {
    this.#outer = outer;
  }

  /** The statements `commit` and `rollback` must stand alone. The text after a `begin` is skipped. */
  async query<Row extends QueryResultRow>(
    text: string,
    values?: readonly unknown[],
  ): Promise<QueryResult<Row>> {
    if (text === 'commit' || text === 'rollback')
      return await this.#end(text === 'commit' && this.#state !== 'failed');
    if (text === 'begin' || text.startsWith('begin;')) {
      this.#state = 'inside';
      return NO_RESULT;
    }
    const isAlone = this.#state === 'outside';
    try {
      const result = await this.#outer<Row>(text, values);
      if (!isAlone) this.#state = 'inside';
      else if (result.command !== 'SELECT') await this.#end(true);
      return result;
    } catch (error) {
      this.#state = 'failed';
      // If this fails too, `abandon` reports it.
      if (isAlone) await this.#end(false).catch(() => {});
      throw error;
    }
  }

  /** Undoes what a step has not committed. It rejects if the outer transaction is lost. */
  async abandon(): Promise<void> {
    if (this.#state !== 'outside') await this.#end(false);
  }

  async #end(keeps: boolean): Promise<typeof NO_RESULT> {
    this.#state = 'failed';
    await this.#outer(keeps ? KEEP : UNDO);
    this.hasWrites ||= keeps;
    this.#state = 'outside';
    return NO_RESULT;
  }
}

// Gives every transaction of a sink its settings, without a round trip of its own. The settings end with the
// transaction, so a sink can share its sessions with other clients of a pooler.
//
// A request that starts a transaction carries one more statement, whose result the caller does not see:
//
//     select 1                  SETTINGS; select 1                   PostgreSQL runs both in one transaction.
//     select $1                 SETTINGS, select $1, Sync            Likewise, in the extended protocol.
//     begin; ...                begin; SETTINGS; ...
//
// Invariants for the callers:
// - Only the last statement of a request ends a transaction, and it does not chain.
// - No statement needs to run outside a transaction block, as VACUUM does.

import type * as Driver from 'pg';

/** It precedes the settings, because a query fixes the isolation level. */
const BEGIN = /^\s*begin\b[^;]*;?/i;
/** It exceeds the default deadlock_timeout, after which autovacuum releases its lock. */
const LIMIT_LOCK_WAITS = `case pg_catalog.current_setting('lock_timeout')
  when '0' then pg_catalog.set_config('lock_timeout', '2s', true) end`;

type Result = Driver.QueryResult;

export class TransactionSettings {
  readonly #Query: typeof Driver.Query;
  readonly #client: Driver.ClientBase;
  readonly #statement: string;

  constructor(
    pg: Pick<typeof Driver, 'Query' | 'escapeLiteral'>,
    client: Driver.ClientBase,
    { searchPath, applicationName }: { readonly searchPath: string; readonly applicationName: string },
  ) {
    this.#Query = pg.Query;
    this.#client = client;
    const set = (name: string, value: string): string =>
      `pg_catalog.set_config('${name}', ${pg.escapeLiteral(value)}, true)`;
    const settings = [set('search_path', searchPath), set('application_name', applicationName)];
    this.#statement = `select ${[...settings, LIMIT_LOCK_WAITS].join(', ')}`;
  }

  /** Like the driver's `query`. */
  query(text: string, values: readonly unknown[] = []): Promise<Result> {
    return new Promise((resolve, reject) => {
      let position: number | undefined;
      const query = new this.#Query({ text, values: [...values] }, (error, result) => {
        if (error) return reject(error);
        if (position === undefined) return resolve(result as Result);
        const results = [result as Result].flat().toSpliced(position, 1);
        resolve(results.length === 1 ? results[0]! : (results as unknown as Result));
      });
      const submit = query.submit.bind(query);
      // The driver reports an error before the server has sent the state of the transaction. That state is
      // current only when the driver submits the next request.
      query.submit = (wire) => {
        position = this.#addTo(query, text, values.length > 0, wire);
        return submit(wire);
      };
      this.#client.query(query);
    });
  }

  /** Returns the position of the settings among the request's results, unless the request needs none. */
  #addTo(query: object, text: string, hasValues: boolean, wire: Driver.Connection): number | undefined {
    if (this.#client.getTransactionStatus() !== 'I') return undefined;
    if (!hasValues) {
      const head = BEGIN.exec(text)?.[0] ?? '';
      Object.assign(query, { text: `${head};${this.#statement};${text.slice(head.length)}` });
      return head === '' ? 0 : 1;
    }
    // The request's own messages leave in the same packet.
    wire.stream.cork();
    process.nextTick(() => wire.stream.uncork());
    wire.parse({ name: '', text: this.#statement, types: [] }, true);
    wire.bind({}, true);
    wire.describe({ type: 'P' }, true);
    wire.execute({}, true);
    return 0;
  }
}

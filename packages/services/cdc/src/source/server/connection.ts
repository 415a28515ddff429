// The source's connections to PostgreSQL. All connections of a session go to one server, which is the first
// of the URL's servers that is not a standby.
//
// Invariants:
// - Every connection has the same output settings, so a snapshot and the stream give a value the same text.
// - Every connection has a server session to itself. A pooler that shares its sessions is refused before
//   anything is set.
// - Names in a statement never resolve through a schema that another user can write to.
// - A driver error leaves this module as a RetriableError or a ConnectorFailure, with itself as the cause.

import { ConnectorFailure, RetriableError } from '@moldau/connect/toolkit';
import {
  type CheckedConnection,
  connectToServer,
  hasOwnSession,
  type PostgresServer,
  SHARED_SESSION_ADVICE,
  sqlState,
} from '@moldau/postgres';
import type { Client, ClientConfig, Query, QueryArrayConfig, QueryResultRow, Submittable } from 'pg';
import { type BoundedClient, withBounds } from '../../database/bounded-client.ts';
import { checkDatabaseAccess } from '../../database/cluster-database.ts';
import { classifyError, type DatabaseOptions, describeServers } from '../../database/postgres-database.ts';

const SETTINGS = Object.entries({
  search_path: '',
  datestyle: 'ISO',
  intervalstyle: 'postgres',
  timezone: 'UTC',
  bytea_output: 'hex',
  extra_float_digits: '3',
  standard_conforming_strings: 'on',
  // A policy would otherwise hide rows from a snapshot without an error.
  row_security: 'off',
  statement_timeout: '0',
  idle_in_transaction_session_timeout: '0',
  idle_session_timeout: '0',
  transaction_timeout: '0',
  jit: 'off',
})
  .map(([name, value]) => `('${name}', '${value}')`)
  .join(', ');
/** An older server lacks some of the settings. */
const applySettingsSql = (quotedName: string): string => `select pg_catalog.set_config(name, value, false)
  from (values ${SETTINGS}, ('application_name', ${quotedName})) as s(name, value)
  where pg_catalog.current_setting(name, true) is not null`;
const AS_TEXT = { getTypeParser: () => (text: string) => text };

export type TextRow = (string | null)[];

/** The driver is loaded on demand. */
interface Driver {
  readonly Query: typeof Query;
}

export class Connection {
  readonly address: string;
  readonly #client: BoundedClient;
  readonly #pg: Driver;

  constructor(pg: Driver, client: BoundedClient, address: string) {
    this.#pg = pg;
    this.#client = client;
    this.address = address;
  }

  /** The driver's protocol connection, for the replication stream. */
  get wire(): Client['connection'] {
    return this.#client.connection;
  }

  /** @param text with a name, the server plans the statement only once */
  async query<Row extends QueryResultRow>(
    text: string | { readonly name: string; readonly text: string },
    values?: readonly unknown[],
  ): Promise<Row[]> {
    try {
      return (await this.#client.query<Row>(text, values as unknown[] | undefined)).rows;
    } catch (error) {
      throw this.classify(error);
    }
  }

  /**
   * Returns the rows as text. It omits those after the first `maxBytes`, which it never holds in memory.
   *
   * @returns the rows, their size in characters, and whether any were omitted
   */
  readRows(
    text: string,
    values: readonly unknown[],
    maxBytes = Infinity,
  ): Promise<{ readonly rows: TextRow[]; readonly bytes: number; readonly isCut: boolean }> {
    const result = { rows: [] as TextRow[], bytes: 0, isCut: false };
    const config = { text, values: [...values], rowMode: 'array', types: AS_TEXT } as QueryArrayConfig;
    return new Promise((resolve, reject) => {
      const query = new this.#pg.Query(config, (error) =>
        error ? reject(this.classify(error)) : resolve(result),
      );
      query.on('row', (row: TextRow) => {
        if (maxBytes < Infinity) this.#client.limiter.discardsValues = true;
        result.isCut = result.bytes >= maxBytes;
        // The driver keeps every row until the end.
        if (result.isCut) row.length = 0;
        else result.rows.push(row);
        for (const value of row) result.bytes += 16 + (value?.length ?? 0);
      });
      this.submit(query);
    });
  }

  submit(command: Submittable): void {
    this.#client.query(command);
  }

  classify(error: unknown): Error {
    return classifyError(error, this.address, 'connect');
  }

  /** Fails the pending statements. The server rolls back an open transaction. */
  close(): void {
    this.#client.end().catch(() => {});
  }
}

/** Opens connections to one server, and closes them together. */
export class Server implements Disposable {
  readonly #options: DatabaseOptions;
  readonly #clients = new Set<Client>();
  #primary: PostgresServer | undefined;
  #isClosed = false;

  constructor(
    { url, user, password }: Pick<DatabaseOptions, 'url' | 'user' | 'password'>,
    allowedPaths: DatabaseOptions['allowedPaths'],
  ) {
    this.#options = { url, user, password, allowedPaths };
  }

  /** @throws RetriableError or ConnectorFailure */
  async connect(kind: 'sql' | 'replication' = 'sql'): Promise<Connection> {
    if (this.#primary !== undefined) return await this.#open(this.#primary, kind);
    const connection = await this.#findPrimary();
    if (kind === 'sql') return connection;
    connection.close();
    return await this.connect(kind);
  }

  async #findPrimary(): Promise<Connection> {
    let failure: unknown;
    for (const server of await describeServers(this.#options))
      try {
        const connection = await this.#open(server, 'sql');
        const [row] = await connection.query<{ standby: boolean }>('select pg_is_in_recovery() as standby');
        if (!row!.standby) {
          this.#primary = server;
          return connection;
        }
        connection.close();
        failure ??= new RetriableError(
          `PostgreSQL at ${connection.address} is a standby. Connect to the primary.`,
        );
      } catch (error) {
        if (!(error instanceof RetriableError)) throw error;
        failure ??= error;
      }
    throw failure;
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const client of this.#clients) {
      client.end().catch(() => {});
      // A server that does not respond would otherwise keep the socket open.
      client.connection.stream.destroy();
    }
  }

  async #open(server: PostgresServer, kind: 'sql' | 'replication'): Promise<Connection> {
    const pg = await import('pg');
    // Creating a slot and streaming can both take any time.
    const extra = kind === 'sql' ? {} : { replication: 'database', query_timeout: 0 };
    const connect = async (config: ClientConfig): Promise<BoundedClient> => {
      if (this.#isClosed) throw new Error('the source has stopped');
      const client = new (withBounds(pg.Client))({
        ...config,
        keepAliveInitialDelayMillis: 30_000,
        ...extra,
      });
      this.#clients.add(client);
      // The next statement reports a broken connection.
      client.on('error', () => {}).on('end', () => this.#clients.delete(client));
      await client.connect();
      await checkDatabaseAccess(client);
      return client;
    };
    const open = async (): Promise<CheckedConnection & { readonly client: BoundedClient }> => {
      const client = await connectToServer(server, connect);
      return { client, run: (text) => client.query(text), close: () => void client.end().catch(() => {}) };
    };
    const fail = (error: unknown): never => {
      throw classifyError(error, server.name, 'connect');
    };
    const opened = await open().catch(fail);
    // A replication connection follows one that has passed, and a server has few of them to spare.
    if (kind === 'sql' && !(await hasOwnSession(server, opened, open).catch(fail))) {
      opened.close();
      throw new ConnectorFailure(`PostgreSQL at ${server.name} ${SHARED_SESSION_ADVICE}`);
    }
    const connection = new Connection(pg, opened.client, server.name);
    await connection.query(applySettingsSql(pg.escapeLiteral(opened.client.applicationName)));
    return connection;
  }
}

/** Returns the SQLSTATE of an error of a Connection, or undefined if the server has not sent the error. */
export function stateOf(error: unknown): string | undefined {
  return error instanceof Error ? sqlState(error.cause) : undefined;
}

/** Returns whether the server has failed to send a value as UTF-8. */
export function isEncodingError(error: unknown): boolean {
  return ['22021', '22P05'].includes(stateOf(error) ?? '');
}

export function quoteLiteral(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

// The connection pool of a PostgreSQL sink. It writes to the first server that accepts writes.
//
// Errors are classified by SQLSTATE (https://www.postgresql.org/docs/current/errcodes-appendix.html):
//
//     RecordError        caused by the values or field names of a record; follows errors.tolerance
//     RetriableError     the server is unreachable, overloaded, read-only or shutting down
//     ConnectorFailure   credentials, privileges, the table's definition, and every unknown SQLSTATE
//
// Invariants:
// - Every driver error passes through classifyError() before it leaves this module. Errors that the caller's
//   code throws pass through unchanged.
// - If the callback of use() fails, its connection is closed, so no transaction stays open.
// - No state outlasts a transaction, because a pooler can lend the session to another client. Callers use
//   `set local` and transaction-level advisory locks.

import {
  type AllowedPaths,
  BlockedError,
  ConnectorFailure,
  errorMessage,
  readAllowedFile,
  RecordError,
  type RequestLimit,
  RetriableError,
} from '@moldau/connect/toolkit';
import {
  cancelKeyPid,
  connectToServer,
  findTlsAdvice,
  loadServers,
  type PostgresServer,
  type PostgresUrl,
  sqlState,
} from '@moldau/postgres';
import type { Pool, PoolClient, QueryResult, QueryResultRow } from 'pg';
import { type BoundedClient, ResponseTooLargeError, withBounds } from './bounded-client.ts';
import { checkDatabaseAccess } from './cluster-database.ts';
import { TransactionSettings } from './transaction-settings.ts';
import { secureSearchPath } from './trusted-owners.ts';

/**
 * The SQLSTATEs that a record can cause: cardinality violation, data exception, integrity constraint
 * violation, violation of a view's check option, exceeded limit (row size, index entry size, column count,
 * nesting depth), and RAISE or ASSERT in a trigger.
 */
const RECORD_STATES = /^(?:21|22|23|44|54|P0001|P0004)/;
/**
 * The retriable SQLSTATEs: connection failure, invalid transaction state, lost prepared statement,
 * transaction rollback, insufficient resources, object in use, shutdown or cancellation,
 * and I/O error.
 */
const RETRIABLE_STATES = /^(?:08|25|26|40|53|55006|57|58)/;
const LOCK_NOT_AVAILABLE = '55P03';
/**
 * Setting a path checks its syntax. A direct connection, whose cancel key names its backend, also shows its
 * name between transactions.
 */
const INITIALIZE = `select
  pg_catalog.set_config('search_path', coalesce($1, pg_catalog.current_setting('search_path')), true) as path,
  pg_catalog.set_config('application_name', $2, pg_catalog.pg_backend_pid() is distinct from $3::pg_catalog.int4)`;
const QUERY_CANCELED = '57014';
/** With a detail, these name the views that keep a column from being dropped or retyped. */
const DEPENDENCY_STATES = /^(?:2BP01|0A000)/;
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^3D000/, 'Check the name of the database in "connection.url".'],
  [/^42501/, 'Grant the privilege to the configured user.'],
  [/^42P10/, 'An upsert needs a primary key or unique index on exactly the key columns.'],
  [/^53100/, "Check the server's free disk space."],
  [/^55000/, 'If the key of the table is deferrable, replace it with one that is not.'],
  [
    /^3F000|^0A000/,
    'A dot in a table name separates the schema from the table. Create the schema, or check the table name format.',
  ],
];

export interface DatabaseOptions {
  readonly url: PostgresUrl;
  /** The paths from which certificates and keys may be read. Default: all. */
  readonly allowedPaths?: AllowedPaths;
  /**
   * The user name. As in the JDBC driver, the URL's `user` parameter overrides this option, and its
   * `password` parameter overrides the `password` option.
   */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The maximum number of connections in each pool. Default: 10. */
  readonly maxConnections?: number | undefined;
  /** Time after which an idle connection is closed. Default: 10 seconds. */
  readonly idleTimeoutMs?: number | undefined;
}

/** Runs one statement. Rejects with a classified error. */
export type Query = <Row extends QueryResultRow>(
  text: string,
  values?: readonly unknown[],
) => Promise<QueryResult<Row>>;

const DEFAULT_CONNECT_TIMEOUT_MS = 10_000;
const DEFAULT_SOCKET_TIMEOUT_MS = 120_000;
const READ_ONLY_TRANSACTION = '25006';

export class PostgresDatabase {
  readonly #servers: readonly PostgresServer<Pool>[];
  readonly #searchPath: string | undefined;
  readonly #settings = new WeakMap<PoolClient, TransactionSettings>();
  #currentServer = 0;

  private constructor(servers: readonly PostgresServer<Pool>[], searchPath: string | undefined) {
    this.#servers = servers;
    this.#searchPath = searchPath;
  }

  /**
   * Creates the pools without connecting.
   *
   * @throws ConnectorFailure if a certificate or key file cannot be used
   */
  static async open(options: DatabaseOptions): Promise<PostgresDatabase> {
    const { Pool, Client } = await import('pg');
    const servers = (await describeServers(options)).map(({ name, routes }) => {
      const pools = routes.map((config) => {
        const pool = new Pool({
          ...config,
          Client: withBounds(Client),
          max: options.maxConnections ?? 10,
          idleTimeoutMillis: options.idleTimeoutMs ?? 10_000,
        });
        // The pool replaces an idle connection that breaks. A connection that breaks between two statements
        // fails the next statement. Neither event needs handling, but an unhandled 'error' event would crash
        // the process.
        pool.on('error', () => {});
        pool.on('connect', (connection) => void connection.on('error', () => {}));
        return pool;
      });
      return { name, routes: pools };
    });
    return new PostgresDatabase(servers, options.url.searchPath);
  }

  /** Runs `work` with exclusive use of one connection. */
  async use<T>(work: (query: Query) => Promise<T>): Promise<T> {
    const { connection, address, server } = await this.#connect();
    let settings = this.#settings.get(connection);
    const query: Query = (text, values) =>
      (settings?.query(text, values) ?? connection.query(text, values as unknown[] | undefined)).catch(
        (error: unknown) => {
          // This server is read-only, usually because it is a standby. The next call of use() tries the next
          // server first.
          if (sqlState(error) === READ_ONLY_TRANSACTION)
            this.#currentServer = (server + 1) % this.#servers.length;
          throw classifyError(error, address, 'query');
        },
      );
    let failed = true;
    try {
      if (settings === undefined) {
        const client = connection as PoolClient & BoundedClient;
        await checkDatabaseAccess(client).catch((error: unknown) => {
          throw classifyError(error, address, 'connect');
        });
        const { applicationName } = client;
        const { rows } = await query<{ path: string }>(INITIALIZE, [
          this.#searchPath ?? null,
          applicationName,
          cancelKeyPid(client),
        ]).catch(rethrowAsConnectorFailure);
        const searchPath = await secureSearchPath(query, rows[0]!.path);
        settings = new TransactionSettings(await import('pg'), client, { searchPath, applicationName });
        this.#settings.set(connection, settings);
      }
      const result = await work(query);
      failed = false;
      return result;
    } finally {
      connection.release(failed);
    }
  }

  /** Verifies that a server accepts the connection and the credentials. */
  async ping(): Promise<void> {
    await this.use((query) => query('select'));
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.flatMap(({ routes }) => routes.map((pool) => pool.end())));
  }

  async #connect(): Promise<{ connection: PoolClient; address: string; server: number }> {
    let failure: unknown;
    const first = this.#currentServer;
    for (let step = 0; step < this.#servers.length; step++) {
      const server = (first + step) % this.#servers.length;
      const { name: address } = this.#servers[server]!;
      try {
        const connection = await connectToServer(this.#servers[server]!, (pool) => pool.connect());
        this.#currentServer = server;
        return { connection, address, server };
      } catch (error) {
        failure = classifyError(error, address, 'connect');
        if (!(failure instanceof RetriableError)) throw failure;
      }
    }
    throw failure;
  }
}

/**
 * Returns the driver's options for each server, with and without TLS in order of preference.
 *
 * @throws ConnectorFailure if a certificate or key file cannot be used
 */
export async function describeServers(options: DatabaseOptions): Promise<PostgresServer[]> {
  const { url, allowedPaths } = options;
  const { env } = process;
  // The driver replaces every empty option with a PG variable of the worker.
  const user = url.user || options.user || env.USER || env.USERNAME || 'postgres';
  const config = {
    user,
    // If `password` is unset, the driver falls back to PGPASSWORD and ~/.pgpass, and would send the worker's
    // own password to any server that a connector names. Passing a function prevents that fallback.
    password: () => requirePassword(url.password ?? options.password),
    // The driver would likewise send PGOPTIONS.
    options: url.options || (env.PGOPTIONS && ' '),
    replication: env.PGREPLICATION && 'false',
    application_name: url.applicationName || 'moldau connect',
    connectionTimeoutMillis: url.connectTimeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS,
    query_timeout: url.socketTimeoutMs ?? DEFAULT_SOCKET_TIMEOUT_MS,
    keepAlive: url.keepAlive ?? true,
  };
  try {
    const database = url.database ?? user;
    return await loadServers({ ...url, database }, config, (path) => readAllowedFile(path, allowedPaths));
  } catch (cause) {
    throw new ConnectorFailure(`"connection.url" is invalid. ${errorMessage(cause)}`, { cause });
  }
}

/**
 * Converts a driver error to a RecordError, RetriableError or ConnectorFailure. A TypeError or RangeError is
 * returned unchanged, unless it reports a password or TLS problem.
 *
 * @param address host, port and database, without credentials
 * @param phase when the error occurred. An error during `connect` is never a RecordError.
 */
export function classifyError(error: unknown, address: string, phase: 'connect' | 'query'): Error {
  if (error instanceof ConnectorFailure) return error;
  const state = sqlState(error);
  const reason = errorMessage(error);
  const options = { cause: error };
  if (isCatalogRace(state, error))
    return new RetriableError(`The catalog of PostgreSQL at ${address} has just changed: ${reason}`, options);
  if (state !== undefined && phase === 'query' && RECORD_STATES.test(state))
    return new RecordError(`PostgreSQL rejected the row: ${reason}`, options);
  if (error instanceof ResponseTooLargeError)
    return new ConnectorFailure(
      `PostgreSQL at ${address} has sent ${reason}. If a table has such values, exclude their column.`,
      options,
    );
  // The driver reports a missing password itself, without a SQLSTATE.
  if (state?.startsWith('28') === true || /password must be a/.test(reason))
    return new ConnectorFailure(
      `PostgreSQL at ${address} denied access: ${reason}. Check the user and "connection.password".`,
      options,
    );
  if (state === undefined) {
    const tlsAdvice = findTlsAdvice(error);
    if (tlsAdvice !== undefined)
      return new ConnectorFailure(
        `Cannot use TLS with PostgreSQL at ${address} ("connection.url"): ${reason}. ${tlsAdvice}`,
        options,
      );
    if (error instanceof TypeError || error instanceof RangeError) return error;
    return new RetriableError(
      `PostgreSQL at ${address} ("connection.url") is unreachable: ${reason}`,
      options,
    );
  }
  if (state === LOCK_NOT_AVAILABLE)
    return new BlockedError(
      `Another session holds a lock in PostgreSQL at ${address}: ${reason}. A long query or a running migration can hold it. Wait for it, or find it in pg_locks.`,
      { ...options, isLock: true },
    );
  const { detail } = error as { detail?: string };
  const hint =
    DEPENDENCY_STATES.test(state) && detail !== undefined
      ? `Drop the dependent objects, and create them again after the sink has altered the table: ${detail.replaceAll('\n', ', ')}.`
      : (HINTS.find(([pattern]) => pattern.test(state))?.[1] ?? '');
  if (RETRIABLE_STATES.test(state))
    return new RetriableError(
      `PostgreSQL at ${address} is temporarily unavailable: ${reason}. ${hint}`.trimEnd(),
      options,
    );
  return new ConnectorFailure(
    `PostgreSQL at ${address} failed with SQLSTATE ${state}: ${reason}. ${hint}`.trimEnd(),
    options,
  );
}

/**
 * Functions such as pg_get_expr and format_type read the newest catalog, and not the statement's snapshot.
 * They fail if a migration has just dropped what the snapshot still has. These texts have no translation.
 */
function isCatalogRace(state: string | undefined, error: unknown): boolean {
  const { message = '', routine } = error as { message?: string; routine?: string };
  if (state === 'XX000') return /^(?:cache lookup failed|could not open relation with OID)/.test(message);
  return routine === 'enum_out';
}

/**
 * Returns the password, or throws if there is none. The driver calls this only if the server asks for a
 * password. `classifyError` recognizes the error message.
 */
function requirePassword(password: string | undefined): string {
  if (password === undefined || password === '') throw new Error('the password must be a non-empty string');
  return password;
}

/**
 * Passes the rows of one transaction to `write`, in parts that get smaller after a timeout. The limit grows
 * only between transactions, because a timeout rolls back all parts.
 */
export async function writeInParts<Row>(
  rows: readonly Row[],
  limit: RequestLimit,
  write: (part: readonly Row[]) => Promise<void>,
  onProgress?: (written: number) => void,
): Promise<void> {
  const size = Math.min(limit.records, rows.length);
  try {
    for (let start = 0; start < rows.length; start += size) {
      if (start > 0) onProgress?.(start);
      await write(rows.slice(start, start + size));
    }
  } catch (error) {
    // The driver's own timeout has no code, so a broken connection counts too.
    const cause = error instanceof RetriableError ? error.cause : undefined;
    if (cause !== undefined && [undefined, QUERY_CANCELED].includes(sqlState(cause))) limit.onOverload(size);
    throw error;
  }
  limit.onSuccess(size);
}

/** Runs a statement within a transaction, which stays usable after a RecordError. */
export async function withSavepoint(query: Query, text: string, values?: readonly unknown[]): Promise<void> {
  await query('savepoint attempt');
  try {
    await query(text, values);
  } catch (error) {
    if (error instanceof RecordError) await query('rollback to attempt; release attempt');
    throw error;
  }
  await query('release attempt');
}

/**
 * Rethrows a RecordError as a ConnectorFailure, and any other error unchanged. Use it for statements that
 * contain no record data, where only the configuration can cause a data error.
 */
export function rethrowAsConnectorFailure(error: unknown): never {
  if (error instanceof RecordError)
    throw new ConnectorFailure(errorMessage(error.cause), { cause: error.cause });
  throw error;
}

export function quoteIdentifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

// The connection pool of a PostgreSQL sink. It selects a server and a TLS mode as the JDBC driver does.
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

import { createPrivateKey } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import type { ClientConfig, Pool, PoolClient, QueryResult, QueryResultRow } from 'pg';
import { type AllowedPaths, readAllowedFile } from '../../allowed-files.ts';
import { ConnectorFailure, RecordError, RetriableError } from '../../connector.ts';
import { errorMessage } from '../../sink/retry.ts';
import { ResponseTooLargeError, withBounds } from './bounded-client.ts';
import type { ConnectionUrl } from './connection-url.ts';

/**
 * The SQLSTATEs that a record can cause: cardinality violation, data exception, integrity constraint
 * violation, violation of a view's check option, exceeded limit (row size, index entry size, column count,
 * nesting depth), and RAISE or ASSERT in a trigger.
 */
const RECORD_STATES = /^(?:21|22|23|44|54|P0001|P0004)/;
/**
 * The retriable SQLSTATEs: connection failure, invalid transaction state, lost prepared statement,
 * transaction rollback, insufficient resources, unavailable lock, object in use, shutdown or cancellation,
 * and I/O error.
 */
const RETRIABLE_STATES = /^(?:08|25|26|40|53|55P03|55006|57|58)/;
const CERTIFICATE_ERRORS = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|^ERR_OSSL/;
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^3D000/, 'Check the name of the database in "connection.url".'],
  [/^42501/, 'Grant the privilege to the configured user.'],
  [/^42P10/, 'An upsert needs a primary key or unique index on exactly the key columns.'],
  [
    /^3F000|^0A000/,
    'A dot in a table name separates the schema from the table. Check the table name format.',
  ],
];

export interface DatabaseOptions {
  readonly url: ConnectionUrl;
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

/** One way to connect: a server, with or without TLS. */
export interface Route<Connection> {
  /** Host, port and database, without credentials. */
  readonly address: string;
  readonly connect: () => Promise<Connection>;
}

type PoolRoute = Route<PoolClient> & { readonly pool: Pool };

const READ_ONLY_TRANSACTION = '25006';

export class PostgresDatabase {
  /** One entry per server, each with its routes in order of preference. */
  readonly #servers: PoolRoute[][];
  readonly #searchPath: string | undefined;
  readonly #initialized = new WeakSet<PoolClient>();
  #currentServer = 0;

  private constructor(servers: PoolRoute[][], searchPath: string | undefined) {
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
    const servers = (await describeRoutes(options)).map((routes) =>
      routes.map(({ address, config }) => {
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
        return { address, pool, connect: () => pool.connect() };
      }),
    );
    return new PostgresDatabase(servers, options.url.searchPath);
  }

  /** Runs `work` with exclusive use of one connection. */
  async use<T>(work: (query: Query) => Promise<T>): Promise<T> {
    const { connection, address, server } = await this.#connect();
    const query: Query = (text, values) =>
      connection.query(text, values as unknown[] | undefined).catch((error: unknown) => {
        // This server is read-only, usually because it is a standby. The next call of use() tries the next
        // server first.
        if (sqlState(error) === READ_ONLY_TRANSACTION)
          this.#currentServer = (server + 1) % this.#servers.length;
        throw classifyError(error, address, 'query');
      });
    let failed = true;
    try {
      if (this.#searchPath !== undefined && !this.#initialized.has(connection)) {
        await query("select set_config('search_path', $1, false)", [this.#searchPath]).catch(
          rethrowAsConnectorFailure,
        );
        this.#initialized.add(connection);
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
    await Promise.all(this.#servers.flat().map(({ pool }) => pool.end()));
  }

  async #connect(): Promise<{ connection: PoolClient; address: string; server: number }> {
    let failure: unknown;
    const first = this.#currentServer;
    for (let step = 0; step < this.#servers.length; step++) {
      const server = (first + step) % this.#servers.length;
      try {
        const connected = await connectToServer(this.#servers[server]!);
        this.#currentServer = server;
        return { ...connected, server };
      } catch (error) {
        if (!(error instanceof RetriableError)) throw error;
        failure = error;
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
export async function describeRoutes(
  options: DatabaseOptions,
): Promise<{ readonly address: string; readonly config: ClientConfig }[][]> {
  const { url } = options;
  const tls = await loadTlsOptions(url.ssl, options.allowedPaths);
  const sslOptionsByMode: Partial<Record<string, readonly (ConnectionOptions | false)[]>> = {
    disable: [false],
    allow: [false, tls],
    prefer: [tls, false],
  };
  return url.servers.map(({ host, port }) =>
    (sslOptionsByMode[url.ssl.mode] ?? [tls]).map((ssl) => ({
      address: `${host}:${port}/${url.database ?? ''}`,
      config: {
        host,
        port,
        ssl,
        database: url.database,
        user: url.user ?? options.user,
        // If `password` is unset, the driver falls back to PGPASSWORD and ~/.pgpass, and would send the
        // worker's own password to any server that a connector names. Passing a function prevents that
        // fallback.
        password: () => requirePassword(url.password ?? options.password),
        // The driver would likewise send PGOPTIONS.
        options: url.options ?? (process.env.PGOPTIONS && ' '),
        application_name: url.applicationName,
        connectionTimeoutMillis: url.connectTimeoutMs,
        query_timeout: url.socketTimeoutMs,
        keepAlive: url.keepAlive,
      },
    })),
  );
}

/** Returns the SQLSTATE of an error that the server sent, or undefined for any other error. */
export function sqlState(error: unknown): string | undefined {
  const { code, severity } = (error ?? {}) as { code?: unknown; severity?: unknown };
  return typeof code === 'string' && typeof severity === 'string' ? code : undefined;
}

/**
 * Converts a driver error to a RecordError, RetriableError or ConnectorFailure. A TypeError or RangeError is
 * returned unchanged, unless it reports a password or TLS problem.
 *
 * @param address host, port and database, without credentials
 * @param phase when the error occurred. An error during `connect` is never a RecordError.
 */
export function classifyError(error: unknown, address: string, phase: 'connect' | 'query'): Error {
  const state = sqlState(error);
  const reason = errorMessage(error);
  const options = { cause: error };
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
    const code = String((error as { code?: unknown } | null)?.code);
    if (CERTIFICATE_ERRORS.test(code) || /does not support SSL/.test(reason))
      return new ConnectorFailure(
        `Cannot use TLS with PostgreSQL at ${address}: ${reason}. Check the ssl parameters of "connection.url".`,
        options,
      );
    if (error instanceof TypeError || error instanceof RangeError) return error;
    return new RetriableError(
      `PostgreSQL at ${address} ("connection.url") is unreachable: ${reason}`,
      options,
    );
  }
  if (RETRIABLE_STATES.test(state))
    return new RetriableError(`PostgreSQL at ${address} is temporarily unavailable: ${reason}`, options);
  const hint = HINTS.find(([pattern]) => pattern.test(state))?.[1] ?? '';
  return new ConnectorFailure(
    `PostgreSQL at ${address} failed with SQLSTATE ${state}: ${reason}. ${hint}`.trimEnd(),
    options,
  );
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
 * Connects to a server through its preferred route, or else its fallback route. Moves the route that works to
 * the front of `routes`.
 */
export async function connectToServer<Connection>(
  routes: Route<Connection>[],
): Promise<{ connection: Connection; address: string }> {
  const [preferred, fallback] = routes as [Route<Connection>, Route<Connection>?];
  try {
    return { connection: await preferred.connect(), address: preferred.address };
  } catch (error) {
    const noTls = /does not support SSL/.test(errorMessage(error));
    // 28000: pg_hba.conf has no entry for this kind of connection.
    if (fallback === undefined || !(noTls || sqlState(error) === '28000'))
      throw classifyError(error, preferred.address, 'connect');
    const connection = await fallback.connect().catch((fallbackError: unknown) => {
      const relevantError = /does not support SSL/.test(errorMessage(fallbackError)) ? error : fallbackError;
      throw classifyError(relevantError, fallback.address, 'connect');
    });
    routes.splice(0, 2, fallback, preferred);
    return { connection, address: fallback.address };
  }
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

async function loadTlsOptions(
  ssl: ConnectionUrl['ssl'],
  allowedPaths: AllowedPaths,
): Promise<ConnectionOptions> {
  const readFile = (path: string): Promise<Buffer> => readAllowedFile(path, allowedPaths);
  const options: ConnectionOptions = { rejectUnauthorized: ssl.mode.startsWith('verify') };
  if (ssl.mode === 'disable') return options;
  if (ssl.mode === 'verify-ca') options.checkServerIdentity = () => undefined;
  try {
    if (ssl.rootCertFile !== undefined) options.ca = await readFile(ssl.rootCertFile);
    if (ssl.certFile !== undefined) options.cert = await readFile(ssl.certFile);
    if (ssl.keyFile === undefined) return options;
    const key = await readFile(ssl.keyFile);
    const passphrase = ssl.keyPassword === undefined ? {} : { passphrase: ssl.keyPassword };
    if (/\.(?:p12|pfx)$/.test(ssl.keyFile)) return { ...options, ...passphrase, pfx: key };
    // The JDBC driver expects PKCS #8 in DER form, and libpq expects PEM.
    const format = key.includes('-----BEGIN') ? 'pem' : 'der';
    const parsed = createPrivateKey({ key, format, type: 'pkcs8', ...passphrase });
    return { ...options, key: parsed.export({ format: 'pem', type: 'pkcs8' }) };
  } catch (error) {
    throw new ConnectorFailure(
      `Cannot load sslrootcert, sslcert or sslkey of "connection.url": ${errorMessage(error)}`,
      { cause: error },
    );
  }
}

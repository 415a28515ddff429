// A single connection to a PostgreSQL server that is not a standby. The connection cannot be reused after a
// failure.
//
// Errors are classified by SQLSTATE, never by their messages, which are localized.
//
// Lists of byte strings are sent in PostgreSQL's binary `bytea[]` format, which avoids escaping. All numbers
// are big-endian int32:
//
//   dimensions 1 | has nulls 0 | element type 17 | count | lower bound 1 | length, bytes | length, bytes ...
//
// Invariants:
// - The connection has a server session to itself, for its settings, prepared statements, advisory lock and
//   LISTEN. A pooler that shares its sessions is refused before anything is set.
// - A statement succeeds only after the server, and its synchronous standby if any, has committed. If the
//   wait for the standby is canceled, PostgreSQL reports success and only sends a notice. This module then
//   throws a DatabaseError with code `OUTCOME_UNKNOWN`.
import {
  type CheckedConnection,
  connectToServer,
  enforceChannelBinding,
  findTlsAdvice,
  hasOwnSession,
  type PostgresServer,
  SHARED_SESSION_ADVICE,
  withholdApplicationName,
} from '@moldau/postgres';
import type { Clock } from '@moldau/runtime';
import { Client, type ClientConfig, type CustomTypesConfig, type QueryResult, types } from 'pg';
import {
  type Connection,
  DatabaseError,
  type DatabaseErrorCode,
  DISK_FULL,
  type SqlValue,
  type Statement,
} from './database.ts';
import { sendLargeParametersDirectly } from './large-parameters.ts';
import { INSTANCE, type ServerGate } from './server-gate.ts';

const HEADER_BYTES = 20;
const BYTEA = 17;

/** Connection errors that need an operator: wrong credentials, missing permission or an unknown database. */
const PERMANENT_CONNECT_ERRORS = /^(28|3D|42501)/;

/** One way to connect to a server. */
interface Route {
  readonly server: PostgresServer;
  readonly config: ClientConfig;
}

export interface ConnectionConfig {
  /** The last password from the password file that the server accepted. Connecting updates it. */
  acceptedPassword?: string | undefined;
  readonly schema: string;
  readonly clock: Clock;
  /** The connect timeout. */
  readonly connectMs: number;
  /** The server-side statement timeout. The client waits one second longer. */
  readonly statementMs: number;
  readonly gate?: ServerGate | undefined;
}

/**
 * How long a transaction can be idle before the server rolls it back. A process that pauses inside a
 * transaction blocks other processes.
 */
const IDLE_IN_TRANSACTION_MS = 3000;
const CLIENT_TIMEOUT_MARGIN_MS = 1000;
const KEEP_ALIVE_AFTER_MS = 10_000;

/**
 * Sets synchronous_commit for the session, so that a config reload cannot weaken it. The value is `on`,
 * unless the server, database or role is configured with `remote_apply` (see `reset_val`). That value is
 * kept, because it is stronger than `on`.
 */
const SET_SYNCHRONOUS_COMMIT = `set_config('synchronous_commit', (
  select case reset_val when 'remote_apply' then reset_val else 'on' end
  from pg_settings where name = 'synchronous_commit'), false)`;
const REFRESH_SYNCHRONOUS_COMMIT = { name: '', text: `select ${SET_SYNCHRONOUS_COMMIT}` };
/**
 * How often a session runs `SET_SYNCHRONOUS_COMMIT` again, so that it notices when the server is switched to
 * `remote_apply`.
 */
const REFRESH_INTERVAL_MS = 10_000;

const BEGIN_SESSION = {
  name: '',
  text: `select set_config('search_path', $1, false), set_config('statement_timeout', $2, false),
    set_config('idle_in_transaction_session_timeout', $3, false),
    set_config('default_transaction_isolation', 'read committed', false),
    set_config('application_name', $4, false),
    -- A plan's estimated cost grows with the tables, until each execution would be compiled.
    set_config('jit', 'off', false),
    set_config('bytea_output', 'hex', false), ${SET_SYNCHRONOUS_COMMIT}, pg_is_in_recovery() as standby,
    ${INSTANCE} as instance`,
};
const COMMIT = { name: '', text: 'commit' };
/**
 * The server routine that reports a canceled wait for the standby. Unlike the message text, this name is not
 * localized.
 */
const SYNC_REP_WAIT_ROUTINE = 'SyncRepWaitForLSN';
/**
 * The SQLSTATE for a write on a standby. The connection is then closed, so that the next connection can find
 * the new primary.
 */
const READ_ONLY = '25006';
/** A standby rejects every statement while `default_transaction_isolation` is `serializable`. */
const SERIALIZABLE_ON_STANDBY = '0A000';
const INVALID_PASSWORD = '28P01';

/** @throws DatabaseError */
export async function connectPostgres(
  server: PostgresServer,
  config: ConnectionConfig,
  ordered: boolean,
): Promise<Connection> {
  try {
    return await connectToServer(server, (route) =>
      connectWithPasswordFile({ server, config: route }, config, ordered),
    );
  } catch (error) {
    throw connectionError(server.name, error);
  }
}

function encodeByteArrays(list: readonly Uint8Array[]): Buffer {
  const size = list.reduce((sum, bytes) => sum + 4 + bytes.length, HEADER_BYTES);
  const encoded = Buffer.allocUnsafe(size);
  let at = 0;
  for (const value of [1, 0, BYTEA, list.length, 1]) at = encoded.writeInt32BE(value, at);
  for (const bytes of list) {
    at = encoded.writeInt32BE(bytes.length, at);
    encoded.set(bytes, at);
    at += bytes.length;
  }
  return encoded;
}

/** Error codes by SQLSTATE prefix. The longest matching prefix wins. Unlisted states are `NON_RETRIABLE`. */
const CODES_BY_SQLSTATE: Readonly<Record<string, DatabaseErrorCode>> = {
  // The connection or server failed during the statement, possibly after the commit.
  '08': 'OUTCOME_UNKNOWN',
  '57P': 'OUTCOME_UNKNOWN',
  '40003': 'OUTCOME_UNKNOWN',
  // Serialization failure, deadlock, lock timeout, or a statement that must be prepared again.
  '40': 'CONFLICT',
  '55P03': 'CONFLICT',
  '26000': 'CONFLICT',
  // The server is out of memory, disk space or connections, had an I/O error, hit a timeout, or has become a
  // standby.
  '53': 'UNAVAILABLE',
  '58': 'UNAVAILABLE',
  '57014': 'UNAVAILABLE',
  '25006': 'UNAVAILABLE',
  '25P03': 'UNAVAILABLE',
};

/** Returns the SQLSTATE if the error came from the server. */
function getSqlState(error: unknown): string | undefined {
  const code = (error as { code?: unknown } | null)?.code;
  // Node's own codes, such as EPIPE, contain no digits.
  return typeof code === 'string' && /^(?=.*\d)[0-9A-Z]{5}$/.test(code) ? code : undefined;
}

/** Classifies the error of a statement that was sent. */
export function statementError(database: string, statement: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = getSqlState(error);
  const code =
    sqlState === undefined || mayBePanic(sqlState, error) ? 'OUTCOME_UNKNOWN' : classifySqlState(sqlState);
  const subject = statement === '' ? 'a statement' : `the statement ${statement}`;
  const outcome = sqlState === undefined ? 'got no response' : 'failed';
  // If half of a page still fits, PostgreSQL's message is only "wrote only 4096 of 8192 bytes".
  const advice = sqlState === DISK_FULL ? ". Check the server's free disk space." : '';
  const message = `${subject} ${outcome} at PostgreSQL ${database}: ${errorText(error)}${advice}`;
  return new DatabaseError(code, message, { cause: error, sqlState });
}

/**
 * A server that cannot write its WAL panics with the SQLSTATE of an ordinary I/O error, and the commit can be
 * durable. The severity is localized, so an error of a table's file is also recognized by its source file.
 */
function mayBePanic(sqlState: string, error: unknown): boolean {
  const { severity = 'ERROR', file } = error as { severity?: string; file?: string };
  return /^5[38]/.test(sqlState) && severity !== 'ERROR' && file !== 'md.c';
}

/** Classifies the error of a connection attempt. */
export function connectionError(database: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = getSqlState(error);
  const tlsAdvice = findTlsAdvice(error);
  // An operator can repair the server's certificate while the broker runs.
  if (tlsAdvice !== undefined) {
    const message = `Cannot use TLS with PostgreSQL ${database}: ${errorText(error)}. ${tlsAdvice}`;
    return new DatabaseError('UNAVAILABLE', message, { cause: error });
  }
  const isPermanent = sqlState !== undefined && PERMANENT_CONNECT_ERRORS.test(sqlState);
  return new DatabaseError(
    isPermanent ? 'NON_RETRIABLE' : 'UNAVAILABLE',
    `PostgreSQL ${database} ${isPermanent ? 'refused the connection' : 'is unreachable'}: ${errorText(error)}`,
    { cause: error, sqlState },
  );
}

function classifySqlState(sqlState: string): DatabaseErrorCode {
  return (
    CODES_BY_SQLSTATE[sqlState] ??
    CODES_BY_SQLSTATE[sqlState.slice(0, 3)] ??
    CODES_BY_SQLSTATE[sqlState.slice(0, 2)] ??
    'NON_RETRIABLE'
  );
}

/**
 * Returns the error's message. If all addresses of a host name fail, Node throws an AggregateError with an
 * empty message, so the messages of its inner errors are joined.
 */
function errorText(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') return error.errors.map(errorText).join('; ');
  return error instanceof Error ? error.message : String(error);
}

/**
 * Falls back to the last accepted password if the server rejects the one in the password file. An operator
 * can then update the file before the server, so that no connection fails during a rotation.
 */
async function connectWithPasswordFile(
  route: Route,
  config: ConnectionConfig,
  ordered: boolean,
): Promise<Connection> {
  const readFile = route.config.password as string | ((connection?: object) => Promise<string>) | undefined;
  if (typeof readFile !== 'function') return await connectTo(route, config, ordered);
  const connectWith = (password: string | typeof readFile): Promise<Connection> =>
    connectTo({ ...route, config: { ...route.config, password } }, config, ordered);
  let current: string | undefined;
  try {
    const connection = await connectWith(async (parameters) => (current = await readFile(parameters)));
    config.acceptedPassword = current;
    return connection;
  } catch (error) {
    const { acceptedPassword = current } = config;
    if (getSqlState(error) !== INVALID_PASSWORD || acceptedPassword === current) throw error;
    return await connectWith(acceptedPassword!);
  }
}

async function connectTo(
  route: Route,
  connectionConfig: ConnectionConfig,
  ordered: boolean,
): Promise<Connection> {
  const { name } = route.server;
  const open = (): Promise<PostgresConnection> => openConnection(route, connectionConfig, ordered);
  const connection = await open();
  try {
    if (!(await hasOwnSession(route.server, connection, open)))
      throw new DatabaseError('NON_RETRIABLE', `PostgreSQL ${name} ${SHARED_SESSION_ADVICE}`);
    const { schema, statementMs } = connectionConfig;
    const [session] = await connection
      .query<{ standby: boolean; instance: string }>(BEGIN_SESSION, [
        schema,
        statementMs,
        IDLE_IN_TRANSACTION_MS,
        route.config.application_name ?? '',
      ])
      .catch((error: DatabaseError) => {
        if (error.sqlState !== SERIALIZABLE_ON_STANDBY) throw error;
        return [];
      });
    if (session?.standby !== false) {
      throw new DatabaseError(
        'UNAVAILABLE',
        `PostgreSQL ${name} is a read-only standby. Put the primary in the URL, or list all servers: ` +
          'a:5432,b:5432.',
      );
    }
    await connectionConfig.gate?.pass(connection, session.instance);
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

/** Connects, and runs no statement. */
async function openConnection(
  { server, config }: Route,
  connectionConfig: ConnectionConfig,
  ordered: boolean,
): Promise<PostgresConnection> {
  const client = new Client({
    ...config,
    pipeline: ordered,
    keepAliveInitialDelayMillis: KEEP_ALIVE_AFTER_MS,
    connectionTimeoutMillis: connectionConfig.connectMs,
    types: PARSERS,
  });
  enforceChannelBinding(client, config);
  sendLargeParametersDirectly(client);
  withholdApplicationName(client);
  const connection = new PostgresConnection(server.name, client, connectionConfig, ordered);
  try {
    await client.connect();
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

class PostgresConnection implements Connection, CheckedConnection {
  readonly #database: string;
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #pipelined: boolean;
  #refreshedAtMs: number;
  readonly #endCallbacks: (() => void)[] = [];
  #ended = false;
  #standbyWaitCanceled = false;
  isDestroyed = false;

  constructor(
    database: string,
    client: Client,
    { clock, statementMs }: ConnectionConfig,
    pipelined: boolean,
  ) {
    this.#clock = clock;
    this.#timeoutMs = statementMs + CLIENT_TIMEOUT_MARGIN_MS;
    this.#pipelined = pipelined;
    this.#refreshedAtMs = clock.monotonic();
    this.#database = database;
    this.#client = client;
    // The error need not be reported here, because pg also rejects the pending queries with it.
    client.on('error', () => this.close());
    client.on('end', () => this.close());
    client.on('notice', ({ routine }) => {
      if (routine === SYNC_REP_WAIT_ROUTINE) this.#standbyWaitCanceled = true;
    });
  }

  get ended(): boolean {
    return this.#ended;
  }

  async query<Row extends object>(
    statement: Statement,
    values: readonly SqlValue[] = [],
  ): Promise<readonly Row[]> {
    if (this.#clock.monotonic() - this.#refreshedAtMs >= REFRESH_INTERVAL_MS) {
      this.#refreshedAtMs = this.#clock.monotonic();
      const refresh = this.#run(REFRESH_SYNCHRONOUS_COMMIT, []);
      // On a pipelined connection, do not await the refresh, because later statements could overtake this
      // call's statement. If the refresh fails, the previous synchronous_commit value stays in effect.
      if (this.#pipelined) refresh.catch(() => {});
      else await refresh;
    }
    const result = await this.#run(statement, values);
    // A multi-statement text returns several results, which no caller needs.
    return Array.isArray(result) ? [] : (result.rows as Row[]);
  }

  get client(): Client {
    return this.#client;
  }

  run(text: string): Promise<QueryResult> {
    return this.#run({ name: '', text }, []);
  }

  async commit(): Promise<void> {
    const { command } = await this.#run(COMMIT, []);
    if (command === 'COMMIT') return;
    throw new DatabaseError(
      'NON_RETRIABLE',
      'The transaction was rolled back because one of its statements failed.',
    );
  }

  onEnded(callback: () => void): void {
    if (this.#ended) callback();
    else this.#endCallbacks.push(callback);
  }

  onNotification(callback: () => void): void {
    this.#client.on('notification', callback);
  }

  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    // The promise of `end` never rejects.
    void this.#client.end();
    for (const callback of this.#endCallbacks) callback();
  }

  destroy(): void {
    this.isDestroyed = true;
    // A graceful close would wait for the statements in flight.
    this.#client.connection.stream.destroy();
    this.close();
  }

  async #run(statement: Statement, values: readonly SqlValue[]): Promise<QueryResult> {
    if (this.#ended) {
      throw new DatabaseError('UNAVAILABLE', `The connection to PostgreSQL ${this.#database} is closed.`);
    }
    try {
      const result = await this.#send(statement, values.map(encodeParameter));
      if (!this.#standbyWaitCanceled) return result;
      throw new Error('the wait for the synchronous standby was canceled');
    } catch (error) {
      const sqlState = getSqlState(error);
      if (sqlState === undefined || sqlState === READ_ONLY) this.close();
      throw statementError(this.#database, statement.name, error);
    }
  }

  /**
   * Does not use pg's promises or its `query_timeout`. Both assign a function literal to a property, and V8
   * allocates such a function in the old generation. It would keep the statement's parameters and rows alive
   * until the next major garbage collection, and every minor collection would have to copy them.
   */
  #send({ name, text, limitMs = this.#timeoutMs }: Statement, values: unknown[]): Promise<QueryResult> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(limitMs, () => {
        reject(new Error(`timed out after ${limitMs} ms`));
        this.destroy();
      });
      this.#client.query({ name, text, values }, (error: Error | null, result: QueryResult) => {
        timer.cancel();
        if (error) reject(error);
        else resolve(result);
      });
    });
  }
}

function encodeParameter(value: SqlValue): unknown {
  if (!Array.isArray(value)) return value;
  const list = value as readonly unknown[];
  if (list[0] instanceof Uint8Array) return encodeByteArrays(list as readonly Uint8Array[]);
  // Format number arrays here. pg checks every element for quoting, which is slow for a commit of 1,000
  // partitions.
  if (typeof list[0] !== 'number') return list;
  return `{${(list as readonly (number | null)[]).map((item) => item ?? 'NULL').join(',')}}`;
}

/** The type OIDs of int8 and numeric, which pg would return as strings. */
const NUMBER_TYPES: ReadonlySet<number> = new Set([20, 1700]);
const NUMBER_ARRAY_TYPES: ReadonlySet<number> = new Set([1016, 1231]);

const PARSERS: CustomTypesConfig = {
  getTypeParser: ((type: Parameters<typeof types.getTypeParser>[0], format?: 'text') => {
    if (NUMBER_TYPES.has(type)) return Number;
    if (NUMBER_ARRAY_TYPES.has(type)) return parseNumberArray;
    return types.getTypeParser(type, format);
  }) as CustomTypesConfig['getTypeParser'],
};

/** Parses a one-dimensional array such as `{1,2,NULL}`. */
function parseNumberArray(text: string): (number | null)[] {
  const list = text.slice(1, -1);
  return list === '' ? [] : list.split(',').map((item) => (item === 'NULL' ? null : Number(item)));
}

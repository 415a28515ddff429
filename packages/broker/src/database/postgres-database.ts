// The PostgreSQL implementation of `Database`. It uses a small pool for statements and transactions, plus a
// dedicated connection for each ordered pipeline and each notification listener.
//
// The pg libraries are imported on first use, so a broker in local mode does not load them.
import type { Clock } from '@moldau/runtime';
import { NotificationListener } from './bell.ts';
import { checkConnections, type ConnectionLimit } from './connection-check.ts';
import { ConnectionPool } from './connection-pool.ts';
import type { Connect, Connection } from './connection.ts';
import {
  DatabaseError,
  type Database,
  type OrderedQueries,
  type Queries,
  type Statement,
  type SqlValue,
} from './database.ts';

export interface PostgresOptions {
  /** `postgres://user@host:port/database`. Several hosts may be separated by commas. */
  readonly url: string;
  readonly clock: Clock;
  /**
   * The schema that holds all tables: a lowercase letter, then lowercase letters, digits and `_`. Default
   * `moldau`.
   */
  readonly schema?: string;
  /** The pool size, excluding dedicated connections. Default 5. */
  readonly connections?: number;
  /** The connect timeout. Default 3,000. */
  readonly connectMs?: number;
  /** The default statement timeout. Default 8,000. */
  readonly statementMs?: number;
}

const SCHEMA = /^[a-z][a-z0-9_]{0,62}$/;
/** The maximum number of attempts for a transaction that keeps conflicting. */
const ATTEMPTS = 10;
const STATEMENT_MS = 8000;
const BEGIN = { name: '', text: 'begin' };
const ROLLBACK = { name: '', text: 'rollback' };

/**
 * Connects once to verify the options.
 * @throws DatabaseError
 */
export async function openPostgres(options: PostgresOptions): Promise<Database> {
  const { clock, connections = 5, statementMs = STATEMENT_MS } = options;
  const { name, connect } = await createConnector(options);
  const pool = new ConnectionPool(clock, connect, { connections, waitMs: statementMs });
  await pool.use(async () => undefined);
  return new PostgresDatabase(name, clock, connect, pool);
}

/**
 * Checks the server's connection limit and pooler mode. Call this before `openPostgres`.
 * @throws DatabaseError
 */
export async function checkPostgresConnections(options: PostgresOptions): Promise<ConnectionLimit> {
  const { name, connect } = await createConnector(options);
  return checkConnections(name, connect);
}

async function createConnector(options: PostgresOptions): Promise<{ name: string; connect: Connect }> {
  const { url, clock, schema = 'moldau', connectMs = 3000, statementMs = STATEMENT_MS } = options;
  if (!SCHEMA.test(schema)) {
    throw new DatabaseError(
      'REFUSED',
      `Invalid schema name "${schema}". Use a lowercase letter followed by lowercase letters, digits or _.`,
    );
  }
  const { parsePostgresUrl } = await import('./postgres-address.ts');
  const { connectPostgres } = await import('./postgres-connection.ts');
  const addresses = await parsePostgresUrl(url);
  const config = { schema, clock, connectMs, statementMs };
  const connect: Connect = (ordered) => connectPostgres(addresses, config, ordered);
  return { name: addresses.map(({ name }) => name).join(','), connect };
}

class PostgresDatabase implements Database {
  readonly name: string;
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #pool: ConnectionPool;
  readonly #dedicated = new Set<{ close(): void }>();

  constructor(name: string, clock: Clock, connect: Connect, pool: ConnectionPool) {
    this.name = name;
    this.#clock = clock;
    this.#connect = connect;
    this.#pool = pool;
  }

  query<Row extends object>(statement: Statement, values?: readonly SqlValue[]): Promise<readonly Row[]> {
    return this.#pool.use((connection) => connection.query<Row>(statement, values));
  }

  async transaction<Result>(work: (queries: Queries) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#pool.use((connection) => inTransaction(connection, work));
      } catch (error) {
        const shouldRetry = error instanceof DatabaseError && error.code === 'CONFLICT' && attempt < ATTEMPTS;
        if (!shouldRetry) throw error;
      }
    }
  }

  ordered(): OrderedQueries {
    const queries = new OrderedConnection(this.#connect);
    this.#dedicated.add(queries);
    return queries;
  }

  listen(channel: string, onNotification: () => void): () => void {
    const listener = new NotificationListener(this.#clock, this.#connect, channel, onNotification);
    this.#dedicated.add(listener);
    return () => {
      this.#dedicated.delete(listener);
      listener.close();
    };
  }

  async close(): Promise<void> {
    this.#pool.close();
    for (const connection of this.#dedicated) connection.close();
  }
}

async function inTransaction<Result>(
  connection: Connection,
  work: (queries: Queries) => Promise<Result>,
): Promise<Result> {
  let result: Result;
  try {
    await connection.query(BEGIN);
    result = await work(connection);
  } catch (error) {
    await connection.query(ROLLBACK).catch(() => connection.close());
    // COMMIT was never sent, so the transaction definitely had no effect.
    if (!(error instanceof DatabaseError) || error.code !== 'UNKNOWN') throw error;
    throw new DatabaseError('UNAVAILABLE', error.message, { cause: error, sqlState: error.sqlState });
  }
  await connection.commit();
  return result;
}

/** Executes statements in order on a dedicated connection, and reconnects after a failure. */
class OrderedConnection implements OrderedQueries {
  readonly #connect: Connect;
  #connection: Promise<Connection> | undefined;
  #closed = false;

  constructor(connect: Connect) {
    this.#connect = connect;
  }

  async query<Row extends object>(statement: Statement, values?: readonly SqlValue[]): Promise<readonly Row[]> {
    if (this.#closed) throw new DatabaseError('UNAVAILABLE', 'The connection was closed.');
    this.#connection ??= this.#open();
    // Every call awaits the same promise, even if it is already resolved, so that no call overtakes another.
    const connection = await this.#connection;
    return connection.query<Row>(statement, values);
  }

  close(): void {
    this.#closed = true;
    this.#connection?.then(
      (connection) => connection.close(),
      () => undefined,
    );
  }

  #open(): Promise<Connection> {
    const reset = (): void => {
      this.#connection = undefined;
    };
    const opening = this.#connect(true).then((connection) => {
      connection.onEnded(reset);
      return connection;
    });
    opening.catch(reset);
    return opening;
  }
}

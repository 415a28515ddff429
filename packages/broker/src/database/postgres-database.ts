// PostgreSQL as a `Database`: a few connections for single statements and transactions, one for each order of statements, one for each bell.
//
// The libraries are loaded when a database is opened, so that a broker without one neither waits for them nor has them in memory.
import type { Clock } from '@moldau/runtime';
import { Bell } from './bell.ts';
import { checkConnections, type ConnectionLimit } from './connection-check.ts';
import { ConnectionPool } from './connection-pool.ts';
import type { Connect, Connection } from './connection.ts';
import {
  DatabaseError,
  type Database,
  type OrderedQueries,
  type Queries,
  type Statement,
  type Value,
} from './database.ts';

export interface PostgresOptions {
  /** `postgres://user@host:port/database`, see postgres-address.ts. */
  readonly url: string;
  readonly clock: Clock;
  /** Where all tables lie; a letter, then letters, digits and `_`. Default `moldau`. */
  readonly schema?: string;
  /** At most so many at once for statements and transactions; orders and bells have their own. Default 5. */
  readonly connections?: number;
  /** For a connection to be made. Default 3,000. */
  readonly connectMs?: number;
  /** For a statement without a limit of its own. Default 8,000. */
  readonly statementMs?: number;
}

const SCHEMA = /^[a-z][a-z0-9_]{0,62}$/;
/** Others can only come in between so often before something is wrong. */
const ATTEMPTS = 10;
const STATEMENT_MS = 8000;
const BEGIN = { name: '', text: 'begin' };
const ROLLBACK = { name: '', text: 'rollback' };

/** Connects once, to find out whether that works. @throws DatabaseError (rejects) */
export async function openPostgres(options: PostgresOptions): Promise<Database> {
  const { clock, connections = 5, statementMs = STATEMENT_MS } = options;
  const { name, connect } = await createConnector(options);
  const pool = new ConnectionPool(clock, connect, { connections, waitMs: statementMs });
  await pool.use(async () => undefined);
  return new PostgresDatabase(name, clock, connect, pool);
}

/** Runs the checks of connection-check.ts. Call it before `openPostgres`. @throws DatabaseError (rejects) */
export async function checkPostgresConnections(options: PostgresOptions): Promise<ConnectionLimit> {
  const { name, connect } = await createConnector(options);
  return checkConnections(name, connect);
}

async function createConnector(options: PostgresOptions): Promise<{ name: string; connect: Connect }> {
  const { url, clock, schema = 'moldau', connectMs = 3000, statementMs = STATEMENT_MS } = options;
  if (!SCHEMA.test(schema)) {
    throw new DatabaseError(
      'REFUSED',
      `The schema "${schema}" cannot be used: a letter, then small letters, digits and _ are.`,
    );
  }
  const { postgresAddresses } = await import('./postgres-address.ts');
  const { connectPostgres } = await import('./postgres-connection.ts');
  const addresses = await postgresAddresses(url);
  const settings = { schema, clock, connectMs, statementMs };
  const connect: Connect = (ordered) => connectPostgres(addresses, settings, ordered);
  return { name: addresses.map(({ name }) => name).join(','), connect };
}

class PostgresDatabase implements Database {
  readonly name: string;
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #pool: ConnectionPool;
  readonly #others = new Set<{ close(): void }>();

  constructor(name: string, clock: Clock, connect: Connect, pool: ConnectionPool) {
    this.name = name;
    this.#clock = clock;
    this.#connect = connect;
    this.#pool = pool;
  }

  query<Row extends object>(statement: Statement, values?: readonly Value[]): Promise<readonly Row[]> {
    return this.#pool.use((connection) => connection.query<Row>(statement, values));
  }

  async transaction<Result>(work: (queries: Queries) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#pool.use((connection) => inTransaction(connection, work));
      } catch (error) {
        const again = error instanceof DatabaseError && error.code === 'CONFLICT' && attempt < ATTEMPTS;
        if (!again) throw error;
      }
    }
  }

  ordered(): OrderedQueries {
    const queries = new OrderedConnection(this.#connect);
    this.#others.add(queries);
    return queries;
  }

  listen(channel: string, heard: () => void): () => void {
    const bell = new Bell(this.#clock, this.#connect, channel, heard);
    this.#others.add(bell);
    return () => {
      this.#others.delete(bell);
      bell.close();
    };
  }

  async close(): Promise<void> {
    this.#pool.close();
    for (const other of this.#others) other.close();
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
    // The commit was never asked for, so it is known that nothing was done.
    if (!(error instanceof DatabaseError) || error.code !== 'UNKNOWN') throw error;
    throw new DatabaseError('UNAVAILABLE', error.message, { cause: error, sqlState: error.sqlState });
  }
  await connection.commit();
  return result;
}

/** Statements in order, on one connection after the other. */
class OrderedConnection implements OrderedQueries {
  readonly #connect: Connect;
  #connection: Promise<Connection> | undefined;
  #closed = false;

  constructor(connect: Connect) {
    this.#connect = connect;
  }

  async query<Row extends object>(statement: Statement, values?: readonly Value[]): Promise<readonly Row[]> {
    if (this.#closed) throw new DatabaseError('UNAVAILABLE', 'The connection was closed.');
    this.#connection ??= this.#open();
    // Each waits on the same promise, also when it is fulfilled already, so that none gets ahead.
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
    const forget = (): void => {
      this.#connection = undefined;
    };
    const opening = this.#connect(true).then((connection) => {
      connection.onEnded(forget);
      return connection;
    });
    opening.catch(forget);
    return opening;
  }
}

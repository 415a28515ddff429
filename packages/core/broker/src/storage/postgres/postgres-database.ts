// The PostgreSQL implementation of `Database`. It uses a small pool for statements and transactions, plus a
// dedicated connection for each ordered pipeline and each notification listener.
//
// The pg libraries are imported on first use, so a broker in local mode does not load them.
//
// Invariants:
// - A notification listener's callback also runs after every connect, in case a notification was missed while
//   disconnected.
// - Waiting for a pooled connection times out.
// - When a pooled connection fails, all idle connections are closed too. Their server is probably down, and a
//   caller that took one of them would have to wait for a timeout.
import type { Clock, Timer } from '@moldau/runtime';
import { checkConnections, type ConnectionLimit } from './connection-check.ts';
import {
  type Connect,
  type Connection,
  type Database,
  DatabaseError,
  type OrderedQueries,
  type Queries,
  type SqlValue,
  type Statement,
} from './database.ts';
import type { PoolUsage, PostgresMetrics } from './postgres-metrics.ts';
import { PrimaryFinder } from './primary-finder.ts';
import { INSTANCE, type ServerGate } from './server-gate.ts';

const RETRY_MS = 500;
const PING_INTERVAL_MS = 10_000;
const PING = { name: 'still_there', text: 'select 1 as one', limitMs: 3000 };

const IDLE_TIMEOUT_MS = 60_000;

const SLOW_STATEMENT_MS = 300_000;
const ALLOW_SLOW: Statement = { name: '', text: `set local statement_timeout = ${SLOW_STATEMENT_MS}` };

export interface PostgresOptions {
  /** `postgres://user@host:port/database`. To list several hosts, separate them with commas. */
  readonly url: string;
  readonly clock: Clock;
  /**
   * The schema that holds all tables: a lowercase letter, then lowercase letters, digits and `_`. Default
   * `moldau`.
   */
  readonly schema?: string;
  /** The pool size, excluding dedicated connections. Default 5. */
  readonly connections?: number;
  /** The connect timeout in milliseconds. The URL can shorten it. Default 3,000. */
  readonly connectMs?: number;
  /** The default statement timeout in milliseconds. Default 8,000. */
  readonly statementMs?: number;
  readonly metrics?: PostgresMetrics;
  /** Checks each new server instance before it is used. */
  readonly gate?: ServerGate;
  /** Receives the names of the URL's parameters that have no effect, if there are any. */
  readonly onIgnoredParameters?: (names: readonly string[]) => void;
}

const SCHEMA = /^[a-z][a-z0-9_]{0,62}$/;
/** The maximum number of attempts for a transaction that keeps conflicting. */
const MAX_ATTEMPTS = 10;
const STATEMENT_MS = 8000;
const BEGIN = { name: '', text: 'begin' };
const IDENTIFY = { name: '', text: `select ${INSTANCE} as instance` };
const ROLLBACK = { name: '', text: 'rollback' };

/**
 * Opens the database. Connects once to verify the options.
 * @throws DatabaseError
 */
export async function openPostgres(options: PostgresOptions): Promise<Database> {
  const { clock, connections = 5, statementMs = STATEMENT_MS, metrics, gate } = options;
  const { name, connect } = await createConnectFunction(options);
  const onTimeout = (error: DatabaseError): void => metrics?.recordError(error);
  const pool = new ConnectionPool(clock, connect, { connections, waitMs: statementMs, onTimeout, gate });
  if (metrics !== undefined) metrics.pool = pool;
  await pool.use(async () => undefined);
  return new PostgresDatabase(name, clock, connect, pool);
}

/**
 * Subscribes to one LISTEN/NOTIFY channel on a dedicated connection, and reconnects when that connection
 * fails. A periodic ping detects a connection that has died silently.
 */
export class NotificationListener {
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #channel: string;
  readonly #onNotification: () => void;
  #connection: Connection | undefined;
  #timer: Timer | undefined;
  #closed = false;

  constructor(clock: Clock, connect: Connect, channel: string, onNotification: () => void) {
    this.#clock = clock;
    this.#connect = connect;
    this.#channel = channel;
    this.#onNotification = onNotification;
    void this.#connectAndListen();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#connection?.close();
  }

  /** Opens a connection and subscribes to the channel. On failure, schedules a retry instead of rejecting. */
  async #connectAndListen(): Promise<void> {
    try {
      const connection = await this.#connect(false);
      this.#connection = connection;
      connection.onNotification(() => this.#onNotification());
      connection.onEnded(() => this.#scheduleReconnect());
      if (this.#closed) connection.close();
      else {
        await connection.query({ name: '', text: `listen "${this.#channel}"` });
        this.#onNotification();
        this.#schedulePing(connection);
      }
    } catch {
      // Notifications only reduce latency, so retry silently. Other code that uses the database reports the
      // outage.
      if (this.#connection === undefined) this.#scheduleReconnect();
      else this.#connection.close();
    }
  }

  #scheduleReconnect(): void {
    this.#connection = undefined;
    this.#timer?.cancel();
    if (!this.#closed) this.#timer = this.#clock.setTimer(RETRY_MS, () => void this.#connectAndListen());
  }

  #schedulePing(connection: Connection): void {
    if (connection.ended) return;
    this.#timer = this.#clock.setTimer(PING_INTERVAL_MS, () => {
      connection.query(PING).then(
        () => this.#schedulePing(connection),
        () => connection.close(),
      );
    });
  }
}

interface IdleConnection {
  readonly connection: Connection;
  readonly since: number;
}

export interface PoolConfig {
  readonly connections: number;
  /** How long to wait for a free connection. */
  readonly waitMs: number;
  /** Called when such a wait times out. */
  readonly onTimeout?: (error: DatabaseError) => void;
  readonly gate?: ServerGate | undefined;
}

/**
 * Provides the connections for statements and transactions. Connections are opened on demand and closed when
 * unused, because each one costs PostgreSQL a process.
 */
export class ConnectionPool {
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #config: PoolConfig;
  /**
   * Idle connections. The most recently used one is reused first, so that surplus connections reach the idle
   * timeout.
   */
  readonly #idle: IdleConnection[] = [];
  /**
   * Callers that wait for a connection, in FIFO order. A caller receives either a connection or undefined.
   * Undefined means that a slot was freed and the caller must open a new connection.
   */
  readonly #waiting = new Set<(connection: Connection | undefined) => void>();
  /** Slots in use, including connections that are being opened. */
  #usedSlots = 0;
  #closed = false;

  constructor(clock: Clock, connect: Connect, config: PoolConfig) {
    this.#clock = clock;
    this.#connect = connect;
    this.#config = config;
  }

  get usage(): PoolUsage {
    const idle = this.#idle.length;
    return { busy: this.#usedSlots - idle, idle, max: this.#config.connections, waiting: this.#waiting.size };
  }

  /**
   * Runs `work` with a pooled connection.
   * @throws DatabaseError `UNAVAILABLE` if no connection is available, or the error from `work`
   */
  async use<Result>(work: (connection: Connection) => Promise<Result>): Promise<Result> {
    const endWaiting = this.#config.gate?.beginWaiting();
    const connection = await this.#acquire();
    try {
      endWaiting?.();
      return await work(connection);
    } finally {
      this.#release(connection);
    }
  }

  close(): void {
    this.#closed = true;
    this.#dropIdle();
  }

  async #acquire(): Promise<Connection> {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (!idle.connection.ended) return idle.connection;
      this.#usedSlots -= 1;
    }
    if (this.#usedSlots === this.#config.connections) return (await this.#wait()) ?? this.#open();
    this.#usedSlots += 1;
    return this.#open();
  }

  /** Opens a connection in a slot that the caller holds. */
  async #open(): Promise<Connection> {
    try {
      if (this.#closed) throw new DatabaseError('UNAVAILABLE', 'The connection pool is closed.');
      return await this.#connect(false);
    } catch (error) {
      this.#handOver(undefined);
      throw error;
    }
  }

  #release(connection: Connection): void {
    if (connection.ended || this.#closed) {
      connection.close();
      this.#dropIdle();
      this.#handOver(undefined);
    } else this.#handOver(connection);
  }

  #handOver(connection: Connection | undefined): void {
    const [next] = this.#waiting;
    if (next !== undefined) next(connection);
    else if (connection !== undefined) this.#addIdle(connection);
    else this.#usedSlots -= 1;
  }

  #addIdle(connection: Connection): void {
    const now = this.#clock.monotonic();
    this.#idle.push({ connection, since: now });
    const [oldest] = this.#idle;
    if (oldest === undefined || now - oldest.since < IDLE_TIMEOUT_MS) return;
    this.#idle.shift();
    this.#usedSlots -= 1;
    oldest.connection.close();
  }

  #dropIdle(): void {
    this.#usedSlots -= this.#idle.length;
    for (const { connection } of this.#idle.splice(0)) connection.close();
  }

  #wait(): Promise<Connection | undefined> {
    return new Promise((resolve, reject) => {
      const waiter = (connection: Connection | undefined): void => {
        timer.cancel();
        this.#waiting.delete(waiter);
        resolve(connection);
      };
      const timer = this.#clock.setTimer(this.#config.waitMs, () => {
        this.#waiting.delete(waiter);
        const error = new DatabaseError('UNAVAILABLE', 'Timed out waiting for a free database connection.');
        this.#config.onTimeout?.(error);
        reject(error);
      });
      this.#waiting.add(waiter);
    });
  }
}

/**
 * Checks that the URL lists one primary, and that server's connection limit. Call this before
 * `openPostgres`.
 * @throws DatabaseError
 */
export async function checkPostgresConnections(options: PostgresOptions): Promise<ConnectionLimit> {
  const { name, connect, requireOnePrimary } = await createConnectFunction(options);
  const [limit] = await Promise.all([checkConnections(name, connect), requireOnePrimary()]);
  return limit;
}

async function createConnectFunction(options: PostgresOptions) {
  const { url, clock, schema = 'moldau', connectMs = 3000, statementMs = STATEMENT_MS, gate } = options;
  if (!SCHEMA.test(schema)) {
    throw new DatabaseError(
      'NON_RETRIABLE',
      `Invalid schema name "${schema}". Use a lowercase letter followed by lowercase letters, digits or _.`,
    );
  }
  const { resolveAddress } = await import('./postgres-address.ts');
  const { connectPostgres } = await import('./postgres-connection.ts');
  const { servers, connectTimeoutMs, ignored } = await resolveAddress(url);
  if (ignored.length > 0) options.onIgnoredParameters?.(ignored);
  const config = { schema, clock, connectMs: Math.min(connectMs, connectTimeoutMs), statementMs, gate };
  const primary = new PrimaryFinder(clock, servers);
  const connect: Connect = async (ordered) => {
    const endWaiting = gate?.beginWaiting();
    const connection = await primary.connect((server) => connectPostgres(server, config, ordered));
    try {
      endWaiting?.();
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  };
  return {
    name: servers.map(({ name }) => name).join(','),
    connect: options.metrics?.measure(connect) ?? connect,
    requireOnePrimary: () =>
      primary.requireOne(async (server) => {
        const connection = await connectPostgres(server, config, false);
        const rows = await connection.query<{ instance: string }>(IDENTIFY).finally(() => connection.close());
        return rows[0]!.instance;
      }),
  };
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
    if (!statement.canBeSlow) return this.#pool.use((connection) => connection.query<Row>(statement, values));
    return this.transaction(async (queries) => {
      await queries.query(ALLOW_SLOW);
      return queries.query<Row>({ ...statement, limitMs: SLOW_STATEMENT_MS }, values);
    });
  }

  async transaction<Result>(work: (queries: Queries) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#pool.use((connection) => inTransaction(connection, work));
      } catch (error) {
        const shouldRetry =
          error instanceof DatabaseError && error.code === 'CONFLICT' && attempt < MAX_ATTEMPTS;
        if (!shouldRetry) throw error;
      }
    }
  }

  ordered(onDisconnect?: () => void): OrderedQueries {
    const queries = new OrderedConnection(this.#connect, onDisconnect);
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
    if (!(error instanceof DatabaseError) || error.code !== 'OUTCOME_UNKNOWN') throw error;
    throw new DatabaseError('UNAVAILABLE', error.message, { cause: error, sqlState: error.sqlState });
  }
  await connection.commit();
  return result;
}

/** Executes statements in order on a dedicated connection, and reconnects after a failure. */
export class OrderedConnection implements OrderedQueries {
  readonly #connect: Connect;
  readonly #onDisconnect: (() => void) | undefined;
  #connection: Promise<Connection> | undefined;
  #closed = false;

  constructor(connect: Connect, onDisconnect: (() => void) | undefined) {
    this.#connect = connect;
    this.#onDisconnect = onDisconnect;
  }

  async query<Row extends object>(
    statement: Statement,
    values?: readonly SqlValue[],
  ): Promise<readonly Row[]> {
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
      this.#onDisconnect?.();
    };
    const opening = this.#connect(true).then((connection) => {
      connection.onEnded(reset);
      return connection;
    });
    opening.catch(reset);
    return opening;
  }
}

// The connection pool for statements and transactions. Connections are opened on demand and closed when
// unused, because each one costs PostgreSQL a process.
//
// Invariants:
// - Waiting for a connection times out.
// - When a connection fails, all idle connections are closed too. Their server is probably down, and each
//   would otherwise cost a caller a timeout.
import type { Clock } from '@moldau/runtime';
import type { Connect, Connection } from './connection.ts';
import { DatabaseError } from './database.ts';

const IDLE_TIMEOUT_MS = 60_000;

interface IdleConnection {
  readonly connection: Connection;
  readonly since: number;
}

export interface PoolConfig {
  readonly connections: number;
  /** How long to wait for a free connection. */
  readonly waitMs: number;
}

export class ConnectionPool {
  readonly #clock: Clock;
  readonly #connect: Connect;
  readonly #config: PoolConfig;
  /** Used as a stack, so that surplus connections age out. */
  readonly #idle: IdleConnection[] = [];
  /** In FIFO order. Each waiter receives a connection, or undefined if it should open one in a freed slot. */
  readonly #waiting = new Set<(connection: Connection | undefined) => void>();
  /** Slots in use, including connections that are being opened. */
  #usedSlots = 0;
  #closed = false;

  constructor(clock: Clock, connect: Connect, config: PoolConfig) {
    this.#clock = clock;
    this.#connect = connect;
    this.#config = config;
  }

  /**
   * Runs `work` with a pooled connection.
   * @throws DatabaseError `UNAVAILABLE` if no connection is available, or the error from `work`
   */
  async use<Result>(work: (connection: Connection) => Promise<Result>): Promise<Result> {
    const connection = await this.#acquire();
    try {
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
        reject(new DatabaseError('UNAVAILABLE', 'Timed out waiting for a free database connection.'));
      });
      this.#waiting.add(waiter);
    });
  }
}

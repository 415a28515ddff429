// Measures the statements, errors and connection pool of a Database. Statements are measured on the
// connection, so pooled, pipelined and listening connections are all covered.
import { Histogram } from '@moldau/metrics';
import type { Clock } from '@moldau/runtime';
import type { BrokerCollection } from '../../instrumentation/metrics/catalog.ts';
import { type Connect, DatabaseError, type DatabaseErrorCode } from './database.ts';

export interface PoolUsage {
  /** Includes connections that are being opened. */
  readonly busy: number;
  readonly idle: number;
  readonly max: number;
  readonly waiting: number;
}

/** The value of the `code` label for each error code. Label values are a stable interface. */
const ERROR_LABELS = {
  UNAVAILABLE: 'UNAVAILABLE',
  OUTCOME_UNKNOWN: 'UNKNOWN',
  CONFLICT: 'CONFLICT',
  NON_RETRIABLE: 'REFUSED',
} as const satisfies Record<DatabaseErrorCode, string>;

export class PostgresMetrics {
  readonly #clock: Clock;
  readonly #querySeconds = new Histogram();
  readonly #errors = { UNAVAILABLE: 0, UNKNOWN: 0, CONFLICT: 0, REFUSED: 0 };
  /** Set when the database is opened. */
  pool: { readonly usage: PoolUsage } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns a function like `connect` whose failures and statements are measured. */
  measure(connect: Connect): Connect {
    return async (ordered) => {
      const connection = await connect(ordered).catch((error: unknown) => {
        this.recordError(error);
        throw error;
      });
      return {
        get ended() {
          return connection.ended;
        },
        query: (statement, values) => this.#time(() => connection.query(statement, values)),
        commit: () => this.#time(() => connection.commit()),
        onEnded: (callback) => connection.onEnded(callback),
        onNotification: (callback) => connection.onNotification(callback),
        close: () => connection.close(),
      };
    };
  }

  recordError(error: unknown): void {
    if (error instanceof DatabaseError) this.#errors[ERROR_LABELS[error.code]] += 1;
  }

  collect(out: BrokerCollection): void {
    out.set('moldau_postgres_query_duration_seconds', this.#querySeconds);
    for (const [code, count] of Object.entries(this.#errors))
      out.set('moldau_postgres_errors_total', count, code);
    if (this.pool === undefined) return;
    const { busy, idle, max, waiting } = this.pool.usage;
    out.set('moldau_postgres_pool_connections', busy, 'busy');
    out.set('moldau_postgres_pool_connections', idle, 'idle');
    out.set('moldau_postgres_pool_max_connections', max);
    out.set('moldau_postgres_pool_waiting', waiting);
  }

  async #time<Result>(statement: () => Promise<Result>): Promise<Result> {
    const startMs = this.#clock.monotonic();
    try {
      return await statement();
    } catch (error) {
      this.recordError(error);
      throw error;
    } finally {
      this.#querySeconds.observe((this.#clock.monotonic() - startMs) / 1000);
    }
  }
}

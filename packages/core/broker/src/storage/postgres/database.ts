// The cluster engine's interface to PostgreSQL: prepared statements, transactions, notifications and
// classified errors.
//
// Invariants:
// - If a failed statement might have taken effect, the error code is `OUTCOME_UNKNOWN`.
// - If a write fails with `OUTCOME_UNKNOWN`, the caller must find out its outcome with a statement that also
//   writes. A read is not enough: after a server crash, it can see rows that the synchronous standby lacks.
//   Only a later acknowledged commit proves that the standby has those rows.

/**
 * A statement parameter. Numbers must be safe integers. Arrays become PostgreSQL arrays, as in
 * `unnest($1::bigint[])`.
 */
export type SqlValue =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly (null | boolean | number | string)[]
  /** Sent as a binary `bytea[]`. */
  | readonly Uint8Array[];

export interface Statement {
  /**
   * The name under which each connection prepares the statement. If the name is empty, the statement is not
   * prepared. In that case `text` may contain several statements, provided that it has no parameters.
   */
  readonly name: string;
  /**
   * The SQL, with `$1`, `$2` and so on as placeholders. List columns explicitly, because `*` breaks when a
   * migration adds one.
   */
  readonly text: string;
  /**
   * The client-side timeout. When it expires, the statement fails with `OUTCOME_UNKNOWN` and the connection
   * is closed. Defaults to the timeout configured for the Database.
   */
  readonly limitMs?: number;
  /**
   * Makes `Database.query` allow five minutes, on the server and in the client, at the cost of three more
   * round trips. Set it if the work has no fixed bound, so that every retry could time out too.
   */
  readonly canBeSlow?: boolean;
}

export interface Queries {
  /**
   * Returns the rows. Each row is an object keyed by column name. int8 and numeric become numbers, bytea
   * becomes bytes, and json is parsed. For a large bytea value, selecting `encode(bytes, 'base64')` costs
   * about a third as much as selecting the column itself.
   * @throws DatabaseError
   */
  query<Row extends object>(statement: Statement, values?: readonly SqlValue[]): Promise<readonly Row[]>;
}

export interface Database extends Queries {
  /** The host, port and database name, for messages. Contains no credentials. */
  readonly name: string;
  /**
   * Runs `work` in a transaction, and reruns it after a conflict. `OUTCOME_UNKNOWN` is thrown only if the
   * outcome of the COMMIT statement is unknown. Prefer a single statement to a transaction, because a process
   * that pauses inside a transaction blocks other processes for seconds.
   * @throws DatabaseError, or the error from `work`
   */
  transaction<Result>(work: (queries: Queries) => Promise<Result>): Promise<Result>;
  /**
   * Opens a dedicated connection that pipelines statements and executes them in order. A failed statement
   * does not affect later ones. If the connection fails, in-flight statements fail with `OUTCOME_UNKNOWN` and
   * the next statement reconnects.
   * @param onDisconnect called each time a connection ends, and with it the server's session state
   */
  ordered(onDisconnect?: () => void): OrderedQueries;
  /**
   * Calls `listener` for each notification on the channel. Also calls it each time the connection is
   * established, because a notification might have been missed. Use notifications only for rare events,
   * because PostgreSQL commits transactions that contain NOTIFY one at a time.
   * @returns a function that unsubscribes
   */
  listen(channel: string, listener: () => void): () => void;
  /** Closes all connections. In-flight statements may still complete. Later ones fail. */
  close(): Promise<void>;
}

export interface OrderedQueries extends Queries {
  close(): void;
}

/**
 * - `UNAVAILABLE`: the server is unreachable or not serving. Nothing was executed. Retry later.
 * - `OUTCOME_UNKNOWN`: the connection failed or timed out during the statement. The statement might have been
 *   executed, or might still be running.
 * - `CONFLICT`: a deadlock, serialization failure or lock timeout. Nothing was executed. Retry now.
 * - `NON_RETRIABLE`: a permanent error, such as a constraint violation or missing permission. Nothing was
 *   executed. See `sqlState`.
 */
export type DatabaseErrorCode = 'UNAVAILABLE' | 'OUTCOME_UNKNOWN' | 'CONFLICT' | 'NON_RETRIABLE';

export class DatabaseError extends Error {
  override readonly name = 'DatabaseError';
  readonly code: DatabaseErrorCode;
  /** The SQLSTATE code, if the server responded. */
  readonly sqlState: string | undefined;
  constructor(
    code: DatabaseErrorCode,
    message: string,
    options?: { cause?: unknown; sqlState?: string | undefined },
  ) {
    super(message, options);
    this.code = code;
    this.sqlState = options?.sqlState;
  }
}

/** The SQLSTATE for a full disk. */
export const DISK_FULL = '53100';
/** The second SQLSTATE is that of a read-only transaction. */
const NOT_WRITABLE = new Set([DISK_FULL, '25006']);

/** Returns the error if it says that the database is full or read-only, and otherwise undefined. */
export function asNotWritable(error: unknown): DatabaseError | undefined {
  return error instanceof DatabaseError && NOT_WRITABLE.has(error.sqlState ?? '') ? error : undefined;
}

/** A single database connection. */
export interface Connection extends Queries {
  /** True once the connection is closed or has failed. */
  readonly ended: boolean;
  /**
   * Commits the current transaction.
   * @throws DatabaseError `NON_RETRIABLE` if the transaction was rolled back because one of its statements
   *   had failed
   */
  commit(): Promise<void>;
  /** Registers a callback that runs once when the connection fails or is closed. */
  onEnded(callback: () => void): void;
  onNotification(callback: () => void): void;
  /** Closes the connection. In-flight statements complete first if the connection still works. */
  close(): void;
}

/**
 * Opens a connection.
 * @param ordered if true, statements are pipelined
 * @throws DatabaseError
 */
export type Connect = (ordered: boolean) => Promise<Connection>;

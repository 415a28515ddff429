// The interface between the registry's state machine and the topic that stores its records.
//
// Invariants:
// - Every process applies the same records in the same order.
// - No record is appended between the state that an update has seen and the update's own records.

/** A record of the schemas topic. The key and the value are JSON in Confluent's format. */
export interface LogRecord {
  readonly key: string;
  /** Null for a tombstone. */
  readonly value: string | null;
}

/** Receives each committed record in offset order. It must not throw. */
export type ApplyRecord = (record: LogRecord, offset: number) => void;

export interface Update<T> {
  /** The records to append atomically. Can be empty. */
  readonly records: readonly LogRecord[];
  readonly result: T;
}

/** The topic cannot be read or written now. The outcome of an update that fails this way is unknown. */
export class LogUnavailableError extends Error {
  override readonly name = 'LogUnavailableError';
}

/** The topic is available, but rejects the update, as a mirrored topic does. Nothing was appended. */
export class UpdateRejectedError extends Error {
  override readonly name: string = 'UpdateRejectedError';
}

/** The records of an update exceed the topic's `max.message.bytes`. */
export class UpdateTooLargeError extends UpdateRejectedError {
  override readonly name = 'UpdateTooLargeError';
}

export interface SchemaLog {
  /** The number of leader epochs between that of the last update and the current one. */
  readonly skippedEpochs: number;
  /**
   * Resolves once every record that any process had acknowledged before the call has been applied.
   *
   * @throws LogUnavailableError
   */
  sync(): Promise<void>;
  /**
   * Calls `decide` on the current state, appends its records, and resolves once they are durable and applied.
   * Updates run one at a time. If another process writes first, `decide` is called again.
   *
   * @throws LogUnavailableError, UpdateRejectedError, or the error of `decide`
   */
  update<T>(decide: () => Update<T> | Promise<Update<T>>): Promise<T>;
  close(): Promise<void>;
}

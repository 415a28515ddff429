// The error class of this package. Errors of the Kafka client pass through unchanged.

import { messageOf } from '@moldau/client/service';
import { escapeControlChars, MoldauError } from '@moldau/primitives';

/**
 * - `INVALID_ARGUMENT`: an option or the topology is invalid.
 * - `INVALID_STATE`: the call is not allowed now, such as adding an operator after `start()`.
 * - `INVALID_TOPICS`: a topic is missing, has the wrong number of partitions, or has a key in the wrong one.
 * - `INCOMPATIBLE_CHANGE`: the topology does not fit the application's existing state.
 * - `RECORD_FAILED`: a record cannot be decoded, or an operator has thrown. `cause` is that error.
 * - `OUTPUT_REJECTED`: the broker has rejected a record of a transaction. `cause` is that error.
 * - `DATA_LOST`: offsets, unread input or a part of a changelog are missing.
 * - `STATE_FAILED`: the state directory cannot be read or written.
 * - `NOT_LOCAL`: another instance has the queried state. Use `locate()` to find it.
 * - `TIMED_OUT`: the queried state was not available in time, or an asynchronous operator took too long.
 */
export type StreamsErrorCode =
  | 'INVALID_ARGUMENT'
  | 'INVALID_STATE'
  | 'INVALID_TOPICS'
  | 'INCOMPATIBLE_CHANGE'
  | 'RECORD_FAILED'
  | 'OUTPUT_REJECTED'
  | 'DATA_LOST'
  | 'STATE_FAILED'
  | 'NOT_LOCAL'
  | 'TIMED_OUT';

/** An error of a stream processing application. */
export class StreamsError extends MoldauError {
  override readonly name = 'StreamsError';
  declare readonly code: StreamsErrorCode;

  constructor(code: StreamsErrorCode, message: string, cause?: unknown) {
    super(code, `${code}: ${message}`, cause === undefined ? undefined : { cause });
  }
}

/** Like `messageOf()`, for an error that can quote a record. The result is one short line. */
export function quoteFailure(error: unknown): string {
  return escapeControlChars(messageOf(error).slice(0, MAX_QUOTED_LENGTH));
}

const MAX_QUOTED_LENGTH = 500;

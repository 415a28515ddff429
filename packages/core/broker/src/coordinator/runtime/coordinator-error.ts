// Operational failures of a coordinator, and their mapping to Kafka error codes.
//
// An ordinary outcome of a request, such as UNKNOWN_MEMBER_ID, is not thrown. It is a value in the response.
import { type ErrorCode, errorName, type ErrorName } from '@moldau/protocol';

/**
 * Why a coordinator could not handle a request:
 * - `LOADING`: the state is being loaded from the log. The client retries.
 * - `NOT_COORDINATOR`: this broker does not lead the partition, or loading failed. The client rediscovers the
 *   coordinator.
 * - `UNAVAILABLE`: a write failed, or too many requests are pending. The failed write has no effect on the
 *   state. The client retries.
 * - `TOO_LARGE`: the records do not fit in one batch. Not retriable.
 */
export type CoordinatorErrorCode = 'LOADING' | 'NOT_COORDINATOR' | 'UNAVAILABLE' | 'TOO_LARGE';

export class CoordinatorError extends Error {
  override readonly name = 'CoordinatorError';
  readonly code: CoordinatorErrorCode;
  constructor(code: CoordinatorErrorCode, message: string, options?: { cause?: unknown }) {
    // Skip the stack trace. Capturing it takes 40 µs, and one request can fail for each of 50,000 partitions.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message, options);
    Error.stackTraceLimit = stackTraceLimit;
    this.code = code;
  }
}

/**
 * The partition rejected the records or discarded them before they were durable. `code` is the Kafka error.
 */
export class CoordinatorAppendError extends Error {
  override readonly name = 'CoordinatorAppendError';
  readonly code: ErrorCode;
  constructor(code: ErrorCode, message: string | null) {
    super(`${errorName(code)}: ${message ?? 'the records of the coordinator were not stored'}`);
    this.code = code;
  }
}

/** Returns the partition's error code if `error` was caused by a failed append, else undefined. */
export const findAppendErrorCode = (error: unknown): ErrorCode | undefined =>
  error instanceof CoordinatorError && error.cause instanceof CoordinatorAppendError
    ? error.cause.code
    : undefined;

const KAFKA_ERRORS: Readonly<Record<CoordinatorErrorCode, ErrorName>> = {
  LOADING: 'COORDINATOR_LOAD_IN_PROGRESS',
  NOT_COORDINATOR: 'NOT_COORDINATOR',
  UNAVAILABLE: 'COORDINATOR_NOT_AVAILABLE',
  TOO_LARGE: 'UNKNOWN_SERVER_ERROR',
};

/** Maps a CoordinatorError to a Kafka error. Any other error is a bug and is rethrown. */
export function toKafkaError(error: unknown): ErrorName {
  if (!(error instanceof CoordinatorError)) throw error;
  return KAFKA_ERRORS[error.code];
}

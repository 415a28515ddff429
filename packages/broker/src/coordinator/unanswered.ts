import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import { CoordinatorError, type CoordinatorErrorCode } from './coordinator-error.ts';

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

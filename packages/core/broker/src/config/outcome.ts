// The result for one resource of an admin request: a Kafka error code and an optional message.
import { ErrorCode } from '@moldau/protocol';

export interface Outcome {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
}

export const SUCCESS: Outcome = { errorCode: ErrorCode.NONE, errorMessage: null };

export function errorOutcome(errorCode: ErrorCode, errorMessage: string | null): Outcome {
  return { errorCode, errorMessage };
}

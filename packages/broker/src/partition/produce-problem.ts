import type { CompressionError } from '@moldau/protocol/compression/codec.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { RecordError } from '@moldau/protocol/records/record-error.ts';

/** The reason for rejecting a produced batch. */
export interface BatchValidationError {
  readonly error: ErrorCode;
  readonly message: string;
  /** The invalid records, at most MAX_RECORD_ERRORS. Undefined if the error concerns the whole batch. */
  readonly records?: readonly InvalidRecord[] | undefined;
}

/** An invalid record. */
export interface InvalidRecord {
  /** The zero-based position in the batch. */
  readonly index: number;
  readonly message: string;
}

/** Creates the error for records that cannot be decompressed or do not match the batch header. */
export function unreadableRecordsError(cause: CompressionError | RecordError): BatchValidationError {
  return {
    error: ErrorCode.INVALID_RECORD,
    message: `The records of the batch cannot be read: ${cause.message}`,
  };
}

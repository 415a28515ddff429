// The result of an append, and the validation errors that reject a produced batch.
import type { CompressionError } from '@moldau/protocol/compression';
import { ErrorCode } from '@moldau/protocol';
import type { RecordError } from '@moldau/protocol/records';
import type { LogError } from '../storage/partition-log.ts';

/** The reason for rejecting a produced batch. */
export interface BatchValidationError {
  readonly error: ErrorCode;
  readonly message: string;
  /** The invalid records, at most MAX_RECORD_ERRORS. Undefined if the error concerns the whole batch. */
  readonly records?: readonly InvalidRecord[] | undefined;
  /**
   * True if the error depends on the schema registry or on a schedule's target. An earlier copy of the batch
   * may have been stored.
   */
  readonly isSchemaError?: true;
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

export interface AppendResult {
  readonly error: ErrorCode;
  readonly message: string | null;
  /** The offset of the first record, or -1 if nothing was appended. */
  readonly baseOffset: number;
  /** The append time in milliseconds since the Unix epoch if the topic uses LogAppendTime, else -1. */
  readonly logAppendTimeMs: number;
  /** The records that caused the rejection (KIP-467). Empty if the error concerns the whole batch. */
  readonly recordErrors: readonly InvalidRecord[];
}

const NO_RECORD_ERRORS: readonly InvalidRecord[] = [];

export function appendSuccess(baseOffset: number, logAppendTimeMs: number): AppendResult {
  return {
    error: ErrorCode.NONE,
    message: null,
    baseOffset,
    logAppendTimeMs,
    recordErrors: NO_RECORD_ERRORS,
  };
}

export function appendError(
  error: ErrorCode,
  message: string | null,
  recordErrors = NO_RECORD_ERRORS,
): AppendResult {
  return { error, message, baseOffset: -1, logAppendTimeMs: -1, recordErrors };
}

/**
 * Maps a log failure to a retriable produce error: NOT_LEADER_OR_FOLLOWER if this leader was fenced, and
 * otherwise KAFKA_STORAGE_ERROR.
 */
export function fromLogError({ code, message }: LogError): AppendResult {
  return appendError(
    code === 'FENCED' ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.KAFKA_STORAGE_ERROR,
    message,
  );
}

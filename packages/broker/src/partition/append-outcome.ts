// The result of an append, and the validation errors that reject a produced batch.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { LogError } from '../log/partition-log.ts';
import type { RecordProblem } from './produce-problem.ts';

export interface AppendOutcome {
  readonly error: ErrorCode;
  readonly message: string | null;
  /** The offset of the first record, or -1 if nothing was appended. */
  readonly baseOffset: number;
  /** Milliseconds since the Unix epoch if the topic uses LogAppendTime, else -1. */
  readonly logAppendTimeMs: number;
  /** The records that caused the rejection (KIP-467). Empty if the error concerns the whole batch. */
  readonly recordProblems: readonly RecordProblem[];
}

const NO_RECORDS: readonly RecordProblem[] = [];

export function success(baseOffset: number, logAppendTimeMs: number): AppendOutcome {
  return { error: ErrorCode.NONE, message: null, baseOffset, logAppendTimeMs, recordProblems: NO_RECORDS };
}

export function refusal(
  error: ErrorCode,
  message: string | null,
  recordProblems = NO_RECORDS,
): AppendOutcome {
  return { error, message, baseOffset: -1, logAppendTimeMs: -1, recordProblems };
}

/** Maps a log failure to a retriable produce error. A fenced leader returns NOT_LEADER_OR_FOLLOWER. */
export function notStored({ code, message }: LogError): AppendOutcome {
  return refusal(
    code === 'FENCED' ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.KAFKA_STORAGE_ERROR,
    message,
  );
}

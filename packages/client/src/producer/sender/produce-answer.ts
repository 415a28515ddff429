// The outcome of a batch and its classification.
//
//   stored             acknowledged
//   retry              retry on the current leader
//   split              too large for the topic, and has more than one record
//   out-of-order       the sequence is not the one that the broker expects
//   unknown-producer   the broker has no state for this producer
//   old-epoch          the broker has seen a later epoch
//   failed             permanent failure

import { ErrorCode, isRetriable, refreshesMetadata } from '@moldau/protocol';

import type { KafkaError } from '../../errors/kafka-error.ts';

/** The broker's response for one batch. */
export interface BatchResponse {
  readonly errorCode: number;
  readonly baseOffset: number;
  /** The append time, or -1 if the records keep their timestamps. */
  readonly logAppendTime: number;
  readonly errorMessage: string | null;
  /** The rejected records, by index in the batch. */
  readonly recordErrors: readonly {
    readonly batchIndex: number;
    readonly batchIndexErrorMessage: string | null;
  }[];
  /** The leader hint (KIP-951), or -1 if there is none. */
  readonly leader: number;
  readonly leaderEpoch: number;
}

/** A response, or the error that prevented one. `unsent` means that the request was never written. */
export type BatchOutcome = BatchResponse | { readonly lost: KafkaError; readonly unsent: boolean };

export type ProduceResultKind =
  | 'stored'
  | 'retry'
  | 'split'
  | 'out-of-order'
  | 'unknown-producer'
  | 'old-epoch'
  | 'failed';

export function classifyProduceError(errorCode: number, records: number): ProduceResultKind {
  switch (errorCode) {
    case ErrorCode.NONE:
    case ErrorCode.DUPLICATE_SEQUENCE_NUMBER:
      return 'stored';
    case ErrorCode.MESSAGE_TOO_LARGE:
      return records > 1 ? 'split' : 'failed';
    case ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
      return 'out-of-order';
    case ErrorCode.UNKNOWN_PRODUCER_ID:
      return 'unknown-producer';
    case ErrorCode.INVALID_PRODUCER_EPOCH:
      return 'old-epoch';
    default:
      return isRetriable(errorCode) ? 'retry' : 'failed';
  }
}

/** Whether the records may be in the log despite this error. */
export function mayBeStored(errorCode: number): boolean {
  return (
    errorCode === ErrorCode.REQUEST_TIMED_OUT ||
    errorCode === ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND ||
    errorCode === ErrorCode.UNKNOWN_SERVER_ERROR
  );
}

/** Whether this error indicates stale metadata. */
export function needsMetadataRefresh(errorCode: number): boolean {
  return refreshesMetadata(errorCode);
}

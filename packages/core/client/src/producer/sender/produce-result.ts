// Classifies the outcome of a batch, and builds the errors for failed batches, with hints.
//
//   stored             acknowledged
//   retry              retry on the current leader
//   split              too large for the topic, and has more than one record
//   out-of-order       the sequence is not the one that the broker expects
//   unknown-producer   the broker has no state for this producer
//   old-epoch          the broker has seen a later epoch
//   failed             permanent failure

import { ErrorCode, isRetriable } from '@moldau/protocol';
import { messageWithoutHint } from '../../connection/connection-errors.ts';
import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ProducerBatch } from '../batch/producer-batch.ts';
import { EXPIRED_ID_HINT } from '../producer-identity.ts';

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

/**
 * The broker's response, or the error of a request that got no usable response. `unsent` means that the
 * request was never written to a connection.
 */
export type BatchOutcome = BatchResponse | { readonly requestError: KafkaError; readonly unsent: boolean };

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

/** Whether the records might be in the log despite this error. */
export function mayBeStored(errorCode: number): boolean {
  return (
    errorCode === ErrorCode.REQUEST_TIMED_OUT ||
    errorCode === ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND ||
    errorCode === ErrorCode.UNKNOWN_SERVER_ERROR
  );
}

const HINTS: ReadonlyMap<number, string> = new Map([
  [
    ErrorCode.MESSAGE_TOO_LARGE,
    'The record is too large for the topic. Raise its max.message.bytes (or the broker’s ' +
      'message.max.bytes), enable compression or send smaller records.',
  ],
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED, 'The principal needs the Write ACL on the topic.'],
  [
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    'Before Kafka 2.8, an idempotent producer needs the IdempotentWrite ACL on the cluster.',
  ],
  [
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The topic was deleted, or it does not exist and auto.create.topics.enable is off. Create it first.',
  ],
  [ErrorCode.INVALID_REQUIRED_ACKS, 'Set acks to 0, 1 or all.'],
  [
    ErrorCode.INVALID_RECORD,
    'A compacted topic needs a key. A topic with schema validation needs a schema of its subject.',
  ],
  [
    ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
    'The broker does not support this codec (zstd requires Kafka 2.1). Choose another one.',
  ],
  [
    ErrorCode.INVALID_TIMESTAMP,
    'The timestamp is further from the broker’s clock than message.timestamp.before.max.ms or message.timestamp.after.max.ms allow.',
  ],
  [
    ErrorCode.NOT_ENOUGH_REPLICAS,
    'The partition has fewer in-sync replicas than min.insync.replicas. Restore the brokers or ' +
      'lower that config.',
  ],
  [ErrorCode.INVALID_PRODUCER_ID_MAPPING, EXPIRED_ID_HINT],
  [
    ErrorCode.PRODUCER_FENCED,
    'Another producer with the same transactional id has fenced this one. Close this producer.',
  ],
]);

/** Errors that make the producer unusable. */
const FATAL: ReadonlySet<number> = new Set([
  ErrorCode.PRODUCER_FENCED,
  ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
]);

/** Creates the error for a broker's error code. In a transaction, a non-fatal error is abortable. */
export function produceError(
  batch: ProducerBatch,
  errorCode: number,
  message: string | null,
  broker: number,
  transactional: boolean,
  cause?: KafkaError,
): KafkaError {
  const fatal = FATAL.has(errorCode);
  return brokerError(errorCode, {
    message,
    topic: batch.topic,
    partition: batch.partition,
    broker: String(broker),
    fatal,
    abortable: transactional && !fatal,
    hint: HINTS.get(errorCode),
    cause,
  });
}

/** Creates the error for a batch whose response was lost before the broker lost the producer's state. */
export function unknownOutcomeError(cause: KafkaError): KafkaError {
  const { code, errorCode, topic, partition, broker, abortable } = cause;
  return new KafkaError(code, {
    message:
      'the broker may have stored the record, but its response was lost and it can no longer detect a ' +
      'duplicate from this producer',
    ...(errorCode === undefined ? {} : { errorCode }),
    topic,
    partition,
    broker,
    abortable,
    retriable: false,
    cause,
    hint: 'Send the record again if a duplicate is acceptable. Otherwise use a transaction.',
  });
}

/** Creates the error for a batch that exceeded `deliveryTimeout`. */
export function expiredError(
  batch: ProducerBatch,
  deliveryTimeout: number,
  transactional: boolean,
): KafkaError {
  const { lastError, count } = batch;
  const attempts = batch.attempts - (batch.inFlight && !batch.written ? 1 : 0);
  const stored = batch.possiblyStored ? `; the broker may have stored ${count === 1 ? 'it' : 'them'}` : '';
  return clientError(
    'TIMED_OUT',
    `${count} ${count === 1 ? 'record' : 'records'} not acknowledged within deliveryTimeout (${deliveryTimeout} ms), after ${attempts} ${attempts === 1 ? 'attempt' : 'attempts'}` +
      `${lastError === undefined ? '' : `; the last error was ${lastError.code}${connectionDetails(lastError)}`}${stored}`,
    {
      topic: batch.topic,
      partition: batch.partition,
      retriable: true,
      abortable: transactional,
      cause: lastError,
      hint: lastError?.hint ?? (attempts === 0 ? 'Check that the partition leader is reachable.' : undefined),
    },
  );
}

/** Returns the details of a connection error, because the error code alone does not name the host. */
function connectionDetails(lastError: KafkaError): string {
  const { cause } = lastError;
  return lastError.code === 'CONNECTION_FAILED'
    ? `: ${messageWithoutHint(cause instanceof KafkaError ? cause : lastError)}`
    : '';
}

/** Creates the error for a batch that was pending when the producer closed. */
export function closedBatchError(batch: ProducerBatch, reason: string): KafkaError {
  const { topic, partition, lastError: cause } = batch;
  const outcome = batch.possiblyStored
    ? 'the broker may have stored the record'
    : 'the record was not stored';
  return clientError('CLOSED', `${reason}; ${outcome}`, { topic, partition, fatal: true, cause });
}

/** Adds the batch's topic and partition to a request error, and makes it abortable in a transaction. */
export function toBatchError(batch: ProducerBatch, error: KafkaError, transactional: boolean): KafkaError {
  if (error.topic === batch.topic && error.partition === batch.partition) return error;
  return new KafkaError(error.code, {
    message: messageWithoutHint(error),
    hint: error.hint,
    ...(error.errorCode === undefined ? {} : { errorCode: error.errorCode }),
    retriable: error.retriable,
    fatal: error.fatal,
    abortable: error.abortable || (transactional && !error.fatal),
    topic: batch.topic,
    partition: batch.partition,
    broker: error.broker,
    cause: error,
  });
}

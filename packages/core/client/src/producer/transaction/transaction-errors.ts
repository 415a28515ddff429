// Classifies the error codes of transaction requests, following Java's TransactionManager.
//
//   retry       resend after a backoff; with `lookUp`, find the coordinator first
//   abortable   the transaction must be aborted; with `renew`, the next one needs a new epoch or id
//   fatal       the producer is fenced or unauthorized, and is unusable

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { brokerError, KafkaError } from '../../errors/kafka-error.ts';
import { EXPIRED_ID_HINT } from '../producer-identity.ts';

export type TransactionRequestKind = 'init' | 'add-partitions' | 'add-offsets' | 'commit-offsets' | 'end';

export type TransactionOutcome =
  | { readonly kind: 'ok' }
  | { readonly kind: 'retry'; readonly errorCode: number; readonly lookUp: boolean }
  | { readonly kind: 'abortable'; readonly error: KafkaError; readonly renew: boolean }
  | { readonly kind: 'fatal'; readonly error: KafkaError };

export interface ErrorContext {
  readonly transactionalId: string;
  readonly group?: string;
  readonly topic?: string;
  readonly partition?: number;
}

const OK: TransactionOutcome = { kind: 'ok' };
const E = ErrorCode;

const ABORTABLE: Readonly<Record<TransactionRequestKind, ReadonlySet<number>>> = {
  init: new Set([]),
  'add-partitions': new Set([
    E.TRANSACTION_ABORTABLE,
    E.TOPIC_AUTHORIZATION_FAILED,
    E.OPERATION_NOT_ATTEMPTED,
  ]),
  'add-offsets': new Set([E.TRANSACTION_ABORTABLE, E.GROUP_AUTHORIZATION_FAILED]),
  'commit-offsets': new Set([
    E.TRANSACTION_ABORTABLE,
    E.GROUP_AUTHORIZATION_FAILED,
    E.TOPIC_AUTHORIZATION_FAILED,
    E.FENCED_INSTANCE_ID,
    E.UNKNOWN_MEMBER_ID,
    E.ILLEGAL_GENERATION,
    E.STALE_MEMBER_EPOCH,
    E.GROUP_ID_NOT_FOUND,
    E.FENCED_MEMBER_EPOCH,
    E.REBALANCE_IN_PROGRESS,
    E.OFFSET_METADATA_TOO_LARGE,
    E.INVALID_COMMIT_OFFSET_SIZE,
  ]),
  end: new Set([E.TRANSACTION_ABORTABLE]),
};

/**
 * Errors that mean that the coordinator has expired the producer id (transactional.id.expiration.ms), or that
 * a partition has lost its producer state.
 */
const UNKNOWN_PRODUCER: ReadonlySet<number> = new Set([E.UNKNOWN_PRODUCER_ID, E.INVALID_PRODUCER_ID_MAPPING]);
const FENCED: ReadonlySet<number> = new Set([E.INVALID_PRODUCER_EPOCH, E.PRODUCER_FENCED]);

/** Classifies an error code for a kind of request. */
export function classifyTransactionError(
  kind: TransactionRequestKind,
  errorCode: number,
  context: ErrorContext,
): TransactionOutcome {
  if (errorCode === E.NONE) return OK;
  if (errorCode === E.NOT_COORDINATOR || errorCode === E.COORDINATOR_NOT_AVAILABLE)
    return { kind: 'retry', errorCode, lookUp: true };
  if (errorCode === E.CONCURRENT_TRANSACTIONS) return { kind: 'retry', errorCode, lookUp: false };
  if (FENCED.has(errorCode)) return { kind: 'fatal', error: fencedError(context.transactionalId) };
  if (ABORTABLE[kind].has(errorCode)) return abortable(errorCode, context, false);
  if (UNKNOWN_PRODUCER.has(errorCode) && kind !== 'init') return abortable(errorCode, context, true);
  if (isRetriable(errorCode))
    return {
      kind: 'retry',
      errorCode,
      lookUp: kind === 'commit-offsets' && errorCode === E.REQUEST_TIMED_OUT,
    };
  // Treat the remaining AddPartitionsToTxn errors as abortable, because an error for one partition does not
  // make the producer unusable.
  if (
    kind === 'add-partitions' &&
    errorCode !== E.TRANSACTIONAL_ID_AUTHORIZATION_FAILED &&
    errorCode !== E.INVALID_TXN_STATE
  )
    return abortable(errorCode, context, false);
  return {
    kind: 'fatal',
    error: brokerError(errorCode, { ...errorDetails(context), fatal: true, retriable: false }),
  };
}

/** Classifies a permanently failed batch. */
export function classifyBatchFailure(error: KafkaError, transactionalId: string): TransactionOutcome {
  const { errorCode } = error;
  if (errorCode === E.PRODUCER_FENCED) return { kind: 'fatal', error: fencedError(transactionalId) };
  const isFatal =
    error.fatal ||
    error.code === 'UNSUPPORTED_BY_BROKER' ||
    errorCode === E.CLUSTER_AUTHORIZATION_FAILED ||
    errorCode === E.TRANSACTIONAL_ID_AUTHORIZATION_FAILED ||
    errorCode === E.UNSUPPORTED_VERSION;
  return isFatal ? { kind: 'fatal', error } : { kind: 'abortable', error, renew: true };
}

const REJECTIONS: ReadonlySet<string> = new Set([
  'INVALID_ARGUMENT',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'MESSAGE_TOO_LARGE',
  'RECORD_LIST_TOO_LARGE',
  'RECORD_TOO_LARGE',
  'TOPIC_AUTHORIZATION_FAILED',
]);

/** Returns whether a send has failed because of its record or its topic. */
export function isRecordRejection({ code }: KafkaError): boolean {
  return REJECTIONS.has(code);
}

/** Creates the error for a repeated commit that the coordinator can no longer match to its transaction. */
export function unknownCommitError(transactionalId: string, cause: KafkaError): KafkaError {
  return brokerError(E.INVALID_PRODUCER_ID_MAPPING, {
    message: `the outcome of the commit is unknown: its response was lost, and ${transactionalId} has expired since`,
    fatal: true,
    cause,
    hint: 'Check whether the records were committed before you send them again, and create a new producer.',
  });
}

/** The errors with which brokers reject a transaction that the coordinator has aborted at its timeout. */
const ABORTED_BY_COORDINATOR: ReadonlySet<number> = new Set([...FENCED, E.INVALID_TXN_STATE]);

/**
 * Names the timeout as the cause of a failure, for a transaction that has been open for longer than that.
 *
 * @param isV2Commit whether the request was a commit with protocol V2. Its INVALID_TXN_STATE means that the
 *   transaction is aborted but the producer is not fenced, so the next transaction can succeed.
 */
export function explainTimeout(
  outcome: TransactionOutcome,
  {
    openMs,
    timeout,
    isV2Commit,
  }: { readonly openMs: number; readonly timeout: number; readonly isV2Commit: boolean },
): TransactionOutcome {
  if (openMs <= timeout || (outcome.kind !== 'fatal' && outcome.kind !== 'abortable')) return outcome;
  const { errorCode } = outcome.error;
  if (errorCode === undefined || !ABORTED_BY_COORDINATOR.has(errorCode)) return outcome;
  const fatal = outcome.kind === 'fatal' && !(isV2Commit && errorCode === E.INVALID_TXN_STATE);
  const error = brokerError(errorCode, {
    message: `the transaction was open for ${Math.round(openMs)} ms, which exceeds transactionTimeout (${timeout} ms)`,
    fatal,
    abortable: !fatal,
    retriable: !fatal,
    cause: outcome.error,
    hint:
      `${fatal ? 'Create a new producer. ' : ''}If the work itself took that long, raise \`transactionTimeout\` ` +
      'or put less work into a transaction, for example with the `maxRecords` option of exactlyOnce().',
  });
  return fatal ? { kind: 'fatal', error } : { kind: 'abortable', error, renew: true };
}

function fencedError(transactionalId: string): KafkaError {
  return brokerError(E.PRODUCER_FENCED, {
    message:
      `this producer was fenced: another producer uses the transactional id ${transactionalId}, or ` +
      'the transaction exceeded transactionTimeout',
    fatal: true,
    hint:
      'Only one producer may use a transactional id at a time. Give each process a unique id, and ' +
      'close this producer.',
  });
}

function abortable(errorCode: number, context: ErrorContext, renew: boolean): TransactionOutcome {
  return {
    kind: 'abortable',
    error: brokerError(errorCode, {
      ...errorDetails(context),
      abortable: true,
      ...(errorCode === E.INVALID_PRODUCER_ID_MAPPING ? { hint: EXPIRED_ID_HINT } : {}),
    }),
    renew,
  };
}

function errorDetails(context: ErrorContext): { group?: string; topic?: string; partition?: number } {
  const { group, topic, partition } = context;
  return {
    ...(group === undefined ? {} : { group }),
    ...(topic === undefined ? {} : { topic }),
    ...(partition === undefined ? {} : { partition }),
  };
}

/** Whether the same work might succeed in a new transaction. */
export function isTransactionRetriable(error: unknown): boolean {
  if (!(error instanceof KafkaError) || error.fatal) return false;
  return error.retriable || (error.errorCode !== undefined && TRANSIENT.has(error.errorCode));
}

const TRANSIENT: ReadonlySet<number> = new Set([
  E.TRANSACTION_ABORTABLE,
  E.INVALID_PRODUCER_EPOCH,
  E.UNKNOWN_PRODUCER_ID,
  E.INVALID_PRODUCER_ID_MAPPING,
  E.OUT_OF_ORDER_SEQUENCE_NUMBER,
]);

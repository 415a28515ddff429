// What an error code means to a transaction, by the request that it answers. The rules are those of Java's TransactionManager, so that a
// broker of any version meets a client that it knows.
//
//   retry       the same request again, behind a back-off; `lookUp`: the coordinator is looked for first
//   abortable   this transaction can only be aborted, the next one may succeed; `renew`: not without another epoch (or id)
//   fatal       another producer has taken over, or nothing will ever be allowed: the producer is of no further use

import { ErrorCode, isRetriable } from '@moldau/protocol';

import { brokerError, KafkaError } from '../../errors/kafka-error.ts';

export type TransactionRequestKind = 'init' | 'add-partitions' | 'add-offsets' | 'commit-offsets' | 'end';

export type Verdict =
  | { readonly kind: 'ok' }
  | { readonly kind: 'retry'; readonly errorCode: number; readonly lookUp: boolean }
  | { readonly kind: 'abortable'; readonly error: KafkaError; readonly renew: boolean }
  | { readonly kind: 'fatal'; readonly error: KafkaError };

export interface ErrorPlace {
  readonly transactionalId: string;
  readonly group?: string;
  readonly topic?: string;
  readonly partition?: number;
}

const OK: Verdict = { kind: 'ok' };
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

/** The coordinator has forgotten the id (it was idle for longer than transactional.id.expiration.ms), or a partition has. */
const FORGOTTEN: ReadonlySet<number> = new Set([E.UNKNOWN_PRODUCER_ID, E.INVALID_PRODUCER_ID_MAPPING]);
const FENCED: ReadonlySet<number> = new Set([E.INVALID_PRODUCER_EPOCH, E.PRODUCER_FENCED]);

/** What `errorCode`, in the answer to a request of this kind, means. */
export function verdictOf(kind: TransactionRequestKind, errorCode: number, place: ErrorPlace): Verdict {
  if (errorCode === E.NONE) return OK;
  if (errorCode === E.NOT_COORDINATOR || errorCode === E.COORDINATOR_NOT_AVAILABLE)
    return { kind: 'retry', errorCode, lookUp: true };
  if (errorCode === E.CONCURRENT_TRANSACTIONS) return { kind: 'retry', errorCode, lookUp: false };
  if (FENCED.has(errorCode)) return { kind: 'fatal', error: fenced(place.transactionalId) };
  if (ABORTABLE[kind].has(errorCode)) return abortable(errorCode, place, false);
  if (FORGOTTEN.has(errorCode) && kind !== 'init') return abortable(errorCode, place, true);
  if (isRetriable(errorCode))
    return {
      kind: 'retry',
      errorCode,
      lookUp: kind === 'commit-offsets' && errorCode === E.REQUEST_TIMED_OUT,
    };
  // One partition that cannot join says nothing about the producer.
  if (
    kind === 'add-partitions' &&
    errorCode !== E.TRANSACTIONAL_ID_AUTHORIZATION_FAILED &&
    errorCode !== E.INVALID_TXN_STATE
  )
    return abortable(errorCode, place, false);
  return { kind: 'fatal', error: brokerError(errorCode, { ...where(place), fatal: true, retriable: false }) };
}

/** What a batch that failed for good means to the transaction it belongs to. */
export function verdictOfBatch(error: KafkaError, transactionalId: string): Verdict {
  const { errorCode } = error;
  if (errorCode === E.PRODUCER_FENCED) return { kind: 'fatal', error: fenced(transactionalId) };
  const hopeless =
    error.fatal ||
    error.code === 'UNSUPPORTED_BY_BROKER' ||
    errorCode === E.CLUSTER_AUTHORIZATION_FAILED ||
    errorCode === E.TRANSACTIONAL_ID_AUTHORIZATION_FAILED ||
    errorCode === E.UNSUPPORTED_VERSION;
  return hopeless ? { kind: 'fatal', error } : { kind: 'abortable', error, renew: true };
}

export function fenced(transactionalId: string): KafkaError {
  return brokerError(E.PRODUCER_FENCED, {
    message: `another producer has taken over the transactional id ${transactionalId}, or its transaction took longer than transactionTimeout`,
    fatal: true,
    hint: 'One producer at a time may use a transactional id: give each process its own, and close this producer.',
  });
}

function abortable(errorCode: number, place: ErrorPlace, renew: boolean): Verdict {
  return { kind: 'abortable', error: brokerError(errorCode, { ...where(place), abortable: true }), renew };
}

function where(place: ErrorPlace): { group?: string; topic?: string; partition?: number } {
  const { group, topic, partition } = place;
  return {
    ...(group === undefined ? {} : { group }),
    ...(topic === undefined ? {} : { topic }),
    ...(partition === undefined ? {} : { partition }),
  };
}

/** Errors after which the same work in a new transaction can succeed. The others are told to the caller at once. */
export function worthAnotherTransaction(error: unknown): boolean {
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

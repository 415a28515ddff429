// The client's error class. A `code` is either a Kafka error name, such as `NOT_LEADER_OR_FOLLOWER`, or one
// of `CLIENT_CODES`. The flags `retriable`, `fatal` and `abortable` say how the application should react. A
// retriable error has already been retried until the client's timeout.

import { MoldauError } from '@moldau/primitives';
import { errorMessage, errorName, isRetriable } from '@moldau/protocol';

/** Codes of errors that originate in the client. */
export const CLIENT_CODES = {
  /** The client, producer or consumer is closed or closing. */
  CLOSED: 'CLOSED',
  /** The caller's AbortSignal was aborted. `cause` is its reason. */
  ABORTED: 'ABORTED',
  /** The operation did not complete within its timeout. */
  TIMED_OUT: 'TIMED_OUT',
  /** Connecting failed, or the connection closed before the response. `cause` is the system error. */
  CONNECTION_FAILED: 'CONNECTION_FAILED',
  /** An argument or option is invalid. */
  INVALID_ARGUMENT: 'INVALID_ARGUMENT',
  /** The queue has no job with the id, or no longer remembers it. */
  JOB_NOT_FOUND: 'JOB_NOT_FOUND',
  /** The awaited job has failed its last attempt. */
  JOB_DEAD: 'JOB_DEAD',
  /** The broker has no memory for another job id. */
  TOO_MANY_JOB_IDS: 'TOO_MANY_JOB_IDS',
  /** The awaited job was canceled. */
  JOB_CANCELED: 'JOB_CANCELED',
  /** A key or value could not be serialized. */
  SERIALIZATION_FAILED: 'SERIALIZATION_FAILED',
  /** A key or value could not be deserialized. `topic`, `partition` and `offset` identify the record. */
  DESERIALIZATION_FAILED: 'DESERIALIZATION_FAILED',
  /**
   * A serde could not load what it needs, such as a schema from a registry. The record is not at fault, so it
   * is never skipped or dead-lettered. `cause` is the serde's error.
   */
  SERDE_LOAD_FAILED: 'SERDE_LOAD_FAILED',
  /** The broker's response violates the protocol. */
  PROTOCOL_ERROR: 'PROTOCOL_ERROR',
  /** The broker does not support the API version that the call requires. */
  UNSUPPORTED_BY_BROKER: 'UNSUPPORTED_BY_BROKER',
  /** The call is not allowed in the current state, such as starting a second transaction. */
  INVALID_STATE: 'INVALID_STATE',
  /** The producer's buffer stayed full for too long. */
  BUFFER_FULL: 'BUFFER_FULL',
  /** The group has no committed offset and `from` is `error`. */
  NO_COMMITTED_OFFSET: 'NO_COMMITTED_OFFSET',
  /** Records that were already read have been truncated from the log. */
  LOG_TRUNCATED: 'LOG_TRUNCATED',
  /**
   * Delivered records were invalidated by a seek, log truncation or topic recreation. Used as the `reason` of
   * an AbortSignal.
   */
  POSITION_MOVED: 'POSITION_MOVED',
} as const;

export type ClientCode = keyof typeof CLIENT_CODES;

/** Optional details of a KafkaError. */
export interface KafkaErrorDetails {
  readonly message?: string;
  /** The numeric Kafka error code, if a broker returned the error. */
  readonly errorCode?: number;
  readonly retriable?: boolean;
  readonly fatal?: boolean;
  readonly abortable?: boolean;
  readonly topic?: string | undefined;
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
  readonly group?: string | undefined;
  /** The broker's id or `host:port`. */
  readonly broker?: string | undefined;
  /** A suggestion for fixing the error. */
  readonly hint?: string | undefined;
  readonly cause?: unknown;
}

/**
 * The class of all errors that the client throws. Errors from application callbacks are rethrown unchanged.
 */
export class KafkaError extends MoldauError {
  static {
    this.brand('KafkaError');
  }

  override readonly name: string = 'KafkaError';
  /** The Kafka error name, such as `NOT_LEADER_OR_FOLLOWER`, or a `ClientCode`. */
  declare readonly code: string;
  /** The numeric Kafka error code, or undefined for a `ClientCode`. */
  readonly errorCode: number | undefined;
  /** Whether the same call might succeed later. */
  readonly retriable: boolean;
  /** Whether the producer or consumer is unusable and must be closed. */
  readonly fatal: boolean;
  /** Whether the current transaction must be aborted. A new transaction might succeed. */
  readonly abortable: boolean;
  readonly topic: string | undefined;
  readonly partition: number | undefined;
  readonly offset: number | undefined;
  readonly group: string | undefined;
  readonly broker: string | undefined;
  readonly hint: string | undefined;

  constructor(code: string, details: KafkaErrorDetails = {}) {
    super(
      code,
      formatMessage(code, details),
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.errorCode = details.errorCode;
    this.retriable =
      details.retriable ?? (details.errorCode === undefined ? false : isRetriable(details.errorCode));
    this.fatal = details.fatal ?? false;
    this.abortable = details.abortable ?? false;
    this.topic = details.topic;
    this.partition = details.partition;
    this.offset = details.offset;
    this.group = details.group;
    this.broker = details.broker;
    this.hint = details.hint;
  }
}

/** The TIMED_OUT of a call that never had a connection. Its cause is the last connection error, if any. */
export class UnreachableError extends KafkaError {
  /** How long the call has waited for a connection, in ms. */
  readonly waitedMs: number;

  constructor(message: string, waitedMs: number, details: Pick<KafkaErrorDetails, 'topic' | 'cause'> = {}) {
    super('TIMED_OUT', { ...details, message, retriable: true });
    this.waitedMs = waitedMs;
  }
}

/** Creates the error for a broker's error code. `message` defaults to Kafka's standard text. */
export function brokerError(
  errorCode: number,
  details: Omit<KafkaErrorDetails, 'errorCode' | 'message'> & { readonly message?: string | null } = {},
): KafkaError {
  const { message, ...rest } = details;
  return new KafkaError(errorName(errorCode), {
    ...rest,
    message: message === undefined || message === null || message === '' ? errorMessage(errorCode) : message,
    errorCode,
  });
}

/** Creates an error with a client-side code. */
export function clientError(code: ClientCode, message: string, details: KafkaErrorDetails = {}): KafkaError {
  return new KafkaError(code, { ...details, message });
}

/** Creates the ABORTED error for an operation that the caller's signal cancelled. */
export function abortedError(signal: AbortSignal, operation: string): KafkaError {
  return clientError('ABORTED', `${operation} was aborted by the caller's signal`, { cause: signal.reason });
}

function formatMessage(code: string, details: KafkaErrorDetails): string {
  const contextParts = [
    details.topic === undefined
      ? undefined
      : formatLocation(details.topic, details.partition, details.offset),
    details.group === undefined ? undefined : `group ${details.group}`,
    details.broker === undefined ? undefined : `broker ${details.broker}`,
  ].filter((part) => part !== undefined);
  const suffix = contextParts.length === 0 ? '' : ` (${contextParts.join(', ')})`;
  const summary = `${code}: ${details.message ?? 'no details available'}${suffix}`;
  if (details.hint === undefined) return summary;
  return `${summary}${/[.!?]$/.test(summary) ? '' : '.'} ${details.hint}`;
}

function formatLocation(topic: string, partition: number | undefined, offset: number | undefined): string {
  const inTopic = partition === undefined ? `topic ${topic}` : `${topic}-${partition}`;
  return offset === undefined ? inTopic : `${inTopic} at offset ${offset}`;
}

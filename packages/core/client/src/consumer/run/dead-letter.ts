// The `deadLetter()` policy: an unprocessable record is sent to another topic with details of the failure, so
// that its partition can continue. `@moldau/protocol/records/dead-letter` defines the format.
//
// The equivalents of the added headers:
//   here                          Spring                             Kafka Connect
//   moldau.dlt.topic              kafka_dlt-original-topic           __connect.errors.topic
//   moldau.dlt.partition          kafka_dlt-original-partition       __connect.errors.partition
//   moldau.dlt.offset             kafka_dlt-original-offset          __connect.errors.offset
//   moldau.dlt.timestamp          kafka_dlt-original-timestamp       -
//   moldau.dlt.group              kafka_dlt-original-consumer-group  -
//   moldau.dlt.error.code         -                                  -
//   moldau.dlt.error.name         kafka_dlt-exception-fqcn           __connect.errors.exception.class.name
//   moldau.dlt.error.message      kafka_dlt-exception-message        __connect.errors.exception.message
//   moldau.dlt.error.stack        kafka_dlt-exception-stacktrace     __connect.errors.exception.stacktrace
//   moldau.dlt.error.cause        kafka_dlt-exception-cause-fqcn     -
//   moldau.dlt.attempts           -                                  -
//
// Invariant: a record counts as processed only after its dead letter is acknowledged.

import { DeadLetterDraft, type FailureDescription } from '@moldau/protocol/records/dead-letter';
import { checkOptions } from '../../errors/check-options.ts';
import { messageOf } from '../../diagnostics/status.ts';
import { KafkaError } from '../../errors/kafka-error.ts';
import type { HeadersToSend, HeaderValue, RecordToSend, StoredRecord } from '../../record.ts';
import type { RawRecord } from '../record-source.ts';

/** The part of `Producer` that is needed to send dead letters. */
export interface DeadLetterProducer {
  send(topic: string, record: RecordToSend<Uint8Array | null, Uint8Array | null>): Promise<StoredRecord>;
}

/** Describes why a record could not be processed. */
export interface ProcessingFailure {
  readonly error: unknown;
  /** Number of handler calls. It is 0 if deserialization failed. */
  readonly attempts: number;
  readonly group: string | undefined;
}

export interface DeadLetterOptions {
  /** The producer for dead letters. Default: a producer that the client creates. */
  readonly producer?: DeadLetterProducer;
  /** Returns additional headers for a dead letter. */
  readonly headers?: (record: RawRecord, failure: ProcessingFailure) => HeadersToSend;
  /** Omits the `moldau.dlt.*` failure headers. Default: false. */
  readonly plain?: boolean;
}

/** A dead-letter policy, created by `deadLetter()`. */
export interface DeadLetter extends DeadLetterOptions {
  readonly kind: 'dead-letter';
  /** The dead-letter topic, or a function that chooses it per record. */
  readonly topic: string | ((record: RawRecord) => string);
}

/**
 * Creates a dead-letter policy for the `onFailure` option. A record that fails all attempts or cannot be
 * deserialized is sent to `topic`. The record counts as processed once the broker acknowledges the dead
 * letter. The dead letter's partition is chosen by key, not copied from the original.
 *
 * A dead letter that is too large for the topic loses the details of the failure, and then the largest parts
 * of the record. The header `moldau.dlt.dropped` names those parts, and such a dead letter cannot be
 * redriven.
 */
export function deadLetter(
  topic: string | { readonly name: string } | ((record: RawRecord) => string),
  options: DeadLetterOptions = {},
): DeadLetter {
  checkOptions('deadLetter()', options, { producer: 'opaque', headers: true, plain: 'boolean' });
  return { ...options, kind: 'dead-letter', topic: typeof topic === 'object' ? topic.name : topic };
}

/** Returns the dead letter of `record`, and the topic for it. */
export function draftDeadLetter(
  policy: DeadLetter,
  record: RawRecord,
  failure: ProcessingFailure,
): { readonly topic: string; readonly draft: DeadLetterDraft } {
  const topic = typeof policy.topic === 'string' ? policy.topic : policy.topic(record);
  const description = policy.plain === true ? undefined : describeFailure(record, failure);
  const headers = policy.headers && toHeaderPairs(policy.headers(record, failure));
  return { topic, draft: new DeadLetterDraft(record, description, { headers }) };
}

/**
 * Sends a dead letter. While the topic rejects its content, changes the draft and sends it again.
 *
 * @throws KafkaError if no change can help
 */
export async function sendDeadLetter(
  producer: DeadLetterProducer,
  topic: string,
  draft: DeadLetterDraft,
): Promise<void> {
  for (;;) {
    try {
      await producer.send(topic, draft.build());
      return;
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      if (!isCausedByAnotherRecord(error) && !draft.adaptTo(error.code)) throw error;
    }
  }
}

/**
 * One invalid record fails its whole batch. The other records get an error that has its error as the cause.
 */
export function isCausedByAnotherRecord({ code, cause }: KafkaError): boolean {
  const isAboutRecord = code === 'INVALID_RECORD' || code === 'INVALID_TIMESTAMP';
  return isAboutRecord && cause instanceof KafkaError && cause.code === code;
}

function describeFailure(record: RawRecord, failure: ProcessingFailure): FailureDescription {
  const { name, code, message, stack, cause } = describeError(failure.error);
  const details = {
    timestamp: String(record.timestamp),
    'error.code': code,
    'error.name': name,
    'error.stack': stack,
    'error.cause': cause,
    attempts: String(failure.attempts),
  };
  return { format: 'moldau', consumer: failure.group, reason: message, details };
}

/** Extracts the values of the `moldau.dlt.error.*` headers from any thrown value. */
export function describeError(error: unknown): {
  name?: string;
  code?: string;
  message: string;
  stack?: string;
  cause?: string;
} {
  if (!(error instanceof Error)) return { message: messageOf(error) };
  const code: unknown = 'code' in error ? error.code : undefined;
  return {
    name: error.name,
    ...(typeof code === 'string' || typeof code === 'number' ? { code: String(code) } : {}),
    message: messageOf(error),
    ...(error.cause === undefined ? {} : { cause: describeCause(error.cause) }),
    ...(error.stack === undefined ? {} : { stack: error.stack }),
  };
}

function describeCause(cause: unknown): string {
  return cause instanceof Error ? `${cause.name}: ${messageOf(cause)}` : messageOf(cause);
}

function toHeaderPairs(headers: HeadersToSend): (readonly [string, HeaderValue])[] {
  if (Symbol.iterator in headers) return [...headers];
  const all: (readonly [string, HeaderValue])[] = [];
  for (const [name, value] of Object.entries(headers)) {
    if (Array.isArray(value)) for (const item of value as readonly HeaderValue[]) all.push([name, item]);
    else all.push([name, value as HeaderValue]);
  }
  return all;
}

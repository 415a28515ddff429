// Dead letters: an unprocessable record is sent to another topic with details of the failure, so that its
// partition can continue.
//
// The key, value and headers are copied byte for byte. The added `moldau.dlt.*` headers are all text, so any
// console consumer can show them. Their equivalents:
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
// A replayed dead letter that fails again keeps its earlier headers. The last header of each name is the
// newest.
//
// Invariants: a record counts as processed only after its dead letter is acknowledged.

import { MAX_RECORD_HEADERS } from '@moldau/protocol/records';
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
 */
export function deadLetter(
  topic: string | { readonly name: string } | ((record: RawRecord) => string),
  options: DeadLetterOptions = {},
): DeadLetter {
  return { ...options, kind: 'dead-letter', topic: typeof topic === 'object' ? topic.name : topic };
}

/**
 * Maximum lengths of the error message and the stack trace in a dead letter, in characters. Longer text is
 * truncated.
 */
const MAX_MESSAGE_LENGTH = 1_000;
const MAX_STACK_LENGTH = 4_000;
/**
 * Maximum number of headers copied from the original record. The limit leaves space for the added headers, so
 * that the dead letter itself is not rejected. If the record exceeds the limit, none of its headers are
 * copied.
 */
const MAX_COPIED_HEADERS = MAX_RECORD_HEADERS - 1024;

/** Builds the dead letter for `record`. */
export function deadLetterRecord(
  policy: DeadLetter,
  record: RawRecord,
  failure: ProcessingFailure,
): RecordToSend<Uint8Array | null, Uint8Array | null> {
  const headers: (readonly [string, HeaderValue])[] =
    record.headers.size <= MAX_COPIED_HEADERS
      ? [...record.headers]
      : [['moldau.dlt.dropped.headers', String(record.headers.size)]];
  if (policy.plain !== true) headers.push(...failureHeaders(record, failure));
  if (policy.headers !== undefined) headers.push(...toHeaderPairs(policy.headers(record, failure)));
  return { key: record.key, value: record.value, headers };
}

function failureHeaders(record: RawRecord, failure: ProcessingFailure): (readonly [string, HeaderValue])[] {
  const { name, code, message, stack, cause } = describeError(failure.error);
  const all: (readonly [string, string | undefined])[] = [
    ['topic', record.topic],
    ['partition', String(record.partition)],
    ['offset', String(record.offset)],
    ['timestamp', String(record.timestamp)],
    ['group', failure.group],
    ['error.code', code],
    ['error.name', name],
    ['error.message', truncate(message, MAX_MESSAGE_LENGTH)],
    ['error.stack', truncate(stack, MAX_STACK_LENGTH)],
    ['error.cause', truncate(cause, MAX_MESSAGE_LENGTH)],
    ['attempts', String(failure.attempts)],
  ];
  return all.flatMap(([key, value]) => (value === undefined ? [] : [[`moldau.dlt.${key}`, value] as const]));
}

/** Extracts the values of the `moldau.dlt.error.*` headers from any thrown value. */
export function describeError(error: unknown): {
  name?: string;
  code?: string;
  message: string;
  stack?: string;
  cause?: string;
} {
  if (!(error instanceof Error)) return { message: safeString(error) };
  const code: unknown = 'code' in error ? error.code : undefined;
  return {
    name: error.name,
    ...(typeof code === 'string' || typeof code === 'number' ? { code: String(code) } : {}),
    message: safeString(error.message),
    ...(error.cause === undefined ? {} : { cause: safeString(error.cause) }),
    ...(error.stack === undefined ? {} : { stack: error.stack }),
  };
}

/** Like `String()`, but never throws. */
function safeString(value: unknown): string {
  try {
    return String(value);
  } catch {
    return 'the thrown value cannot be converted to a string';
  }
}

function truncate(text: string | undefined, max: number): string | undefined {
  return text === undefined || text.length <= max ? text : `${text.slice(0, max)}…`;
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

// Dead letters: a record that cannot be processed, sent to another topic with what is known about the failure, so that its partition goes on.
//
// Key, value and headers are those of the record, byte for byte. What is added are headers `moldau.dlt.*`, all of them text (unlike
// Spring's, whose numbers are binary): they are read with any console consumer. Side by side:
//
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
//   moldau.dlt.attempts           -                                  -
//
// A record that comes back from a dead-letter topic and fails again keeps the headers of its first failure below those of the last: the last
// header of a name is the newest (Kafka's `lastHeader`).
//
// Must stay true: the record counts as done only behind the acknowledgement of its dead letter.

import { MAX_RECORD_HEADERS } from '@moldau/protocol/records/index.ts';
import type { HeadersToSend, HeaderValue, RecordToSend, StoredRecord } from '../../record.ts';
import type { RawRecord } from '../record-source.ts';

/** What dead letters are sent with: every producer is one. */
export interface DeadLetterProducer {
  send(topic: string, record: RecordToSend<Uint8Array | null, Uint8Array | null>): Promise<StoredRecord>;
}

/** Why a record could not be processed. */
export interface ProcessingFailure {
  readonly error: unknown;
  /** Calls of the handler; 0 when a serde refused the record. */
  readonly attempts: number;
  readonly group: string | undefined;
}

export interface DeadLetterOptions {
  /** Default: a producer of the same client. */
  readonly producer?: DeadLetterProducer;
  /** More headers. */
  readonly headers?: (record: RawRecord, failure: ProcessingFailure) => HeadersToSend;
  /** Send the key and value only, without `moldau.dlt.*`. Default: false. */
  readonly plain?: boolean;
}

/** Made by `deadLetter`. */
export interface DeadLetter extends DeadLetterOptions {
  readonly kind: 'dead-letter';
  /** The topic, or which one for a record of this topic. */
  readonly topic: string | ((record: RawRecord) => string);
}

/**
 * For `otherwise`: a record that failed in all attempts, or that a serde refused, is sent to `topic` and counts as processed once that
 * is acknowledged. The partition is not kept: the key decides, as for any record.
 */
export function deadLetter(
  topic: string | { readonly name: string } | ((record: RawRecord) => string),
  options: DeadLetterOptions = {},
): DeadLetter {
  return { ...options, kind: 'dead-letter', topic: typeof topic === 'object' ? topic.name : topic };
}

/** A message of an error, in characters; what is longer is cut. */
const MAX_MESSAGE = 1_000;
const MAX_STACK = 4_000;
/** Leaves space for the added headers, so that the dead letter itself is not rejected. */
const MAX_COPIED_HEADERS = MAX_RECORD_HEADERS - 1024;

/** What is sent for `record`. */
export function deadLetterRecord(
  letter: DeadLetter,
  record: RawRecord,
  failure: ProcessingFailure,
): RecordToSend<Uint8Array | null, Uint8Array | null> {
  const headers: (readonly [string, HeaderValue])[] =
    record.headers.size <= MAX_COPIED_HEADERS
      ? [...record.headers]
      : [['moldau.dlt.dropped.headers', String(record.headers.size)]];
  if (letter.plain !== true) headers.push(...failureHeaders(record, failure));
  if (letter.headers !== undefined) headers.push(...pairs(letter.headers(record, failure)));
  return { key: record.key, value: record.value, headers };
}

function failureHeaders(record: RawRecord, failure: ProcessingFailure): (readonly [string, HeaderValue])[] {
  const { name, code, message, stack } = described(failure.error);
  const all: (readonly [string, string | undefined])[] = [
    ['topic', record.topic],
    ['partition', String(record.partition)],
    ['offset', String(record.offset)],
    ['timestamp', String(record.timestamp)],
    ['group', failure.group],
    ['error.code', code],
    ['error.name', name],
    ['error.message', cut(message, MAX_MESSAGE)],
    ['error.stack', cut(stack, MAX_STACK)],
    ['attempts', String(failure.attempts)],
  ];
  return all.flatMap(([key, value]) => (value === undefined ? [] : [[`moldau.dlt.${key}`, value] as const]));
}

/** Whatever was thrown, as text. */
function described(error: unknown): { name?: string; code?: string; message: string; stack?: string } {
  if (!(error instanceof Error)) return { message: textOf(error) };
  const code: unknown = 'code' in error ? error.code : undefined;
  return {
    name: error.name,
    ...(typeof code === 'string' || typeof code === 'number' ? { code: String(code) } : {}),
    message: error.message,
    ...(error.stack === undefined ? {} : { stack: error.stack }),
  };
}

/** `String` of anything, of objects that refuse to be text as well. */
function textOf(value: unknown): string {
  try {
    return String(value);
  } catch {
    return 'a value that cannot be shown as text was thrown';
  }
}

function cut(text: string | undefined, max: number): string | undefined {
  return text === undefined || text.length <= max ? text : `${text.slice(0, max)}…`;
}

function pairs(headers: HeadersToSend): (readonly [string, HeaderValue])[] {
  if (Array.isArray(headers)) return [...(headers as readonly (readonly [string, HeaderValue])[])];
  const all: (readonly [string, HeaderValue])[] = [];
  for (const [name, value] of Object.entries(
    headers as Readonly<Record<string, HeaderValue | readonly HeaderValue[]>>,
  )) {
    if (Array.isArray(value)) for (const one of value as readonly HeaderValue[]) all.push([name, one]);
    else all.push([name, value as HeaderValue]);
  }
  return all;
}

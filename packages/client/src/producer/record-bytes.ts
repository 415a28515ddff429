// Validates and serializes the fields of a record before it reaches a batch.

import type { RecordHeader } from '@moldau/protocol/records/index.ts';

import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { HeadersToSend, HeaderValue, RecordToSend } from '../record.ts';
import type { AnyTopic } from '../topic.ts';

/** A record for a topic that is given by name. Strings are encoded as UTF-8. */
export type RawRecord = RecordToSend<Uint8Array | string | null, Uint8Array | string | null>;

// oxlint-disable-next-line typescript/no-explicit-any -- of any topic
export type AnyRecord = RecordToSend<any, any>;

export function nameOf(topic: AnyTopic | string): string {
  return typeof topic === 'string' ? topic : topic.name;
}

/** @throws KafkaError SERIALIZATION_FAILED */
export function keyBytes(topic: AnyTopic | string, record: AnyRecord): Uint8Array | null {
  const key: unknown = record.key;
  if (typeof topic === 'string') return rawBytes(topic, 'key', key);
  try {
    return topic.key.serialize(key);
  } catch (cause) {
    throw refused(topic.name, 'key', topic.key.name, cause);
  }
}

/** @throws KafkaError SERIALIZATION_FAILED */
export function valueBytes(topic: AnyTopic | string, record: AnyRecord): Uint8Array | null {
  const value: unknown = record.value;
  if (typeof topic === 'string') return rawBytes(topic, 'value', value);
  try {
    return topic.value.serialize(value);
  } catch (cause) {
    throw refused(topic.name, 'value', topic.value.name, cause);
  }
}

/**
 * Converts headers to a list. Returns undefined if there are none.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function headersOf(
  topic: AnyTopic | string,
  headers: HeadersToSend | undefined,
): RecordHeader[] | undefined {
  if (headers === undefined) return undefined;
  if (typeof headers !== 'object' || headers === null)
    throw clientError('INVALID_ARGUMENT', `invalid record headers: ${String(headers)}`, {
      topic: nameOf(topic),
      hint: 'Pass an object, a Map, name/value pairs or the headers of a consumed record.',
    });
  const pairs: RecordHeader[] = [];
  if (isPairs(headers)) {
    for (const [key, value] of headers) pairs.push(header(topic, key, value));
  } else {
    for (const key of Object.keys(headers)) {
      const value = headers[key]!;
      if (Array.isArray(value)) for (const one of value) pairs.push(header(topic, key, one as HeaderValue));
      else pairs.push(header(topic, key, value as HeaderValue));
    }
  }
  return pairs.length === 0 ? undefined : pairs;
}

/**
 * Validates a timestamp, which defaults to `now`.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function timestampOf(
  topic: AnyTopic | string,
  timestamp: number | Date | undefined,
  now: number,
): number {
  if (timestamp === undefined) return now;
  const ms = typeof timestamp === 'number' ? timestamp : timestamp.getTime();
  if (!Number.isSafeInteger(ms) || ms < 0 || ms > LATEST)
    throw clientError('INVALID_ARGUMENT', `invalid record timestamp ${String(timestamp)}`, {
      topic: nameOf(topic),
      hint: 'Pass a valid Date or an integer number of milliseconds since the Unix epoch.',
    });
  return ms;
}

/**
 * Validates a partition. Returns -1 if the record has none.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function partitionOf(topic: AnyTopic | string, partition: number | undefined): number {
  if (partition === undefined) return -1;
  if (Number.isInteger(partition) && partition >= 0) return partition;
  throw clientError('INVALID_ARGUMENT', `invalid record partition ${String(partition)}`, {
    topic: nameOf(topic),
  });
}

/** This limit keeps the difference between two timestamps a safe integer. */
const LATEST = 2 ** 52;

function rawBytes(topic: string, what: 'key' | 'value', given: unknown): Uint8Array | null {
  if (given instanceof Uint8Array) return given;
  if (typeof given === 'string') return Buffer.from(given);
  if (given === null || (given === undefined && what === 'key')) return null;
  const cause = new TypeError(`a topic given by name accepts only bytes, strings and null, got ${typeof given}`);
  throw refused(topic, what, 'bytes', cause);
}

function header(topic: AnyTopic | string, key: string, value: HeaderValue): RecordHeader {
  if (typeof key === 'string') {
    if (value === null || value instanceof Uint8Array) return { key, value };
    if (typeof value === 'string') return { key, value: Buffer.from(value) };
  }
  throw clientError('INVALID_ARGUMENT', `header ${key} has the invalid type ${typeof value}`, {
    topic: nameOf(topic),
    hint: 'A header name must be a string. Its value must be a string, bytes or null.',
  });
}

function isPairs(headers: HeadersToSend): headers is Iterable<readonly [string, HeaderValue]> {
  return Symbol.iterator in headers;
}

function refused(topic: string, what: 'key' | 'value', serde: string, cause: unknown): KafkaError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return clientError(
    'SERIALIZATION_FAILED',
    `cannot serialize the record's ${what} as ${serde}: ${reason}`,
    {
      topic,
      cause,
    },
  );
}

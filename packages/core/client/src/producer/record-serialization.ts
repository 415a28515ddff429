// Validates and serializes the fields of a record before it reaches a batch.

import { isDate } from 'node:util/types';
import type { OptionRules } from '@moldau/primitives';
import type { RecordHeader } from '@moldau/protocol/records';
import { checkOptions } from '../errors/check-options.ts';

import { clientError, type KafkaError } from '../errors/kafka-error.ts';
import type { ConsumerRecord, HeadersToSend, HeaderValue, RecordToSend } from '../record.ts';
import { type Serde, SerdeNotReadyError } from '../serde/serde.ts';
import type { AnyTopic } from '../topic.ts';

/** A record for a topic that is given by name. Strings are encoded as UTF-8. */
export type UntypedRecord = RecordToSend<Uint8Array | string | null, Uint8Array | string | null>;

// oxlint-disable-next-line typescript/no-explicit-any -- of any topic
export type AnyRecord = RecordToSend<any, any>;

/** An application may send a record that a consumer or a share consumer has returned. */
const RECORD_RULES: OptionRules<UntypedRecord, ConsumerRecord & { readonly deliveryCount: number }> = {
  key: true,
  value: true,
  headers: 'opaque',
  partition: true,
  timestamp: true,
  deliverAt: true,
  delay: 'duration',
  scheduleId: true,
  topic: 'ignored',
  offset: 'ignored',
  leaderEpoch: 'ignored',
  deliveryCount: 'ignored',
};

export function topicName(topic: AnyTopic | string): string {
  return typeof topic === 'string' ? topic : topic.name;
}

/**
 * Runs for every record, so it allocates nothing. Comparing the common names is much faster than a lookup.
 *
 * @throws KafkaError INVALID_ARGUMENT if the record has an unknown field, or names another topic
 */
export function checkRecordFields(topic: AnyTopic | string, record: AnyRecord): void {
  for (const name in record)
    switch (name as keyof typeof RECORD_RULES) {
      case 'value':
      case 'key':
      case 'headers':
      case 'partition':
      case 'timestamp':
      case 'offset':
      case 'leaderEpoch':
        continue;
      case 'topic':
        checkRecordTopic(topicName(topic), record as Partial<ConsumerRecord>);
        continue;
      default:
        if (!Object.hasOwn(RECORD_RULES, name)) checkOptions<UntypedRecord>('a record', record, RECORD_RULES);
    }
}

/** A consumed record has an offset, and its `topic` is where it came from. */
function checkRecordTopic(destination: string, { topic, offset }: Partial<ConsumerRecord>): void {
  if (offset !== undefined || topicName(topic ?? destination) === destination) return;
  throw clientError(
    'INVALID_ARGUMENT',
    `the record names the topic ${topicName(topic!)}, but is sent to ${destination}`,
    {
      hint: 'Only the first argument selects the topic. Remove `topic` from the record.',
    },
  );
}

/** A key or value whose serde is not ready. */
export class DeferredPart {
  readonly serde: Serde<unknown>;
  /** A copy of the application's value, because the application may modify it once `send()` has returned. */
  readonly value: unknown;
  readonly notReady: SerdeNotReadyError;

  constructor(serde: Serde<unknown>, value: unknown, notReady: SerdeNotReadyError) {
    this.serde = serde;
    this.value = value;
    this.notReady = notReady;
  }
}

/** @throws KafkaError SERIALIZATION_FAILED */
export function serializeKey(topic: AnyTopic | string, record: AnyRecord): Uint8Array | null | DeferredPart {
  const key: unknown = record.key;
  if (typeof topic === 'string') return rawBytes(topic, 'key', key);
  try {
    return topic.key.serialize(key, topic.name, 'key');
  } catch (cause) {
    if (cause instanceof SerdeNotReadyError) return new DeferredPart(topic.key, copyValue(key), cause);
    throw serializationError(topic.name, 'key', topic.key.name, cause);
  }
}

/** @throws KafkaError SERIALIZATION_FAILED */
export function serializeValue(
  topic: AnyTopic | string,
  record: AnyRecord,
): Uint8Array | null | DeferredPart {
  const value: unknown = record.value;
  if (typeof topic === 'string') return rawBytes(topic, 'value', value);
  try {
    return topic.value.serialize(value, topic.name, 'value');
  } catch (cause) {
    if (cause instanceof SerdeNotReadyError) return new DeferredPart(topic.value, copyValue(value), cause);
    throw serializationError(topic.name, 'value', topic.value.name, cause);
  }
}

/**
 * Calls the serde of a deferred key or value again.
 *
 * @throws KafkaError SERIALIZATION_FAILED
 */
export function serializeDeferred(
  topic: string,
  part: 'key' | 'value',
  { serde, value }: DeferredPart,
): Uint8Array | null | DeferredPart {
  try {
    return serde.serialize(value, topic, part);
  } catch (cause) {
    if (cause instanceof SerdeNotReadyError) return new DeferredPart(serde, value, cause);
    throw serializationError(topic, part, serde.name, cause);
  }
}

/**
 * Copies plain objects, arrays, maps, dates and bytes. Instances of other classes are shared, because a copy
 * would lose their private state. structuredClone() would drop their methods.
 */
function copyValue(value: unknown, copies = new Map<object, unknown>()): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value);
  if (value instanceof Date) return new Date(value);
  if (copies.has(value)) return copies.get(value);
  // Within a cycle, the original takes the place of the copy.
  copies.set(value, value);
  const copyEntry = ([key, item]: [unknown, unknown]) => [key, copyValue(item, copies)] as const;
  const prototype: unknown = Object.getPrototypeOf(value);
  let copy: unknown = value;
  if (Array.isArray(value)) copy = value.map((item) => copyValue(item, copies));
  else if (prototype === Map.prototype) copy = new Map(Array.from(value as Map<unknown, unknown>, copyEntry));
  else if (prototype === Object.prototype || prototype === null)
    copy = Object.fromEntries(Object.entries(value).map(copyEntry));
  copies.set(value, copy);
  return copy;
}

/**
 * Converts headers to a list. Returns undefined if there are none.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function serializeHeaders(
  topic: AnyTopic | string,
  headers: HeadersToSend | undefined,
): RecordHeader[] | undefined {
  if (headers === undefined) return undefined;
  if (typeof headers !== 'object' || headers === null) throw invalidHeadersError(topic, String(headers));
  const pairs: RecordHeader[] = [];
  if (isPairs(headers)) {
    for (const pair of headers) {
      if (!Array.isArray(pair)) throw invalidHeadersError(topic, `an item has type ${typeof pair}`);
      pairs.push(toHeader(topic, pair[0], pair[1]));
    }
  } else {
    for (const key of Object.keys(headers)) {
      const value = headers[key]!;
      if (Array.isArray(value))
        for (const item of value) pairs.push(toHeader(topic, key, item as HeaderValue));
      else pairs.push(toHeader(topic, key, value as HeaderValue));
    }
  }
  return pairs.length === 0 ? undefined : pairs;
}

/**
 * Validates a timestamp, which defaults to `now`. -1 is Kafka's value for a record without a timestamp, which
 * an application passes on when it forwards such a record.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function resolveTimestamp(
  topic: AnyTopic | string,
  timestamp: number | Date | undefined,
  now: number,
): number {
  if (timestamp === undefined) return now;
  if (timestamp === -1) return timestamp;
  const ms = typeof timestamp === 'number' ? timestamp : isDate(timestamp) ? timestamp.getTime() : NaN;
  if (!Number.isSafeInteger(ms) || ms < 0 || ms > MAX_TIMESTAMP)
    throw clientError('INVALID_ARGUMENT', `invalid record timestamp ${String(timestamp)}`, {
      topic: topicName(topic),
      hint: 'Pass a valid Date or an integer number of milliseconds since the Unix epoch.',
    });
  return ms;
}

/**
 * Validates a partition. Returns -1 if the record has none.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function resolvePartition(topic: AnyTopic | string, partition: number | undefined): number {
  if (partition === undefined) return -1;
  if (Number.isInteger(partition) && partition >= 0) return partition;
  throw clientError('INVALID_ARGUMENT', `invalid record partition ${String(partition)}`, {
    topic: topicName(topic),
  });
}

/**
 * The largest accepted timestamp. With this limit, the difference between two timestamps is always a safe
 * integer.
 */
const MAX_TIMESTAMP = 2 ** 52;

function rawBytes(topic: string, part: 'key' | 'value', input: unknown): Uint8Array | null {
  if (input instanceof Uint8Array) return input;
  if (typeof input === 'string') return Buffer.from(input);
  if (input === null || (input === undefined && part === 'key')) return null;
  const cause = new TypeError(
    `a topic given by name accepts only bytes, strings and null, got ${typeof input}. ` +
      `For other types, pass a typed topic, such as topic('${topic}', { ${part}: json() })`,
  );
  throw serializationError(topic, part, 'bytes', cause);
}

function toHeader(topic: AnyTopic | string, key: string, value: HeaderValue): RecordHeader {
  if (typeof key === 'string') {
    if (value === null || value instanceof Uint8Array) return { key, value };
    if (typeof value === 'string') return { key, value: Buffer.from(value) };
  }
  throw clientError(
    'INVALID_ARGUMENT',
    `header ${key} is invalid: its name has type ${typeof key} and its value has type ${typeof value}`,
    {
      topic: topicName(topic),
      hint: 'A header name must be a string. Its value must be a string, bytes or null.',
    },
  );
}

function invalidHeadersError(topic: AnyTopic | string, reason: string): KafkaError {
  return clientError('INVALID_ARGUMENT', `invalid record headers: ${reason}`, {
    topic: topicName(topic),
    hint: 'Pass an object, a Map, name/value pairs or the headers of a consumed record.',
  });
}

function isPairs(headers: HeadersToSend): headers is Iterable<readonly [string, HeaderValue]> {
  return Symbol.iterator in headers;
}

export function serializationError(
  topic: string,
  part: 'key' | 'value',
  serde: string,
  cause: unknown,
): KafkaError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return clientError('SERIALIZATION_FAILED', `cannot serialize the record's ${part} as ${serde}: ${reason}`, {
    topic,
    cause,
  });
}

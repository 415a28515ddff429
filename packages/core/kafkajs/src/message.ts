// Converts between KafkaJS messages and the records of @moldau/client.
//
// Invariants, for consumed messages:
// - Keys, values and header values are Buffer views of the fetched bytes, not copies.
// - Offsets and timestamps are strings.

import { inspect } from 'node:util';

import type { ConsumerRecord, Headers } from '@moldau/client';

import { KafkaJSNonRetriableError } from './errors.ts';

export interface IHeaders {
  [key: string]: Buffer | string | (Buffer | string)[] | undefined;
}

export interface Message {
  key?: Buffer | string | null;
  value: Buffer | string | null;
  partition?: number;
  headers?: IHeaders;
  /** A Unix timestamp in ms. Default: the current time. */
  timestamp?: string;
}

export interface RecordBatchEntry {
  key: Buffer | null;
  value: Buffer | null;
  timestamp: string;
  attributes: number;
  offset: string;
  headers: IHeaders;
  size?: never;
}

/**
 * The message format before Kafka 0.11. This package never returns it. The type exists only for compatibility
 * with KafkaJS's types.
 */
export interface MessageSetEntry {
  key: Buffer | null;
  value: Buffer | null;
  timestamp: string;
  attributes: number;
  offset: string;
  size: number;
  headers?: never;
}

export type KafkaMessage = MessageSetEntry | RecordBatchEntry;

/** A record for the client's producer. */
export interface OutgoingRecord {
  readonly key: Uint8Array | string | null;
  readonly value: Uint8Array | string | null;
  readonly headers?: readonly (readonly [string, Uint8Array | string | null])[];
  readonly partition: number;
  readonly timestamp: number;
}

export function toOutgoingRecord(
  topic: string,
  message: Message,
  partition: number,
  now: number,
): OutgoingRecord {
  const { headers } = message;
  const record = {
    key: toBytes(message.key),
    value: toBytes(message.value),
    partition,
    timestamp: parseTimestamp(topic, message.timestamp, now),
  };
  return headers === undefined || headers === null ? record : { ...record, headers: toHeaderPairs(headers) };
}

/**
 * Converts a key, value or header value to a type that the client's producer accepts. Like KafkaJS, it
 * rejects objects, which would otherwise be stored as `[object Object]`.
 *
 * @throws TypeError if the value is not a string, bytes, null or undefined
 */
function toBytes(value: unknown): Uint8Array | string | null {
  if (value === undefined || value === null) return null;
  if (typeof value === 'string' || value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  throw new TypeError(
    'Message keys, values and headers must be strings or Buffers, not ' +
      `${inspect(value, { breakLength: Infinity }).slice(0, 100)}. Convert it with JSON.stringify() ` +
      'or String().',
  );
}

function parseTimestamp(topic: string, timestamp: unknown, now: number): number {
  if (timestamp === undefined || timestamp === null || timestamp === '') return now;
  const time = Number(timestamp);
  if (Number.isSafeInteger(time)) return time;
  throw new KafkaJSNonRetriableError(
    `Invalid timestamp ${inspect(timestamp)} in a message for topic "${topic}": expected a Unix ` +
      'timestamp in ms, as a string',
  );
}

function toHeaderPairs(headers: IHeaders): [string, Uint8Array | string | null][] {
  const pairs: [string, Uint8Array | string | null][] = [];
  for (const [name, value] of Object.entries(headers)) {
    for (const item of Array.isArray(value) ? value : [value]) pairs.push([name, toBytes(item)]);
  }
  return pairs;
}

export const asBuffer = (bytes: Uint8Array | null): Buffer | null =>
  bytes === null ? null : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** Converts a record to the message that `eachMessage` and `eachBatch` receive, always in the v2 format. */
export function toKafkaMessage(
  record: ConsumerRecord<string, Uint8Array | null, Uint8Array | null>,
): RecordBatchEntry {
  const message = {
    magicByte: 2,
    attributes: 0,
    timestamp: String(record.timestamp),
    offset: String(record.offset),
    key: asBuffer(record.key),
    value: asBuffer(record.value),
    headers: toHeaders(record.headers),
    isControlRecord: false,
  };
  return message;
}

function toHeaders(headers: Headers): IHeaders {
  const result: IHeaders = {};
  if (headers.size === 0) return result;
  for (const [name, bytes] of headers) {
    // A header without a value is null, as in KafkaJS, although the KafkaJS types do not allow null.
    const value = asBuffer(bytes) as Buffer;
    const existing = Object.hasOwn(result, name) ? result[name] : undefined;
    if (existing === undefined && !Object.hasOwn(result, name)) result[name] = value;
    else if (Array.isArray(existing)) existing.push(value);
    else result[name] = [existing as Buffer, value];
  }
  return result;
}

// Turns a source's record into a Kafka record by applying the transforms and then the converters. Without a
// converter, text is encoded as UTF-8, bytes are unchanged, and everything else is JSON.
//
// Invariants:
// - Values are normalized to their schema with conform() before transforms and converters see them.
// - An invalid record causes a DataError.

import { type HeadersToSend, type HeaderValue, KafkaError } from '@moldau/client';
import { conform } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { encodeUtf8 } from '@moldau/schemas/data/value-text';
import type { SourceRecord } from '../connector.ts';
import type { Conversion } from '../conversion.ts';
import type { Converter } from '../converters/converter.ts';

export interface SerializedRecord {
  readonly topic: string;
  readonly record: {
    readonly key: Uint8Array | null;
    readonly value: Uint8Array | null;
    readonly headers?: HeadersToSend;
    readonly timestamp?: number;
  };
}

/**
 * Transforms and serializes a record. Returns undefined if a transform drops the record. A transform can also
 * change the topic.
 */
export async function serializeRecord(
  record: SourceRecord,
  topic: string,
  conversion: Conversion,
): Promise<SerializedRecord | undefined> {
  const { headers, timestamp } = record;
  const key = toData(record.keySchema, record.key);
  const value = toData(record.valueSchema, record.value);
  const { transform } = conversion;
  const output =
    transform === undefined
      ? { topic, key, value, headers }
      : transform({
          topic,
          partition: undefined,
          offset: undefined,
          timestamp,
          key,
          value,
          headers: headers === undefined ? [] : toHeaderPairs(headers),
        });
  if (output === undefined) return undefined;
  return {
    topic: output.topic,
    record: {
      key: await serialize(conversion.key, output.key, output.topic),
      value: await serialize(conversion.value, output.value, output.topic),
      ...(output.headers === undefined ? {} : { headers: output.headers }),
      ...(timestamp === undefined ? {} : { timestamp }),
    },
  };
}

/**
 * Pairs a key or value with its schema, and normalizes it. Null is accepted as a tombstone even if the schema
 * is not optional.
 */
function toData(schema: DataSchema | undefined, value: unknown): Data {
  if (value !== null && value !== undefined)
    return { schema: schema?.type === 'json' ? undefined : schema, value: conform(schema, value) };
  return { schema: schema?.optional === true ? schema : undefined, value: null };
}

function serialize(
  converter: Converter | undefined,
  data: Data,
  topic: string,
): Uint8Array | null | Promise<Uint8Array | null> {
  if (converter !== undefined) return converter.write(data, topic);
  const { schema, value } = data;
  if (value === null || value instanceof Uint8Array) return value;
  return encodeUtf8(typeof value === 'string' ? value : stringifyJson(value, schema));
}

function toHeaderPairs(headers: HeadersToSend): readonly (readonly [string, HeaderValue])[] {
  if (Symbol.iterator in headers) return [...headers];
  return Object.entries(headers).flatMap(([name, value]) =>
    (Array.isArray(value) ? (value as readonly HeaderValue[]) : [value as HeaderValue]).map(
      (item) => [name, item] as const,
    ),
  );
}

const TOO_LARGE = new Set(['RECORD_TOO_LARGE', 'MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE']);
const INVALID = new Set([
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'INVALID_ARGUMENT',
]);

/**
 * Classifies the error of a failed send. Returns undefined if the record did not cause the failure.
 *
 * If the record itself caused the failure, sending it again cannot succeed.
 */
export function classifyRecordError(error: unknown): 'too-large' | 'invalid' | undefined {
  if (error instanceof DataError) return 'invalid';
  if (!(error instanceof KafkaError)) return undefined;
  return TOO_LARGE.has(error.code) ? 'too-large' : INVALID.has(error.code) ? 'invalid' : undefined;
}

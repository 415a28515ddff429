// Turns a source's record into a Kafka record by applying the transforms and then the converters. Without a
// converter, text is UTF-8, bytes are unchanged, and everything else is JSON.
//
// Invariants: transforms and converters see values in the data model's representation, even if the source
// sent an equivalent one. An invalid record causes a DataError.

import type { HeadersToSend, HeaderValue } from '@moldau/client';
import type { SourceRecord } from '../connector.ts';
import type { Converter } from '../converters/converter.ts';
import { conform } from '../data/conform.ts';
import { stringifyJson } from '../data/payload.ts';
import type { Data, DataSchema } from '../data/schema.ts';
import { encodeUtf8 } from '../data/utf8.ts';
import type { Conversion } from '../plan-conversion.ts';

export interface SentRecord {
  readonly topic: string;
  readonly record: {
    readonly key: Uint8Array | null;
    readonly value: Uint8Array | null;
    readonly headers?: HeadersToSend;
    readonly timestamp?: number;
  };
}

/** Returns undefined if a transform drops the record. A transform can also change `topic`. */
export async function sentRecord(
  given: SourceRecord,
  topic: string,
  conversion: Conversion,
): Promise<SentRecord | undefined> {
  const { headers, timestamp } = given;
  const key = dataOf(given.keySchema, given.key);
  const value = dataOf(given.valueSchema, given.value);
  const { transform } = conversion;
  const made =
    transform === undefined
      ? { topic, key, value, headers }
      : transform({
          topic,
          partition: undefined,
          offset: undefined,
          timestamp,
          key,
          value,
          headers: headers === undefined ? [] : pairsOf(headers),
        });
  if (made === undefined) return undefined;
  return {
    topic: made.topic,
    record: {
      key: await written(conversion.key, made.key, made.topic),
      value: await written(conversion.value, made.value, made.topic),
      ...(made.headers === undefined ? {} : { headers: made.headers }),
      ...(timestamp === undefined ? {} : { timestamp }),
    },
  };
}

/** A null is a tombstone even if the schema is not optional. */
function dataOf(schema: DataSchema | undefined, value: unknown): Data {
  if (value !== null && value !== undefined)
    return { schema: schema?.type === 'json' ? undefined : schema, value: conform(schema, value) };
  return { schema: schema?.optional === true ? schema : undefined, value: null };
}

function written(
  converter: Converter | undefined,
  data: Data,
  topic: string,
): Uint8Array | null | Promise<Uint8Array | null> {
  if (converter !== undefined) return converter.write(data, topic);
  const { schema, value } = data;
  if (value === null || value instanceof Uint8Array) return value;
  return encodeUtf8(typeof value === 'string' ? value : stringifyJson(value, schema));
}

function pairsOf(headers: HeadersToSend): readonly (readonly [string, HeaderValue])[] {
  if (Symbol.iterator in headers) return [...headers];
  return Object.entries(headers).flatMap(([name, value]) =>
    (Array.isArray(value) ? (value as readonly HeaderValue[]) : [value as HeaderValue]).map(
      (each) => [name, each] as const,
    ),
  );
}

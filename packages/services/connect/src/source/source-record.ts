// Turns a source's record into a Kafka record by applying the transforms and then the converters. Without a
// converter, text is encoded as UTF-8, bytes are unchanged, and everything else is JSON. If the topic has a
// schema, that schema validates and encodes the value.
//
// Invariants:
// - Values are normalized to their schema with conform() before transforms and converters see them, unless
//   the converter does that itself.
// - An invalid record causes a DataError.

import { type HeadersToSend, type HeaderValue, KafkaError } from '@moldau/client';
import { checkOptions, MoldauError, type OptionRules } from '@moldau/primitives';
import type { TopicSchema } from '@moldau/schemas/client/topic-schema';
import { prefixLength } from '@moldau/schemas/client/wire-format';
import { conform } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJson, parseJsonBytes } from '@moldau/schemas/data/json';
import { stringifyJson } from '@moldau/schemas/data/payload';
import { type Data, type DataSchema, isPlainObject } from '@moldau/schemas/data/schema';
import { encodeUtf8 } from '@moldau/schemas/data/value-text';
import type { SourceRecord } from '../api/source-api.ts';
import type { Conversion } from '../runtime/conversion.ts';
import type { Converter } from '../converters/converter.ts';

type Bytes = Uint8Array | null;

interface Placement {
  readonly topic: string;
  readonly partition: number | undefined;
  readonly timestamp: number | undefined;
  readonly headers: HeadersToSend | undefined;
}

export interface SerializedRecord {
  readonly topic: string;
  readonly record: {
    readonly key: Bytes;
    readonly value: Bytes;
    readonly partition?: number;
    readonly headers?: HeadersToSend;
    readonly timestamp?: number;
  };
}

const RECORD_RULES: OptionRules<SourceRecord> = {
  topic: true,
  key: true,
  value: true,
  keySchema: 'opaque',
  valueSchema: 'opaque',
  headers: 'opaque',
  timestamp: true,
  partition: true,
  isSerialized: 'boolean',
  keyBytes: true,
  previousValueHeader: true,
  hasExternalSchemas: 'boolean',
  fallback: true,
  isSentSingly: 'boolean',
};

/**
 * Transforms and serializes a record. Returns undefined if a transform drops the record. A transform can also
 * change the topic. It returns a promise only if it must wait for a schema registry.
 */
export function serializeRecord(
  record: SourceRecord,
  defaultTopic: string | undefined,
  conversion: Conversion,
): SerializedRecord | undefined | Promise<SerializedRecord> {
  for (const name in record)
    if (!Object.hasOwn(RECORD_RULES, name)) checkOptions('a source record', record, RECORD_RULES);
  const { topic = defaultTopic, partition, timestamp, headers } = record;
  if (topic === undefined)
    throw new MoldauError(
      'INVALID_ARGUMENT',
      'The record has no topic. Set one on the record, or set the "topic" config.',
    );
  if (record.isSerialized === true)
    return toSerialized(
      { topic, partition, timestamp, headers },
      (record.key ?? null) as Bytes,
      record.value as Bytes,
    );
  const { transform } = conversion;
  const isChecked = (converter: Converter | undefined): boolean =>
    transform === undefined && (converter === undefined || converter.checksStructs === true);
  const data = {
    topic,
    partition,
    timestamp,
    headers,
    key: toData(record.keySchema, record.key, isChecked(conversion.key)),
    value: toData(record.valueSchema, record.value, isChecked(conversion.value)),
  };
  const output =
    transform === undefined
      ? data
      : transform({
          ...data,
          offset: undefined,
          headers: headers === undefined ? [] : toHeaderPairs(headers),
        });
  if (output === undefined) return undefined;
  const isExternal = record.hasExternalSchemas === true;
  const key = record.keyBytes ?? serialize(conversion.key, output.key, output.topic, isExternal);
  const writeValue = (): Bytes | Promise<Bytes> => {
    const write = (schema: TopicSchema | undefined): Bytes | Promise<Bytes> =>
      schema === undefined
        ? serialize(conversion.value, output.value, output.topic, isExternal)
        : encodeWith(schema, output.value);
    // The schema of a change event is that of its table.
    if (isExternal || output.value.value === null) return write(undefined);
    const schema = conversion.topicSchemas?.get(output.topic);
    return schema instanceof Promise ? schema.then(write) : write(schema);
  };
  if (key instanceof Promise)
    return key.then(async (bytes) => toSerialized(output, bytes, await writeValue()));
  const value = writeValue();
  return value instanceof Promise
    ? value.then((bytes) => toSerialized(output, key, bytes))
    : toSerialized(output, key, value);
}

/** Adds the value of the previous record to a tombstone, if that record has the same key. */
export function withPreviousValue(
  tombstone: SerializedRecord['record'],
  previous: SerializedRecord['record'] | undefined,
  header: string,
): SerializedRecord['record'] {
  const { key, value, headers = [] } = tombstone;
  if (value !== null || !key || !previous?.key || !previous.value) return tombstone;
  if (Buffer.compare(key, previous.key) !== 0) return tombstone;
  return { ...tombstone, headers: [...toHeaderPairs(headers), [header, previous.value]] };
}

/** Converts a key whose schema is external, without the transforms. */
export function serializeKey(
  topic: string,
  { schema, value }: Data,
  conversion: Conversion,
): Bytes | Promise<Bytes> {
  return serialize(conversion.key, toData(schema, value, false), topic, true);
}

/** See `SourceTopics.editValue`. */
export async function editValue(
  converter: Converter | undefined,
  topic: string,
  bytes: Uint8Array,
  edit: (data: Data) => unknown,
): Promise<Uint8Array | undefined> {
  try {
    const data = (await converter?.read(bytes, topic)) ?? { schema: undefined, value: parseJsonBytes(bytes) };
    const edited = { ...data, value: edit(data) };
    if (edited.value === data.value) return bytes;
    return (
      (await (converter?.rewrite?.(bytes, edited) ?? serialize(converter, edited, topic, true))) ?? undefined
    );
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

function toSerialized(
  { topic, partition, timestamp, headers }: Placement,
  key: Bytes,
  value: Bytes,
): SerializedRecord {
  // The producer treats a field that is undefined as absent.
  return { topic, record: { key, value, partition, timestamp, headers } as SerializedRecord['record'] };
}

/**
 * Pairs a key or value with its schema, and normalizes it. Null is accepted as a tombstone even if the schema
 * is not optional.
 *
 * @param isChecked whether a struct goes straight to a writer that checks it, which saves a copy
 */
function toData(schema: DataSchema | undefined, value: unknown, isChecked: boolean): Data {
  if (isChecked && schema?.type === 'struct' && isPlainObject(value)) return { schema, value };
  if (value !== null && value !== undefined)
    return { schema: schema?.type === 'json' ? undefined : schema, value: conform(schema, value) };
  return { schema: schema?.optional === true ? schema : undefined, value: null };
}

function serialize(
  converter: Converter | undefined,
  data: Data,
  topic: string,
  isExternal: boolean,
): Bytes | Promise<Bytes> {
  if (converter !== undefined) return converter.write(data, topic, isExternal);
  const { schema, value } = data;
  if (value === null || value instanceof Uint8Array) return value;
  return encodeUtf8(typeof value === 'string' ? value : stringifyJson(value, schema));
}

/** Text and bytes are serialized already: as a JSON document, or by a serializer that has validated them. */
function encodeWith(schema: TopicSchema, data: Data): Uint8Array {
  const { value } = data;
  if (typeof value === 'string') return schema.encode({ schema: undefined, value: parseJson(value) });
  if (!(value instanceof Uint8Array)) return schema.encode(data);
  return prefixLength(value) > 0 ? value : schema.encode({ schema: undefined, value: parseJsonBytes(value) });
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

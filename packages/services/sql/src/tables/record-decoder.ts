// Decodes the keys or the values of a topic. The format `json` reads whatever describes itself: plain JSON,
// Kafka Connect's envelope, and data with a schema id in its prefix or in a header.
//
// Invariant: the same bytes give the same result throughout a query.

import { isUtf8 } from 'node:buffer';
import {
  peekSchemaId,
  readFrame,
  type RecordPart,
  SCHEMA_ID_HEADERS,
  type SchemaId,
} from '@moldau/schemas/client/wire-format';
import { SchemaCache } from '@moldau/schemas/codec/schema-cache';
import { fromPayload } from '@moldau/schemas/data/conform';
import { DataError, mismatch } from '@moldau/schemas/data/data-error';
import { fromBigInt } from '@moldau/schemas/data/exact-number';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { readEnvelopeSchema } from '@moldau/schemas/data/json-envelope';
import { ValueBudget } from '@moldau/schemas/data/limits';
import { READABLE, toPayload } from '@moldau/schemas/data/payload';
import { type Data, type DataSchema, isPlainObject, SCHEMA_TYPES } from '@moldau/schemas/data/schema';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import type { TopicSource } from '../source/topic-source.ts';
import { JsonPicker } from './json-picker.ts';
import type { TopicRecord } from './read-records.ts';
import type { RegistrySchemas, SchemaReader } from './registry-schemas.ts';

export const RECORD_FORMATS = ['json', 'text', 'bytes', 'int32', 'int64', 'double'] as const;
export type RecordFormat = (typeof RECORD_FORMATS)[number];

type Encoded = Pick<TopicRecord, 'key' | 'value' | 'headers'>;

const FIXED_FORMATS: Record<
  Exclude<RecordFormat, 'json'>,
  { schema: DataSchema; read(bytes: Uint8Array): unknown }
> = {
  text: { schema: { type: 'string' }, read: decodeUtf8 },
  bytes: { schema: { type: 'bytes' }, read: (bytes) => bytes },
  int32: { schema: { type: 'int32' }, read: (bytes) => viewOf(bytes, 4).getInt32(0) },
  int64: { schema: { type: 'int64' }, read: (bytes) => fromBigInt(viewOf(bytes, 8).getBigInt64(0)) },
  double: { schema: { type: 'double' }, read: (bytes) => viewOf(bytes, 8).getFloat64(0) },
};
/** Binary data can look like any number of schema ids. */
const MAX_SCHEMAS = 1000;
const MAX_LIKELY_SCHEMA_ID = 1_000_000;
const INTEGER_BYTES = new Set([8, 16]);
const TAB = 0x09;

export class RecordDecoder {
  readonly #source: TopicSource;
  readonly #topic: string;
  readonly #part: RecordPart;
  readonly #fixed: (typeof FIXED_FORMATS)['text'] | undefined;
  readonly #envelopeSchemas = new SchemaCache(MAX_SCHEMAS);
  readonly #loads = new Map<SchemaId, Promise<void>>();
  readonly #readers = new Map<SchemaId, SchemaReader | DataError>();
  readonly #pickers = new WeakMap<readonly string[], JsonPicker>();
  #mayHaveEnvelopes = false;

  constructor(source: TopicSource, topic: string, part: RecordPart, format: RecordFormat = 'json') {
    this.#source = source;
    this.#topic = topic;
    this.#part = part;
    this.#fixed = format === 'json' ? undefined : FIXED_FORMATS[format];
  }

  /** The schema of all records, if the format determines it. */
  get fixedSchema(): DataSchema | undefined {
    return this.#fixed?.schema;
  }

  /** Whether a prepared record has a registered schema. */
  get usesRegistry(): boolean {
    return this.#readers.values().some((reader) => !(reader instanceof DataError));
  }

  /** Loads the schemas of the records. Call it before `decode` or `toText`. */
  async prepare(records: readonly Encoded[]): Promise<void> {
    if (this.#fixed !== undefined) return;
    for (const record of records) {
      const id = this.#findSchemaId(record);
      if (id === undefined || this.#readers.has(id)) continue;
      if (!this.#loads.has(id) && this.#loads.size < MAX_SCHEMAS) this.#loads.set(id, this.#load(id));
      await this.#loads.get(id);
    }
  }

  /** Returns the versions of the topic's subject, newest first. */
  async loadVersions(): Promise<SchemaReader[]> {
    return (await this.#openRegistry()).loadVersions();
  }

  /**
   * Returns null if the record has no key, or no value.
   *
   * @param fields the only fields that the caller needs. Pass the same array for all records.
   * @throws DataError
   */
  decode(record: Encoded, fields?: readonly string[]): Data | null {
    const bytes = record[this.#part];
    if (bytes === null) return null;
    if (this.#fixed !== undefined) return { schema: this.#fixed.schema, value: this.#fixed.read(bytes) };
    const id = this.#findSchemaId(record);
    if (id === undefined)
      return this.#pick(bytes, fields) ?? this.#unwrap(parseJsonBytes(bytes), bytes.length);
    const reader =
      this.#readers.get(id) ?? new DataError(`The topic has more than ${MAX_SCHEMAS} schema ids.`);
    if (reader instanceof DataError) throw reader;
    return reader.read(readFrame(bytes, this.#findHeader(record)).body);
  }

  /** Like `decode`, but returns undefined instead of throwing. */
  tryDecode(record: Encoded): Data | null | undefined {
    try {
      return this.decode(record);
    } catch (error) {
      if (error instanceof DataError) return undefined;
      throw error;
    }
  }

  /** Returns whether a record has a schema id that binary data is unlikely to have by chance. */
  namesSchema(record: Encoded): boolean {
    const id = this.#findSchemaId(record);
    if (id === undefined) return false;
    if (this.#findHeader(record) instanceof Uint8Array) return true;
    return (
      typeof id === 'number' && id <= MAX_LIKELY_SCHEMA_ID && !INTEGER_BYTES.has(record[this.#part]!.length)
    );
  }

  /**
   * Returns any key as text. A key with a schema is decoded, and becomes JSON unless it is a string.
   *
   * @throws DataError if the key names a schema, but cannot be decoded with it
   */
  toText(record: Encoded): string | null {
    const bytes = record[this.#part];
    if (bytes === null) return null;
    const text = readableText(bytes);
    const mayHaveSchema = text.startsWith('{"schema":') || this.#findSchemaId(record) !== undefined;
    const data = this.namesSchema(record)
      ? this.decode(record)
      : mayHaveSchema
        ? this.tryDecode(record)
        : undefined;
    if (data === undefined || data === null) return text;
    const payload = toPayload(data.schema, data.value, READABLE);
    return typeof payload === 'string' || payload === null ? payload : JSON.stringify(payload);
  }

  #findHeader({ headers }: Encoded): Uint8Array | null | undefined {
    return headers.length === 0
      ? undefined
      : headers.findLast(({ key }) => key === SCHEMA_ID_HEADERS[this.#part])?.value;
  }

  #findSchemaId(record: Encoded): SchemaId | undefined {
    const bytes = record[this.#part];
    const id = bytes === null ? undefined : peekSchemaId(this.#findHeader(record) ?? bytes);
    // Registries count from 1, and every small 64-bit integer starts like the id 0.
    return id === 0 ? undefined : id;
  }

  async #load(id: SchemaId): Promise<void> {
    this.#readers.set(id, await (await this.#openRegistry()).load(id));
  }

  async #openRegistry(): Promise<RegistrySchemas> {
    const registry = await import('./registry-schemas.ts');
    return new registry.RegistrySchemas(this.#source, `${this.#topic}-${this.#part}`);
  }

  #pick(bytes: Uint8Array, fields: readonly string[] | undefined): Data | undefined {
    if (fields === undefined || this.#mayHaveEnvelopes) return undefined;
    let picker = this.#pickers.get(fields);
    if (picker === undefined) this.#pickers.set(fields, (picker = new JsonPicker([...fields, 'schema'])));
    const picked = picker.pick(bytes);
    this.#mayHaveEnvelopes = typeof picked?.schema === 'object';
    return picked === undefined || this.#mayHaveEnvelopes ? undefined : { schema: undefined, value: picked };
  }

  #unwrap(json: unknown, size: number): Data {
    if (!isEnvelope(json)) return { schema: undefined, value: json };
    if (json.schema === null) return { schema: undefined, value: json.payload };
    const schema = this.#envelopeSchemas.get(JSON.stringify(json.schema), () =>
      readEnvelopeSchema(json.schema),
    );
    return { schema, value: fromPayload(schema, json.payload, false, new ValueBudget(size)) };
  }
}

/** Returns text unchanged, and other bytes in hexadecimal after `0x`. */
export function readableText(bytes: Uint8Array): string {
  return isText(bytes) ? decodeUtf8(bytes) : `0x${Buffer.from(bytes).toString('hex')}`;
}

/** A small binary integer is valid UTF-8, but has control characters. */
export function isText(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte >= TAB) && isUtf8(bytes);
}

function isEnvelope(json: unknown): json is { readonly schema: unknown; readonly payload: unknown } {
  if (
    !isPlainObject(json) ||
    json.schema === undefined ||
    json.payload === undefined ||
    Object.keys(json).length !== 2
  )
    return false;
  const { schema } = json;
  return schema === null || (isPlainObject(schema) && SCHEMA_TYPES.some((type) => type === schema.type));
}

function viewOf(bytes: Uint8Array, length: number): DataView {
  if (bytes.length !== length) throw mismatch(`${length} bytes`, bytes);
  return new DataView(bytes.buffer, bytes.byteOffset, length);
}

// Decodes the keys or the values of a topic. The format `json` reads whatever describes itself: plain JSON,
// Kafka Connect's envelope, and data with a schema id in its prefix or in a header.
//
// Invariant: the same bytes give the same result throughout a query.

import { isText, RecordDecoder } from '@moldau/schemas/client/record-decoder';
import {
  findSchemaId,
  type IdHeader,
  namesSchema,
  type RecordPart,
  SCHEMA_ID_HEADERS,
} from '@moldau/schemas/client/wire-format';
import { DataError, mismatch } from '@moldau/schemas/data/data-error';
import { fromBigInt } from '@moldau/schemas/data/exact-number';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { READABLE, toPayload } from '@moldau/schemas/data/payload';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import type { TopicSource } from '../source/topic-source.ts';
import type { Declaration } from './inferred-table.ts';
import { JsonPicker } from './json-picker.ts';
import type { TopicRecord } from './read-records.ts';
import type { RegistrySchemas } from './registry-schemas.ts';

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

export class TopicDecoder {
  readonly #source: TopicSource;
  readonly #topic: string;
  readonly #part: RecordPart;
  readonly #fixed: (typeof FIXED_FORMATS)['text'] | undefined;
  readonly #decoder = new RecordDecoder(async (id) => (await this.#openRegistry()).load(id));
  readonly #pickers = new WeakMap<readonly string[], JsonPicker>();
  /** Picking is wasted on an envelope, and the next record is probably one too. */
  #wasEnvelope = false;
  #unwrapsEnvelopes = true;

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
    return this.#decoder.usesRegistry;
  }

  /** Loads the schemas of the records. Call it before `decode` or `toText`. */
  async prepare(records: readonly Encoded[]): Promise<void> {
    if (this.#fixed !== undefined) return;
    for (const record of records) {
      const bytes = record[this.#part];
      const loading = bytes === null ? undefined : this.#decoder.prepare(bytes, this.#findHeader(record));
      if (loading !== undefined) await loading;
    }
  }

  /**
   * Returns what the topic's subject declares. After a JSON Schema, no value is taken for an envelope.
   *
   * @param messageNames select the messages of a .proto file
   */
  async loadDeclaration(messageNames: readonly (string | undefined)[]): Promise<Declaration | undefined> {
    // A topic without a subject does not pay for loading the registry's client.
    const path = `/subjects/${this.#topic}-${this.#part}/versions`;
    if ((await this.#source.readRegistry(path)) === undefined) return undefined;
    const declaration = await (await this.#openRegistry()).describeSubject(messageNames);
    this.#unwrapsEnvelopes = declaration?.kind !== 'json-schema';
    return declaration;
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
    const header = this.#findHeader(record);
    if (findSchemaId(bytes, header) !== undefined) return this.#decoder.read(bytes, header);
    const picked = this.#pick(bytes, fields);
    if (picked !== undefined) return picked;
    if (!this.#unwrapsEnvelopes) return { schema: undefined, value: parseJsonBytes(bytes) };
    const data = this.#decoder.read(bytes, header);
    this.#wasEnvelope = data.schema !== undefined;
    return data;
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
    const bytes = record[this.#part];
    return bytes !== null && namesSchema(bytes, this.#findHeader(record));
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
    const mayHaveSchema =
      text.startsWith('{"schema":') || findSchemaId(bytes, this.#findHeader(record)) !== undefined;
    const data = this.namesSchema(record)
      ? this.decode(record)
      : mayHaveSchema
        ? this.tryDecode(record)
        : undefined;
    if (data === undefined || data === null) return text;
    const payload = toPayload(data.schema, data.value, READABLE);
    return typeof payload === 'string' || payload === null ? payload : JSON.stringify(payload);
  }

  #findHeader({ headers }: Encoded): IdHeader {
    return headers.length === 0
      ? undefined
      : headers.findLast(({ key }) => key === SCHEMA_ID_HEADERS[this.#part])?.value;
  }

  async #openRegistry(): Promise<RegistrySchemas> {
    const registry = await import('./registry-schemas.ts');
    return new registry.RegistrySchemas(this.#source, `${this.#topic}-${this.#part}`);
  }

  #pick(bytes: Uint8Array, fields: readonly string[] | undefined): Data | undefined {
    if (fields === undefined || this.#wasEnvelope) return undefined;
    let picker = this.#pickers.get(fields);
    if (picker === undefined) this.#pickers.set(fields, (picker = new JsonPicker([...fields, 'schema'])));
    const picked = picker.pick(bytes);
    const canBeEnvelope = typeof picked?.schema === 'object';
    return picked === undefined || canBeEnvelope ? undefined : { schema: undefined, value: picked };
  }
}

/** Returns text unchanged, and other bytes in hexadecimal after `0x`. */
export function readableText(bytes: Uint8Array): string {
  return isText(bytes) ? decodeUtf8(bytes) : `0x${Buffer.from(bytes).toString('hex')}`;
}

function viewOf(bytes: Uint8Array, length: number): DataView {
  if (bytes.length !== length) throw mismatch(`${length} bytes`, bytes);
  return new DataView(bytes.buffer, bytes.byteOffset, length);
}

// Decodes keys and values for display: with a schema if there is one, otherwise as text or hex.
//
// Invariants:
// - Bytes that cannot be decoded are shown as text or hex with the reason. They never fail a request.
// - A key of eight bytes is taken for a 64-bit integer unless a key schema of the topic decodes it. Every
//   integer from 2^24 to 2^55 starts like Confluent's wire format.
// - Keys and values have separate limits on failed lookups, so keys never keep values from being decoded.
// - The codecs are loaded when the first schema is needed.
import { hash } from 'node:crypto';
import { inflateRawSync } from 'node:zlib';
import type { RecordBytes } from '@moldau/client/record-lines';
import { findOrigin } from '@moldau/client/service';
import type { PastedSchema } from '@moldau/schemas/client/pasted-schema';
import { isText, type LookupLimits, RecordDecoder } from '@moldau/schemas/client/record-decoder';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import { createSchemaDecoder, type SchemaDecoder } from '@moldau/schemas/client/schema-decoder';
import {
  findSchemaId,
  type IdHeader,
  type RecordPart,
  SCHEMA_ID_HEADERS,
  type SchemaId,
} from '@moldau/schemas/client/wire-format';
import { DataError } from '@moldau/schemas/data/data-error';
import { ApiError } from '../api-error.ts';
import type { DecodeQuery, Payload, RecordPreview } from './record-contract.ts';

/** The largest key or value that is parsed, as JSON or with a schema. Parsing cannot be interrupted. */
export const MAX_PARSED_BYTES = 2 * 1024 * 1024;
const MAX_SCHEMA_BYTES = 128 * 1024;
const MAX_CACHED_SCHEMAS = 200;
/** The limits of each request. */
const LOOKUP_LIMITS: LookupLimits = { maxSchemas: 200, maxFailures: 5 };
const INT64_BYTES = 8;
const MAX_ERROR_LENGTH = 300;
const PREVIEW_LENGTH = 300;

/** The registry, as the user of one request may see it. */
interface SchemaLookup {
  readonly client: RegistryClient;
  readonly decoders: DecoderCache;
}

/** `int64` is a key of eight bytes, which may be an integer. */
type LookupKind = RecordPart | 'int64';

interface Frame {
  readonly schemaId: SchemaId;
  readonly kind: LookupKind;
  readonly header: IdHeader;
  readonly decoder: RecordDecoder;
}

/** The result of applying a schema. It has `json` or `error`, or neither if there is no schema. */
interface Decoded {
  readonly format?: SchemaDecoder['format'];
  readonly json?: string;
  readonly schemaId?: number;
  readonly error?: string;
}

/** The decoder of one request. */
export class PayloadDecoder {
  readonly #format: DecodeQuery['format'];
  readonly #registry: SchemaLookup | undefined;
  readonly #pasted: PastedSchema | undefined;
  readonly #decoders = new Map<string, RecordDecoder>();

  /** @throws ApiError 400 if the request's schema is missing or invalid */
  static async create(query: DecodeQuery, registry: SchemaLookup | undefined): Promise<PayloadDecoder> {
    const { format, schema, messageType } = query;
    const needsSchema = format === 'avro' || format === 'protobuf';
    if (needsSchema !== (schema !== undefined))
      throw new ApiError(
        400,
        'INVALID_SCHEMA',
        'The formats avro and protobuf require a schema, and no other format takes one.',
      );
    if (!needsSchema) return new PayloadDecoder(format, format === 'auto' ? registry : undefined, undefined);
    const { openPastedSchema } = await import('@moldau/schemas/client/pasted-schema');
    try {
      const pasted = await openPastedSchema(format, inflateSchema(schema!), messageType);
      return new PayloadDecoder(format, registry, pasted);
    } catch (error) {
      throw new ApiError(
        400,
        'INVALID_SCHEMA',
        `The schema is invalid: ${describe((error as Error).cause ?? error)}`,
      );
    }
  }

  private constructor(
    format: DecodeQuery['format'],
    registry: SchemaLookup | undefined,
    pasted: PastedSchema | undefined,
  ) {
    this.#format = format;
    this.#registry = registry;
    this.#pasted = pasted;
  }

  /** Loads the record's schemas. Call it before the other methods. Returns undefined if they are loaded. */
  prepare(record: RecordBytes, parts: readonly RecordPart[] = ['value', 'key']): Promise<void> | undefined {
    for (const part of parts) {
      const frame = this.#frame(record, part);
      const loading = frame?.decoder.prepare(record[part]!, frame.header);
      if (loading !== undefined) return loading.then(() => this.prepare(record, parts));
    }
    return undefined;
  }

  /** Every failure is a DataError, which the records of the schema then show. */
  async #lookUp(topic: string, schemaId: SchemaId, kind: LookupKind): Promise<SchemaDecoder> {
    const { client, decoders } = this.#registry!;
    try {
      if (kind === 'int64') {
        const usages = await client.listUsages(schemaId as number, { deleted: true });
        if (!usages.some(({ subject }) => mayDescribeKeys(subject, topic)))
          throw new DataError(`Schema ${schemaId} does not describe the keys of ${topic}.`);
      }
      return await decoders.load(client, schemaId);
    } catch (cause) {
      throw new DataError(describe(cause), { cause });
    }
  }

  /**
   * Returns whether the value can be edited as JSON. That requires the unedited JSON to encode to the same
   * bytes. It does not if, for example, the value has fields that the schema lacks.
   */
  canEncode(record: RecordBytes): boolean {
    const { json } = this.decode(record, 'value');
    try {
      return json !== undefined && Buffer.compare(this.encode(record, json), record.value!) === 0;
    } catch {
      return false;
    }
  }

  /**
   * Encodes JSON text with the schema of the record's value.
   *
   * @throws ApiError 400 if the value has no schema, or the text does not match it
   */
  encode(record: RecordBytes, json: string): Uint8Array {
    const frame = this.#frame(record, 'value');
    if (this.decode(record, 'value').json === undefined)
      throw new ApiError(400, 'INVALID_SCHEMA', "The record's value cannot be decoded with a schema.");
    try {
      return frame === undefined
        ? this.#pasted!.fromJson(json, record.value!)
        : frame.decoder.fromJson(json, record.value!, frame.header);
    } catch (error) {
      throw new ApiError(400, 'INVALID_VALUE', describe(error));
    }
  }

  /** @param maxLength the length at which the texts of the key and the value are truncated */
  preview(record: RecordBytes, maxLength = PREVIEW_LENGTH): RecordPreview {
    const { partition, offset, timestamp, headers } = record;
    const origin = findOrigin(record);
    const reason = origin?.reason?.slice(0, maxLength) ?? null;
    return {
      partition,
      offset,
      timestamp,
      key: this.#payload(record, 'key', maxLength),
      value: this.#payload(record, 'value', maxLength),
      headerCount: headers.length,
      ...(origin === undefined ? {} : { origin: { ...origin, reason } }),
    };
  }

  #payload(record: RecordBytes, part: RecordPart, maxLength: number): Payload | null {
    const bytes = record[part];
    if (bytes === null) return null;
    const { format: schemaFormat, json, ...details } = this.decode(record, part);
    const common = { sizeBytes: bytes.length, ...details };
    if (json !== undefined) {
      // Copy the text, because a slice would keep the whole string in memory.
      const text = Buffer.from(json.slice(0, maxLength)).toString();
      return { format: schemaFormat!, text, isTruncated: json.length > maxLength, ...common };
    }
    const format = part === 'value' ? this.#format : 'auto';
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    let end = Math.min(maxLength, bytes.length);
    // Do not cut within a character.
    for (let back = 0; back < 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80; back++) end--;
    const text = buffer.toString('utf8', 0, end);
    if (format === 'text' || (format !== 'hex' && isText(bytes)))
      return { format: 'text', text, isTruncated: end < bytes.length, ...common };
    const shown = maxLength >> 1;
    return {
      format: 'hex',
      text: buffer.toString('hex', 0, shown),
      isTruncated: shown < bytes.length,
      ...common,
    };
  }

  /** Applies the schema of a key or value. */
  decode(record: RecordBytes, part: RecordPart): Decoded {
    const bytes = record[part];
    const frame = this.#frame(record, part);
    const pasted = part === 'value' ? this.#pasted : undefined;
    if (bytes === null || (frame ?? pasted) === undefined) return {};
    if (bytes.length > MAX_PARSED_BYTES)
      return { error: `At most ${MAX_PARSED_BYTES} bytes can be decoded.` };
    try {
      if (frame === undefined) return { format: pasted!.format, json: pasted!.toJson(bytes) };
      const { decoder, header, schemaId } = frame;
      return { ...decoder.toJson(bytes, header), ...(typeof schemaId === 'number' ? { schemaId } : {}) };
    } catch (error) {
      // Without the registry, it is unknown whether such a key is an integer.
      const { cause } = error as Error;
      const isInteger = frame?.kind === 'int64' && !(cause instanceof RegistryError && cause.retriable);
      return isInteger ? {} : { error: describe(error) };
    }
  }

  /** Returns undefined unless the part has a schema ID for which the registry is responsible. */
  #frame(record: RecordBytes, part: RecordPart): Frame | undefined {
    const bytes = record[part];
    if (bytes === null || this.#registry === undefined || (part === 'value' && this.#pasted !== undefined))
      return undefined;
    const header = record.headers.findLast(([name]) => name === SCHEMA_ID_HEADERS[part])?.[1];
    const schemaId = findSchemaId(bytes, header);
    if (schemaId === undefined) return undefined;
    const kind = part === 'key' && !header && bytes.length === INT64_BYTES ? 'int64' : part;
    const { topic } = record;
    // Whether a schema describes the keys depends on the topic.
    const name = kind === 'int64' ? `${kind} ${topic}` : kind;
    let decoder = this.#decoders.get(name);
    if (decoder === undefined) {
      decoder = new RecordDecoder((id) => this.#lookUp(topic, id, kind), LOOKUP_LIMITS);
      this.#decoders.set(name, decoder);
    }
    return { schemaId, kind, header, decoder };
  }
}

/** The compiled decoders, by a hash of the schema. All requests share them. */
export class DecoderCache {
  readonly #decoders = new Map<string, SchemaDecoder>();

  /** Always fetches the schema, so that the registry checks the access of the client's user. */
  async load(registry: RegistryClient, schemaId: SchemaId): Promise<SchemaDecoder> {
    const schema = await registry.resolveId(schemaId);
    const key = hash('sha256', JSON.stringify(schema));
    const cached = this.#decoders.get(key);
    if (cached !== undefined) return cached;
    const decoder = await createSchemaDecoder(schema);
    if (this.#decoders.size >= MAX_CACHED_SCHEMAS) this.#decoders.delete(this.#decoders.keys().next().value!);
    this.#decoders.set(key, decoder);
    return decoder;
  }
}

/** A subject of the record name strategies ends with the record's name instead of `-key` or `-value`. */
function mayDescribeKeys(subject: string, topic: string): boolean {
  return subject.replace(/^:\.[^:]*:/, '') === `${topic}-key` || !/-(?:key|value)$/.test(subject);
}

function inflateSchema(schema: string): string {
  if (!schema.startsWith('deflate:')) return schema;
  const compressed = Buffer.from(schema.slice('deflate:'.length), 'base64');
  return inflateRawSync(compressed, { maxOutputLength: MAX_SCHEMA_BYTES }).toString();
}

function describe(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).slice(0, MAX_ERROR_LENGTH);
}

export const describeFailure = (part: RecordPart, error: string): string =>
  `The ${part} could not be decoded. ${error}`;

// Decodes keys and values for display: with a schema if there is one, otherwise as text or hex.
//
// Invariants:
// - Bytes that cannot be decoded are shown as text or hex with the reason. They never fail a request.
// - A key of eight bytes is taken for a 64-bit integer unless a key schema of the topic decodes it. Every
//   integer from 2^24 to 2^55 starts like Confluent's wire format.
// - Keys and values have separate limits on failed lookups, so keys never keep values from being decoded.
// - The codecs are loaded when the first schema is needed.
import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { inflateRawSync } from 'node:zlib';
import type { RecordBytes } from '@moldau/client/record-lines';
import { findOrigin } from '@moldau/client/service';
import type { RecordDecoder } from '@moldau/schemas/client/record-decoder';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import {
  peekSchemaId,
  readFrame,
  type RecordPart,
  SCHEMA_ID_HEADERS,
  type SchemaId,
  writeFrame,
} from '@moldau/schemas/client/wire-format';
import { ApiError } from '../api-error.ts';
import type { DecodeQuery, Payload, RecordPreview } from './record-contract.ts';

/** The largest key or value that is parsed, as JSON or with a schema. Parsing cannot be interrupted. */
export const MAX_PARSED_BYTES = 2 * 1024 * 1024;
const MAX_SCHEMA_BYTES = 128 * 1024;
const MAX_CACHED_SCHEMAS = 200;
/** Binary data that merely starts with 0 looks like a different schema ID in every record. */
const MAX_FAILED_LOOKUPS = 5;
const MAX_SCHEMAS_PER_REQUEST = 200;
const INT64_BYTES = 8;
const MAX_ERROR_LENGTH = 300;
const PREVIEW_LENGTH = 300;
/** Valid UTF-8 with these characters is more likely a number or another binary encoding. */
// oxlint-disable-next-line no-control-regex
export const CONTROL_CHARACTER = /[\0-\x08\x0e-\x1a\x1c-\x1f]/;

const loadCodecs = () => import('@moldau/schemas/client/record-decoder');

/** The registry, as the user of one request may see it. */
interface SchemaLookup {
  readonly client: RegistryClient;
  readonly decoders: DecoderCache;
}

/** `int64` is a key of eight bytes, which may be an integer. */
type LookupKind = RecordPart | 'int64';

/** A decoder, the reason why there is none, or null if the bytes turned out not to name a schema. */
type Lookup = RecordDecoder | string | null;

/** The result of applying a schema. It has `json` or `error`, or neither if there is no schema. */
interface Decoded {
  readonly format?: RecordDecoder['format'];
  readonly json?: string;
  readonly schemaId?: number;
  readonly error?: string;
}

/** The decoder of one request. */
export class PayloadDecoder {
  readonly #format: DecodeQuery['format'];
  readonly #registry: SchemaLookup | undefined;
  readonly #pasted: RecordDecoder | undefined;
  readonly #lookups: Readonly<
    Record<LookupKind, { readonly results: Map<SchemaId, Lookup>; failures: number }>
  > = {
    key: { results: new Map(), failures: 0 },
    value: { results: new Map(), failures: 0 },
    int64: { results: new Map(), failures: 0 },
  };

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
    const { createDecoder } = await loadCodecs();
    try {
      return new PayloadDecoder(format, registry, createDecoder(format, inflateSchema(schema!), messageType));
    } catch (error) {
      throw new ApiError(400, 'INVALID_SCHEMA', `The schema is invalid: ${describe(error)}`);
    }
  }

  private constructor(
    format: DecodeQuery['format'],
    registry: SchemaLookup | undefined,
    pasted: RecordDecoder | undefined,
  ) {
    this.#format = format;
    this.#registry = registry;
    this.#pasted = pasted;
  }

  /** Loads the record's schemas. Call it before the other methods. Returns undefined if they are loaded. */
  prepare(record: RecordBytes, parts: readonly RecordPart[] = ['value', 'key']): Promise<void> | undefined {
    for (const part of parts) {
      const { schemaId, kind } = this.#frame(record, part) ?? {};
      if (schemaId === undefined) continue;
      const lookups = this.#lookups[kind!];
      const { results, failures } = lookups;
      if (results.has(schemaId) || failures >= MAX_FAILED_LOOKUPS || results.size >= MAX_SCHEMAS_PER_REQUEST)
        continue;
      return this.#lookUp(record.topic, schemaId, kind!).then((result) => {
        results.set(schemaId, result);
        if (result === null || typeof result === 'string') lookups.failures += 1;
        return this.prepare(record, parts);
      });
    }
    return undefined;
  }

  async #lookUp(topic: string, schemaId: SchemaId, kind: LookupKind): Promise<Lookup> {
    const { client, decoders } = this.#registry!;
    try {
      if (kind === 'int64') {
        const usages = await client.listUsages(schemaId as number, { deleted: true });
        if (!usages.some(({ subject }) => mayDescribeKeys(subject, topic))) return null;
      }
      return await decoders.load(client, schemaId);
    } catch (error) {
      return kind === 'int64' && error instanceof RegistryError && !error.retriable ? null : describe(error);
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
    const decoder = this.#pasted ?? (frame && this.#lookups.value.results.get(frame.schemaId));
    if (
      !decoder ||
      typeof decoder === 'string' ||
      record.value === null ||
      record.value.length > MAX_PARSED_BYTES
    )
      throw new ApiError(400, 'INVALID_SCHEMA', "The record's value cannot be decoded with a schema.");
    try {
      const framed = frame?.bytes ?? record.value;
      // A schema ID that was in a header stays there.
      return decoder.encode(json, framed).subarray(framed.length - record.value.length);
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
    if (format === 'text' || (format !== 'hex' && isUtf8(bytes) && !CONTROL_CHARACTER.test(text)))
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
    const frame = this.#frame(record, part);
    const bytes = frame?.bytes ?? record[part];
    const mayBeInteger = frame?.kind === 'int64';
    const decoder =
      frame === undefined
        ? part === 'value' && this.#pasted
        : (this.#lookups[frame.kind].results.get(frame.schemaId) ??
          (!mayBeInteger &&
            `Schema ${frame.schemaId} was not loaded, because this request reached its limit of lookups.`));
    if (bytes === null || !decoder) return {};
    if (typeof decoder === 'string') return { error: decoder };
    if (bytes.length > MAX_PARSED_BYTES)
      return { error: `At most ${MAX_PARSED_BYTES} bytes can be decoded.` };
    try {
      return {
        format: decoder.format,
        json: decoder.decode(bytes),
        ...(typeof frame?.schemaId === 'number' ? { schemaId: frame.schemaId } : {}),
      };
    } catch (error) {
      return mayBeInteger ? {} : { error: describe(error) };
    }
  }

  /**
   * Returns the schema ID of Confluent's wire format, if the registry is responsible for this part. `bytes`
   * starts with the ID even if the record has it in a header.
   */
  #frame(
    record: RecordBytes,
    part: RecordPart,
  ): { schemaId: SchemaId; kind: LookupKind; bytes: Uint8Array } | undefined {
    const bytes = record[part];
    if (bytes === null || this.#registry === undefined || (part === 'value' && this.#pasted !== undefined))
      return undefined;
    const header = record.headers.findLast(([name]) => name === SCHEMA_ID_HEADERS[part])?.[1];
    const schemaId = peekSchemaId(header ?? bytes);
    if (schemaId === undefined || schemaId === 0) return undefined;
    if (header) return { schemaId, kind: part, bytes: writeFrame(schemaId, readFrame(bytes, header).body) };
    return { schemaId, kind: part === 'key' && bytes.length === INT64_BYTES ? 'int64' : part, bytes };
  }
}

/** The compiled decoders, by a hash of the schema. All requests share them. */
export class DecoderCache {
  readonly #decoders = new Map<string, RecordDecoder>();

  /** Always fetches the schema, so that the registry checks the access of the client's user. */
  async load(registry: RegistryClient, schemaId: SchemaId): Promise<RecordDecoder> {
    const schema = await registry.resolveId(schemaId);
    const { decoderOf } = await loadCodecs();
    const key = hash('sha256', JSON.stringify(schema));
    const cached = this.#decoders.get(key);
    if (cached !== undefined) return cached;
    const decoder = decoderOf(schema);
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

// Decodes keys and values whose format the reader does not know, for the CLI, the console and SQL. Not a
// public API. A key or value describes itself in one of these ways:
//
//     a schema id in its prefix or in a header     the registry has the schema; see wire-format.ts
//     Kafka Connect's JSON envelope                the schema is next to the payload
//     plain JSON, text or other bytes              only a guess distinguishes them
//
// Invariants:
// - A missing or invalid schema is a DataError, which affects only its records. A failure of the registry
//   is never remembered as a property of the schema.
// - A decoder forgets no schema, so the same bytes always give the same result.

import { isUtf8 } from 'node:buffer';
import { SchemaCache } from '../codec/schema-cache.ts';
import { fromPayload } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { parseJsonBytes } from '../data/json.ts';
import { isJsonEnvelope, readEnvelopeSchema } from '../data/json-envelope.ts';
import { ValueBudget } from '../data/limits.ts';
import type { Data } from '../data/schema.ts';
import { RegistryError } from './registry-connection.ts';
import type { SchemaDecoder } from './schema-decoder.ts';
import { findSchemaId, type IdHeader, readFrame, type SchemaId } from './wire-format.ts';

/** Binary data that merely starts with 0 looks like a different schema id in every record. */
export interface LookupLimits {
  /** The number of schema ids that are looked up. Default: 1,000. */
  readonly maxSchemas?: number;
  /** The number of missing or invalid schemas after which no id is looked up. Default: unlimited. */
  readonly maxFailures?: number;
}

const DEFAULT_MAX_SCHEMAS = 1000;
/** A bit for each byte below 0x20 that text can have: the tab, the line and page breaks, and the escape. */
const TEXT_CONTROLS = 0b0000_1000_0000_0000_0011_1110_0000_0000;

export class RecordDecoder {
  readonly #load: (id: SchemaId) => Promise<SchemaDecoder>;
  readonly #maxSchemas: number;
  readonly #maxFailures: number;
  readonly #lookups = new Map<SchemaId, Promise<void>>();
  readonly #decoders = new Map<SchemaId, SchemaDecoder | DataError>();
  readonly #envelopeSchemas = new SchemaCache(DEFAULT_MAX_SCHEMAS);
  #failures = 0;

  /** @param load fetches a schema as the reader's user, and creates its decoder */
  constructor(load: (id: SchemaId) => Promise<SchemaDecoder>, limits: LookupLimits = {}) {
    this.#load = load;
    this.#maxSchemas = limits.maxSchemas ?? DEFAULT_MAX_SCHEMAS;
    this.#maxFailures = limits.maxFailures ?? Infinity;
  }

  /** Whether a limit prevents further lookups. */
  get isFull(): boolean {
    return this.#lookups.size >= this.#maxSchemas || this.#failures >= this.#maxFailures;
  }

  /** Whether a prepared key or value has a registered schema. */
  get usesRegistry(): boolean {
    return this.#decoders.size > this.#failures;
  }

  /**
   * Loads the schema that the bytes name. Call it before the other methods. Returns undefined if there is
   * nothing to wait for. The promise rejects if the registry fails, and the next call retries.
   */
  prepare(bytes: Uint8Array, header: IdHeader): Promise<void> | undefined {
    const id = findSchemaId(bytes, header);
    if (id === undefined || this.#decoders.has(id)) return undefined;
    if (!this.#lookups.has(id) && !this.isFull) this.#lookups.set(id, this.#lookUp(id));
    return this.#lookups.get(id);
  }

  /**
   * Decodes data with a schema id, or JSON with or without an envelope.
   *
   * @throws DataError
   */
  read(bytes: Uint8Array, header: IdHeader): Data {
    if (findSchemaId(bytes, header) !== undefined) {
      const { schemaId, body } = readFrame(bytes, header);
      return this.#decoderOf(schemaId).read(body);
    }
    const json = parseJsonBytes(bytes);
    if (!isJsonEnvelope(json)) return { schema: undefined, value: json };
    if (json.schema === null) return { schema: undefined, value: json.payload };
    const text = JSON.stringify(json.schema);
    const schema = this.#envelopeSchemas.get(text, () => readEnvelopeSchema(json.schema));
    return { schema, value: fromPayload(schema, json.payload, false, new ValueBudget(bytes.length)) };
  }

  /**
   * Decodes data with a schema id to JSON text.
   *
   * @throws DataError, also if the data has no schema id
   */
  toJson(bytes: Uint8Array, header: IdHeader): { format: SchemaDecoder['format']; json: string } {
    const { schemaId, body } = readFrame(bytes, header);
    const decoder = this.#decoderOf(schemaId);
    return { format: decoder.format, json: decoder.toJson(body) };
  }

  /**
   * Encodes JSON text with the schema of `original`. A schema id that was in a header stays there.
   *
   * @throws DataError
   */
  fromJson(json: string, original: Uint8Array, header: IdHeader): Uint8Array {
    const { schemaId, body } = readFrame(original, header);
    const encoded = this.#decoderOf(schemaId).fromJson(json, body);
    // The header can also have the message indexes, with which the body starts.
    if (header) return encoded.subarray(body.length - original.length);
    return Buffer.concat([original.subarray(0, original.length - body.length), encoded]);
  }

  #decoderOf(id: SchemaId): SchemaDecoder {
    const decoder = this.#decoders.get(id);
    if (decoder instanceof DataError) throw decoder;
    if (decoder !== undefined) return decoder;
    if (id === 0) throw new DataError('The record starts with the schema id 0, which no registry assigns.');
    throw new DataError(`Schema ${id} was not loaded, because the records name too many schema ids.`);
  }

  async #lookUp(id: SchemaId): Promise<void> {
    try {
      this.#decoders.set(id, await this.#load(id));
    } catch (error) {
      const problem = toSchemaProblem(error);
      if (problem === undefined) {
        this.#lookups.delete(id);
        throw error;
      }
      this.#decoders.set(id, problem);
      this.#failures++;
    }
  }
}

/** Returns the error for the records of a missing or invalid schema, or undefined for any other failure. */
export function toSchemaProblem(error: unknown): DataError | undefined {
  if (error instanceof DataError) return error;
  const isMissing =
    error instanceof RegistryError && (error.code === 'NOT_FOUND' || error.code === 'REJECTED');
  return isMissing ? new DataError(error.message, { cause: error }) : undefined;
}

/** A small binary integer is valid UTF-8 too, but has control characters. */
export function isText(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++)
    if (bytes[at]! < 0x20 && ((TEXT_CONTROLS >>> bytes[at]!) & 1) === 0) return false;
  return isUtf8(bytes);
}

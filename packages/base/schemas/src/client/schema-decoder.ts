// Decodes and encodes the data of one registered schema, without the magic byte and the schema id. It loads
// only the codec of that schema's language. Not a public API.
//
// Invariants:
// - Numbers keep all their digits.
// - The time to parse a schema and the memory of a decoder are limited, because both the schema and the data
//   can be hostile.

import { runInNewContext } from 'node:vm';
import type { Codec, SchemaFormat } from '../codec/codec.ts';
import { DataError } from '../data/data-error.ts';
import { parseJson, parseJsonBytes } from '../data/json.ts';
import { stringifyJson } from '../data/payload.ts';
import { decodeUtf8 } from '../data/value-text.ts';
import type { SchemaType } from '../language.ts';
import type { ResolvedSchema } from './registry-client.ts';
import { readMessageIndexes } from './wire-format.ts';

/** Its methods throw a DataError if the data does not match the schema. */
export interface SchemaDecoder extends Pick<Codec, 'read' | 'dataSchema'> {
  readonly format: 'avro' | 'protobuf' | 'json';
  /** False if `read` returns plain JSON, because the schema does not tell a decimal from a double. */
  readonly isTyped: boolean;
  toJson(body: Uint8Array): string;
  /** Encodes JSON text. For Protobuf, it has the message type of `original`. */
  fromJson(json: string, original: Uint8Array): Uint8Array;
}

export interface DecoderOptions {
  /** Removes the limits, for a process whose own time and memory are limited. */
  readonly isIsolated?: boolean;
}

const PARSE_TIMEOUT_MS = 2000;
/** The maximum number of message types of one .proto file that a decoder expands and caches. */
const MAX_MESSAGE_TYPES = 64;
const FORMATS: Readonly<Record<SchemaType, () => Promise<SchemaFormat>>> = {
  AVRO: async () => (await import('../avro/avro-codec.ts')).avroFormat(),
  PROTOBUF: async () => (await import('../protobuf/protobuf-codec.ts')).protobufFormat(),
  JSON: async () => (await import('../json-schema/json-schema-codec.ts')).jsonSchemaFormat(),
};

/** @throws DataError if the schema is invalid or too complex */
export async function createSchemaDecoder(
  schema: ResolvedSchema,
  { isIsolated = false }: DecoderOptions = {},
): Promise<SchemaDecoder> {
  const format = await loadFormat(schema.type);
  let codec: Codec;
  try {
    codec = isIsolated ? format.createCodec(schema) : withTimeout(() => format.createCodec(schema));
  } catch (cause) {
    // JSON can be read without its schema.
    if (schema.type === 'JSON') return jsonDecoder(undefined, false);
    throw new DataError(`The schema is invalid: ${(cause as Error).message}`, { cause });
  }
  if (schema.type === 'JSON') return jsonDecoder(codec, schema.text.includes('"connect.type"'));
  if (schema.type === 'AVRO') return binaryDecoder('avro', codec);
  return binaryDecoder('protobuf', isIsolated ? codec : limitMessageTypes(codec));
}

/** @throws DataError if the type is unknown */
export async function loadFormat(type: SchemaType): Promise<SchemaFormat> {
  if (!Object.hasOwn(FORMATS, type)) throw new DataError(`The schema type ${type} is unknown.`);
  return await FORMATS[type]();
}

function jsonDecoder(codec: Codec | undefined, isTyped: boolean): SchemaDecoder {
  return {
    format: 'json',
    isTyped,
    read: (body) => (isTyped ? codec!.read(body) : { schema: undefined, value: parseJsonBytes(body) }),
    dataSchema: () => codec?.dataSchema(),
    toJson: decodeUtf8,
    fromJson(json) {
      parseJson(json);
      return Buffer.from(json);
    },
  };
}

function binaryDecoder(format: SchemaDecoder['format'], codec: Codec): SchemaDecoder {
  return {
    format,
    isTyped: true,
    read: (body) => codec.read(body),
    dataSchema: (messageName) => codec.dataSchema(messageName),
    toJson(body) {
      const { value, schema } = codec.read(body);
      return stringifyJson(value, schema);
    },
    fromJson: (json, original) => writeJson(codec, json, codec.read(original).schema?.name),
  };
}

function limitMessageTypes(codec: Codec): Codec {
  const seenTypes = new Set<string>();
  return {
    ...codec,
    read(bytes) {
      const indexes = readMessageIndexes(bytes).indexes.join();
      if (!seenTypes.has(indexes) && seenTypes.size >= MAX_MESSAGE_TYPES)
        throw new DataError(`The records use more than ${MAX_MESSAGE_TYPES} message types of one schema.`);
      const data = codec.read(bytes);
      seenTypes.add(indexes);
      return data;
    },
  };
}

/** @param name selects the message type of a .proto file */
export function writeJson(codec: Codec, json: string, name: string | undefined): Uint8Array {
  const value = parseJson(json);
  const schema = { type: 'json', ...(name === undefined ? {} : { name }) } as const;
  return codec.write({ value, schema: typeof value === 'object' ? schema : undefined });
}

/** Interrupts `parse` at the timeout. It covers the inputs that the limits of the parsers miss. */
export function withTimeout<Result>(parse: () => Result): Result {
  try {
    return runInNewContext(
      'parse()',
      { parse },
      { timeout: PARSE_TIMEOUT_MS, displayErrors: false },
    ) as Result;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
    throw new DataError(`Parsing the schema took more than ${PARSE_TIMEOUT_MS} ms.`);
  }
}

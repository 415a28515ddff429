// Decodes Avro, Protobuf and JSON Schema data to JSON text and back, for the console. Not a public API.
//
// Invariants:
// - Numbers keep all their digits.
// - The time to parse a schema and the memory of a decoder are limited, because both the schema and the data
//   can be hostile.

import { runInNewContext } from 'node:vm';
import { avroFormat } from '../avro/avro-codec.ts';
import type { Codec } from '../codec/codec.ts';
import { DataError } from '../data/data-error.ts';
import { parseJson } from '../data/json.ts';
import { stringifyJson } from '../data/payload.ts';
import { decodeUtf8 } from '../data/value-text.ts';
import { createJsonValidator } from '../json-schema/json-schema-validator.ts';
import { protobufFormat } from '../protobuf/protobuf-codec.ts';
import { loadMessages } from '../protobuf/protobuf-messages.ts';
import type { SchemaSource } from '../language.ts';
import type { RegistryClient, ResolvedSchema } from './registry-client.ts';
import {
  prefixLength,
  readMessageIndexes,
  type SchemaId,
  writeFrame,
  writeMessageIndexes,
} from './wire-format.ts';

export interface RecordDecoder {
  readonly format: 'avro' | 'protobuf' | 'json';
  /** Returns the JSON text of a key or value. Throws if the bytes do not match the schema. */
  decode(bytes: Uint8Array): string;
  /** Encodes JSON text with the schema and framing of `original`. Throws if the text does not match it. */
  encode(json: string, original: Uint8Array): Uint8Array;
}

const PARSE_TIMEOUT_MS = 2000;
/** The maximum number of message types of one .proto file that a decoder expands and caches. */
const MAX_MESSAGE_TYPES = 64;

/**
 * Loads the decoder for a schema id or GUID.
 *
 * @throws RegistryError, or Error if the schema is invalid or too complex
 */
export async function loadDecoder(registry: RegistryClient, schemaId: SchemaId): Promise<RecordDecoder> {
  return decoderOf(await registry.resolveId(schemaId));
}

/**
 * Creates the decoder for a registered schema. The decoder expects Confluent's wire format.
 *
 * @throws Error if the schema is invalid or too complex
 */
export function decoderOf(schema: ResolvedSchema): RecordDecoder {
  if (schema.type === 'JSON') return withHeader(JSON_DECODER);
  return withHeader(schema.type === 'AVRO' ? avroDecoder(schema) : protobufDecoder(schema));
}

/**
 * Encodes JSON text in Confluent's wire format. Protobuf uses the first message of the schema.
 *
 * @throws Error if the schema is invalid or too complex, or if the text does not match it
 */
export function encodeWithSchema(schema: ResolvedSchema, schemaId: SchemaId, json: string): Uint8Array {
  if (schema.type === 'JSON') {
    withTimeout(() => createJsonValidator(schema))(json);
    return writeFrame(schemaId, Buffer.from(json));
  }
  const format = schema.type === 'AVRO' ? avroFormat() : protobufFormat();
  return writeFrame(
    schemaId,
    writeJson(
      withTimeout(() => format.createCodec(schema)),
      json,
      undefined,
    ),
  );
}

/**
 * Creates a decoder from the text of a schema. It accepts both bare data and Confluent's wire format.
 *
 * @param messageType the name of a top-level Protobuf message, for bare data. Default: the first message.
 * @throws Error if the schema is invalid or too complex
 */
export function createDecoder(
  format: 'avro' | 'protobuf',
  text: string,
  messageType?: string,
): RecordDecoder {
  const schema = { text, references: [] };
  const mayHaveHeader = (bytes: Uint8Array): boolean => bytes[0] === 0 && prefixLength(bytes) > 0;
  if (format === 'avro') {
    const bare = avroDecoder(schema);
    return choosing(format, (bytes) => {
      if (!mayHaveHeader(bytes)) return bare;
      // Bare Avro data can also start with 0. The decoder rejects trailing bytes, which distinguishes them.
      try {
        bare.decode(bytes);
        return bare;
      } catch {
        return withHeader(bare);
      }
    });
  }
  const messages = withTimeout(() => loadMessages(schema));
  const index = messages.findIndex(
    ({ name, typeName }) => messageType === undefined || messageType === name || messageType === typeName,
  );
  if (index < 0) throw new DataError(`The schema has no top-level message ${messageType ?? 'at all'}.`);
  const indexes = writeMessageIndexes([index]);
  const indexed = protobufDecoder(schema);
  const bare: RecordDecoder = {
    format,
    decode: (bytes) => indexed.decode(Buffer.concat([indexes, bytes])),
    encode: (json, original) =>
      indexed.encode(json, Buffer.concat([indexes, original])).subarray(indexes.length),
  };
  // A bare message never starts with 0, because field numbers start at 1.
  return choosing(format, (bytes) => (mayHaveHeader(bytes) ? withHeader(indexed) : bare));
}

const JSON_DECODER: RecordDecoder = {
  format: 'json',
  decode: decodeUtf8,
  encode(json) {
    parseJson(json);
    return Buffer.from(json);
  },
};

const choosing = (
  format: RecordDecoder['format'],
  choose: (bytes: Uint8Array) => RecordDecoder,
): RecordDecoder => ({
  format,
  decode: (bytes) => choose(bytes).decode(bytes),
  encode: (json, original) => choose(original).encode(json, original),
});

const withHeader = (body: RecordDecoder): RecordDecoder => ({
  format: body.format,
  decode: (bytes) => body.decode(bytes.subarray(prefixLength(bytes))),
  encode: (json, original) =>
    Buffer.concat([
      original.subarray(0, prefixLength(original)),
      body.encode(json, original.subarray(prefixLength(original))),
    ]),
});

function avroDecoder(schema: SchemaSource): RecordDecoder {
  return fromCodec(
    'avro',
    withTimeout(() => avroFormat().createCodec(schema)),
  );
}

function protobufDecoder(schema: SchemaSource): RecordDecoder {
  const codec = withTimeout(() => protobufFormat().createCodec(schema));
  const seenTypes = new Set<string>();
  return fromCodec('protobuf', {
    ...codec,
    read(bytes) {
      const indexes = readMessageIndexes(bytes).indexes.join();
      if (!seenTypes.has(indexes) && seenTypes.size >= MAX_MESSAGE_TYPES)
        throw new DataError(`The records use more than ${MAX_MESSAGE_TYPES} message types of one schema.`);
      const data = codec.read(bytes);
      seenTypes.add(indexes);
      return data;
    },
  });
}

function fromCodec(format: RecordDecoder['format'], codec: Codec): RecordDecoder {
  return {
    format,
    decode(bytes) {
      const { value, schema } = codec.read(bytes);
      return stringifyJson(value, schema);
    },
    encode: (json, original) => writeJson(codec, json, codec.read(original).schema?.name),
  };
}

/** @param name selects the message type of a .proto file */
function writeJson(codec: Codec, json: string, name: string | undefined): Uint8Array {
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

// Decodes Avro, Protobuf and JSON Schema data to JSON text and back, for the console. Not a public API.
//
// Invariants:
// - Numbers keep all their digits.
// - The time to parse a schema and the memory of a decoder are limited, because both the schema and the data
//   can be hostile.

import { runInNewContext } from 'node:vm';
import { avroFormat, AvroWriter } from '@moldau/schemas/avro/avro-codec';
import type { Codec } from '@moldau/schemas/codec/codec';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJson } from '@moldau/schemas/data/json';
import { stringifyJson } from '@moldau/schemas/data/payload';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import { protobufFormat } from '@moldau/schemas/protobuf/protobuf-codec';
import { parseProto } from '@moldau/schemas/protobuf/protobuf-schema';
import { basicAuthHeader } from '../../connectors/http-client.ts';
import { type RegisteredSchema, SchemaRegistry } from './schema-registry.ts';

export interface RecordDecoder {
  readonly format: 'avro' | 'protobuf' | 'json';
  /** Returns the JSON text of a key or value. Throws if the bytes do not match the schema. */
  decode(bytes: Uint8Array): string;
  /** Encodes JSON text with the schema and framing of `original`. Throws if the text does not match it. */
  encode(json: string, original: Uint8Array): Uint8Array;
}

/** The magic byte and the schema ID of Confluent's wire format. */
const HEADER_BYTES = 5;
const PARSE_TIMEOUT_MS = 2000;
const REGISTRY_TIMEOUT_MS = 5000;
/** The maximum number of message types of one .proto file that a decoder expands and caches. */
const MAX_MESSAGE_TYPES = 64;

/**
 * Returns a function that loads the decoder for a schema ID. The decoder expects Confluent's wire format.
 *
 * @param url the registry's URL, optionally with a user and password
 */
export function openRegistry(url: string): (schemaId: number) => Promise<RecordDecoder> {
  const { origin, pathname, username, password } = new URL(url);
  const headers = basicAuthHeader(decodeURIComponent(username) || undefined, decodeURIComponent(password));
  const registry = new SchemaRegistry(
    {
      displayName: 'The schema registry',
      configKey: 'schema registry URL',
      timeoutMs: REGISTRY_TIMEOUT_MS,
      headers,
    },
    [origin + pathname.replace(/\/$/, '')],
  );
  return async (schemaId) => {
    const schema = await registry.schema(schemaId);
    return withHeader(
      schema.type === 'JSON'
        ? JSON_DECODER
        : schema.type === 'AVRO'
          ? avroDecoder(schema)
          : protobufDecoder(schema),
    );
  };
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
  const mayHaveHeader = (bytes: Uint8Array): boolean => bytes.length >= HEADER_BYTES && bytes[0] === 0;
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
  const messages = withTimeout(() => parseProto(schema));
  const index = messages.findIndex(
    ({ name, fullName }) =>
      messageType === undefined || messageType === name || `.${messageType}` === fullName,
  );
  if (index < 0) throw new DataError(`The schema has no top-level message ${messageType ?? 'at all'}.`);
  // Message indexes are zigzag varints, like Avro's longs.
  const writer = new AvroWriter();
  if (index > 0) writer.long(1);
  writer.long(index);
  const indexes = writer.finish();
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

type SchemaText = Pick<RegisteredSchema, 'text' | 'references'>;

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
  decode: (bytes) => body.decode(bytes.subarray(HEADER_BYTES)),
  encode: (json, original) =>
    Buffer.concat([original.subarray(0, HEADER_BYTES), body.encode(json, original.subarray(HEADER_BYTES))]),
});

function avroDecoder(schema: SchemaText): RecordDecoder {
  return fromCodec(
    'avro',
    withTimeout(() => avroFormat().createCodec(schema)),
  );
}

function protobufDecoder(schema: SchemaText): RecordDecoder {
  const codec = withTimeout(() => protobufFormat().createCodec(schema));
  const seenTypes = new Set<string>();
  return fromCodec('protobuf', {
    write: (data) => codec.write(data),
    read(bytes) {
      const indexes = bytes.subarray(0, 1 + ((bytes[0] ?? 0) >> 1)).join();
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
    encode(json, original) {
      // The name selects the message type of a .proto file.
      const name = codec.read(original).schema?.name;
      const value = parseJson(json);
      const schema = { type: 'json', ...(name === undefined ? {} : { name }) } as const;
      return codec.write({ value, schema: typeof value === 'object' ? schema : undefined });
    },
  };
}

/** Interrupts `parse` at the timeout. protobufjs has no limit of its own on the time to resolve names. */
function withTimeout<Result>(parse: () => Result): Result {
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

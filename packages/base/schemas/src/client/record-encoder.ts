// Encodes JSON text with a schema, for the CLI and the console. It accepts what schema-decoder.ts prints.
// Not a public API.
//
// Invariant: numbers keep all their digits. A value that the schema cannot hold exactly is rejected.

import { avroFormat } from '../avro/avro-codec.ts';
import { sourcePartSchema } from '../codec/adapt-value.ts';
import { parseJson } from '../data/json.ts';
import { createJsonValidator } from '../json-schema/json-schema-validator.ts';
import { InvalidSchemaError } from '../language.ts';
import { protobufFormat } from '../protobuf/protobuf-codec.ts';
import type { ResolvedSchema } from './registry-client.ts';
import { withTimeout, writeJson } from './schema-decoder.ts';
import { type SchemaId, writeFrame } from './wire-format.ts';

/** The schema of a value inside a JSON document. With it, a string stays a string, and bytes are base64. */
const JSON_VALUE = sourcePartSchema({ type: 'json' }, 'items');

/**
 * Returns a function that encodes a key or value without the magic byte and schema id. It throws DataError.
 *
 * @param message the name of the Protobuf message, with or without its package. Default: the first message.
 * @throws Error if the schema is invalid or has no such message
 */
export function createJsonEncoder(schema: ResolvedSchema, message?: string): (json: string) => Uint8Array {
  if (message !== undefined && schema.type !== 'PROTOBUF')
    throw new InvalidSchemaError(`Only Protobuf has messages, but the schema's type is ${schema.type}.`);
  if (schema.type === 'JSON') {
    const validate = createJsonValidator(schema);
    return (json) => {
      validate(json);
      return Buffer.from(json.trim());
    };
  }
  const codec = (schema.type === 'AVRO' ? avroFormat() : protobufFormat({ message })).createCodec(schema);
  return (json) => codec.write({ value: parseJson(json), schema: JSON_VALUE });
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

// Decodes data with a schema that a user has pasted into the console. The data can be bare, or in Confluent's
// wire format with any schema id. Not a public API.

import { DataError } from '../data/data-error.ts';
import { loadMessages } from '../protobuf/protobuf-messages.ts';
import type { SchemaSource } from '../language.ts';
import { createSchemaDecoder, type SchemaDecoder, withTimeout } from './schema-decoder.ts';
import { prefixLength, writeMessageIndexes } from './wire-format.ts';

/** Its methods take and return a whole value. */
export type PastedSchema = Pick<SchemaDecoder, 'format' | 'toJson' | 'fromJson'>;

/**
 * @param messageType the name of a top-level Protobuf message, for bare data. Default: the first message.
 * @throws Error if the schema is invalid or too complex
 */
export async function openPastedSchema(
  format: 'avro' | 'protobuf',
  text: string,
  messageType?: string,
): Promise<PastedSchema> {
  const schema = { type: format === 'avro' ? 'AVRO' : 'PROTOBUF', text, references: [] } as const;
  const decoder = await createSchemaDecoder(schema);
  const indexes = format === 'avro' ? new Uint8Array(0) : findMessageIndexes(schema, messageType);
  const prefixOf = (bytes: Uint8Array): Uint8Array => {
    // A bare message never starts with 0, because field numbers start at 1. Bare Avro data can.
    const isBare = bytes[0] !== 0 || (format === 'avro' && isDecodable(decoder, bytes));
    return bytes.subarray(0, isBare ? 0 : prefixLength(bytes));
  };
  const bodyOf = (bytes: Uint8Array, { length }: Uint8Array): Uint8Array =>
    length === 0 ? Buffer.concat([indexes, bytes]) : bytes.subarray(length);
  return {
    format,
    toJson: (bytes) => decoder.toJson(bodyOf(bytes, prefixOf(bytes))),
    fromJson(json, original) {
      const prefix = prefixOf(original);
      const encoded = decoder.fromJson(json, bodyOf(original, prefix));
      return prefix.length === 0 ? encoded.subarray(indexes.length) : Buffer.concat([prefix, encoded]);
    },
  };
}

function findMessageIndexes(schema: SchemaSource, messageType: string | undefined): Uint8Array {
  const index = withTimeout(() => loadMessages(schema)).findIndex(
    ({ name, typeName }) => messageType === undefined || messageType === name || messageType === typeName,
  );
  if (index < 0) throw new DataError(`The schema has no top-level message ${messageType ?? 'at all'}.`);
  return writeMessageIndexes([index]);
}

/** The decoder rejects trailing bytes, so data with a prefix is rarely valid without it. */
function isDecodable(decoder: SchemaDecoder, bytes: Uint8Array): boolean {
  try {
    decoder.read(bytes);
    return true;
  } catch {
    return false;
  }
}

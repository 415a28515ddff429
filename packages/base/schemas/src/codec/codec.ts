// The interfaces that the Avro, Protobuf and JSON Schema codecs implement.

import type { Data, DataSchema } from '../data/schema.ts';
import type { SchemaSource } from '../language.ts';

/**
 * Decodes and encodes the data of one registered schema, without the magic byte and schema id. The methods
 * throw DataError for invalid data.
 */
export interface Codec {
  read(bytes: Uint8Array): Data;
  write(data: Data): Uint8Array;
  /**
   * Returns the declared schema of the data, or undefined if a .proto file has no such message.
   *
   * @param messageName the full name of a top-level Protobuf message. Default: the first.
   */
  dataSchema(messageName?: string): DataSchema | undefined;
}

export interface SchemaFormat {
  /**
   * Creates the codec for a registered schema. Throws if the schema is invalid. The error need not be a
   * DataError.
   */
  createCodec(schema: SchemaSource): Codec;
  /**
   * Returns the text of the schema to register for a source connector's data.
   *
   * @throws DataError if the format cannot describe the schema
   */
  schemaFor(schema: DataSchema): string;
}

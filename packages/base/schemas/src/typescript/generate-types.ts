// Generates the TypeScript types of the values that the codecs in native/ decode and encode.
//
// Invariant: the first declaration is the type of a whole key or value, and the file imports nothing.

import type { SchemaSource, SchemaType } from '../language.ts';
import { declareAvroTypes } from './avro-types.ts';
import { declareJsonSchemaTypes } from './json-schema-types.ts';
import { declareProtobufTypes } from './protobuf-types.ts';
import { TypeFile, type TypeOptions } from './type-file.ts';

const GENERATORS = { AVRO: declareAvroTypes, PROTOBUF: declareProtobufTypes, JSON: declareJsonSchemaTypes };

/**
 * Returns the text of a TypeScript module.
 *
 * @param options.origin names the schema in the file's first line
 * @throws Error if the schema is invalid
 */
export function generateTypes(
  schema: SchemaSource & { readonly type: SchemaType },
  options: TypeOptions & { readonly origin: string },
): string {
  const file = new TypeFile();
  GENERATORS[schema.type](file, schema, options);
  return file.print(options.origin);
}

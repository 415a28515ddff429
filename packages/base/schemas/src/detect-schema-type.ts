// Finds the type of a schema file.

import { extname } from 'node:path';
import type { SchemaType } from './language.ts';

export const TYPES_BY_EXTENSION: ReadonlyMap<string, SchemaType> = new Map([
  ['.avsc', 'AVRO'],
  ['.proto', 'PROTOBUF'],
  ['.json', 'JSON'],
]);

/** Avro schemas are often stored as .json too. In a JSON Schema, `record` is not a valid type. */
export function detectSchemaType(file: string, text: string): SchemaType | undefined {
  const type = TYPES_BY_EXTENSION.get(extname(file));
  try {
    return type === 'JSON' && (JSON.parse(text) as { type?: unknown }).type === 'record' ? 'AVRO' : type;
  } catch {
    return type;
  }
}

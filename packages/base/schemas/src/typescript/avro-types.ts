// Declares the TypeScript types of an Avro schema. Records and enums get names.
//
// Invariant: native/avro-values.ts decides the kind of each value and which unions are wrapped, as it does
// for the codec.

import { parseAvro } from '../avro/avro-parser.ts';
import type { EnumSchema, RecordSchema, Schema } from '../avro/avro-schema.ts';
import type { SchemaSource } from '../language.ts';
import { branchName, isWrappedUnion, logicalType, schemaKind } from '../native/avro-values.ts';
import {
  arrayOf,
  mapOf,
  objectOf,
  stringLiteral,
  type Type,
  type TypeFile,
  type TypeOptions,
  union,
} from './type-file.ts';

export function declareAvroTypes(file: TypeFile, source: SchemaSource, options: TypeOptions): void {
  const root = parseAvro(source);

  const declare = (schema: RecordSchema | EnumSchema): Type =>
    file.declare(schema, {
      names: [schema === root ? options.name : undefined, schema.name, schema.fullName],
      doc: schema.doc,
      build: () =>
        schema.kind === 'enum'
          ? Array.from(schema.symbols, stringLiteral)
          : {
              properties: Array.from(schema.fields.values(), ({ name, type, doc }) => ({
                name,
                doc,
                type: typeOf(type),
              })),
            },
    });

  const typeOf = (schema: Schema): Type => {
    switch (schema.kind) {
      case 'record':
      case 'enum':
        return declare(schema);
      case 'array':
        return arrayOf(typeOf(schema.element));
      case 'map':
        return mapOf(typeOf(schema.element));
      case 'union': {
        const isWrapped = isWrappedUnion(schema);
        const branchType = (branch: Schema): Type =>
          isWrapped && branch.kind !== 'null'
            ? objectOf({ properties: [{ name: branchName(branch), type: typeOf(branch) }] })
            : typeOf(branch);
        return union(...schema.branches.map(branchType));
      }
      default: {
        if (schema.kind === 'long' && logicalType(schema) === undefined) return [options.longs ?? 'bigint'];
        const kind = schemaKind(schema);
        return [kind === 'date' ? 'Date' : kind === 'bytes' ? 'Uint8Array' : kind];
      }
    }
  };

  if (root.kind === 'record' || root.kind === 'enum') declare(root);
  else file.declare(root, { names: [options.name], build: () => typeOf(root) });
}

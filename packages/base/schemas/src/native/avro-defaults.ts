// Completes a value that was decoded with an older Avro schema, and that an application has kept since.
//
// Invariant: a field that the value has stays as it is, unless its type was promoted to `long`.

import type { RecordSchema, Schema, UnionSchema } from '../avro/avro-schema.ts';
import { isFieldHolder } from '../data/conform.ts';
import { getField, setField } from '../data/schema.ts';
import {
  branchName,
  defaultValue,
  isWrappedUnion,
  logicalType,
  schemaKind,
  valueKind,
} from './avro-values.ts';
import { type NativeOptions, toLong } from './native-codec.ts';

/** Adds each missing field from one of its aliases, or else from its default. It modifies the value. */
export function applyAvroDefaults(schema: Schema, value: unknown, options: NativeOptions): unknown {
  switch (schema.kind) {
    case 'record':
      if (isFieldHolder(value)) completeRecord(schema, value as Record<string, unknown>, options);
      return value;
    case 'union':
      return completeUnion(schema, value, options);
    case 'array':
      return Array.isArray(value)
        ? value.map((item) => applyAvroDefaults(schema.element, item, options))
        : value;
    case 'map':
      if (!isFieldHolder(value)) return value;
      for (const [key, item] of Object.entries(value))
        setField(value as Record<string, unknown>, key, applyAvroDefaults(schema.element, item, options));
      return value;
    case 'long':
      return Number.isInteger(value) && logicalType(schema) === undefined
        ? toLong(value as number, options)
        : value;
    default:
      return value;
  }
}

function completeRecord(schema: RecordSchema, record: Record<string, unknown>, options: NativeOptions): void {
  for (const { name, type, aliases, default: json } of schema.fields.values()) {
    let item = getField(record, name);
    if (item === undefined) {
      const alias = aliases.values().find((each) => !schema.fields.has(each) && Object.hasOwn(record, each));
      item = alias === undefined ? defaultValue(type, json, options) : record[alias];
      if (alias !== undefined) delete record[alias];
    }
    if (item !== undefined) setField(record, name, applyAvroDefaults(type, item, options));
  }
}

function completeUnion(schema: UnionSchema, value: unknown, options: NativeOptions): unknown {
  if (value === null) return value;
  if (!isWrappedUnion(schema)) {
    const branch = schema.branches.find((each) => schemaKind(each) === valueKind(value));
    return branch === undefined ? value : applyAvroDefaults(branch, value, options);
  }
  if (!isFieldHolder(value)) return value;
  const branch = schema.branches.find((each) => Object.hasOwn(value, branchName(each)));
  if (branch === undefined) return value;
  const name = branchName(branch);
  return { [name]: applyAvroDefaults(branch, getField(value, name), options) };
}

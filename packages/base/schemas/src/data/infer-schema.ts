// Infers a schema for schemaless values, for destinations that need types.
//
//     integer within int64                       int64
//     other number that fits a double exactly    double
//     any other number                           Decimal with the scale of its text, at least 0
//     object                                     struct
//     null, or the elements of []                unknown: see isUnknown()
//     values of different types                  json
//
// Invariant: every inferred schema is optional.
//
// Merging int64 or Decimal with double can give a type that cannot hold every value. Callers therefore pass
// values through conform(), which rejects the values that do not fit.

import { mismatch } from './data-error.ts';
import {
  decimalParts,
  exactDouble,
  isIntegerLiteral,
  isNumeric,
  type Numeric,
  toBigInt,
} from './exact-number.ts';
import { checkDepth, MAX_DIGITS } from './limits.ts';
import { isDecimal, getScale } from './logical-type.ts';
import { type DataSchema, decimalSchema, type FieldSchema, TIMESTAMP } from './schema.ts';

const optional = (schema: DataSchema): DataSchema => ({ ...schema, optional: true });

const UNKNOWN = optional({ type: 'json', name: 'moldau.Unknown' });
const JSON_VALUE = optional({ type: 'json' });
const INT64 = optional({ type: 'int64' });
const DOUBLE = optional({ type: 'double' });
const STRING = optional({ type: 'string' });
const BOOLEAN = optional({ type: 'boolean' });
const BYTES = optional({ type: 'bytes' });
const INSTANT = optional({ type: 'int64', name: TIMESTAMP, version: 1 });
/** The decimal scale that can represent every double of magnitude 0.001 or more. */
const DOUBLE_SCALE = 19;

/**
 * Infers the schema of a schemaless value.
 *
 * @throws DataError if the value is nested too deeply
 */
export function inferSchema(value: unknown): DataSchema {
  return infer(value, 0);
}

/**
 * Returns whether a schema was inferred from nulls only. Such a schema has type `json`. When it is merged
 * with another schema, the other schema wins.
 */
export function isUnknown(schema: DataSchema): boolean {
  return schema.name === UNKNOWN.name;
}

function infer(value: unknown, depth: number): DataSchema {
  if (value === null || value === undefined) return UNKNOWN;
  if (typeof value === 'string') return STRING;
  if (typeof value === 'boolean') return BOOLEAN;
  if (isNumeric(value)) return numberSchema(value);
  if (typeof value !== 'object') throw mismatch('a JSON value', value);
  if (value instanceof Uint8Array) return BYTES;
  if (value instanceof Date) return INSTANT;
  checkDepth(depth + 1);
  if (Array.isArray(value)) return { type: 'array', optional: true, items: inferAll(value, depth + 1) };
  if (value instanceof Map) return JSON_VALUE;
  const fields = Object.entries(value).map(([field, item]) => ({ ...infer(item, depth + 1), field }));
  return { type: 'struct', optional: true, fields };
}

function inferAll(values: readonly unknown[], depth: number): DataSchema {
  // Merge the two halves recursively. Merging one by one takes quadratic time for objects with many distinct
  // keys.
  const merge = (from: number, to: number): DataSchema => {
    if (to - from <= 1) return infer(values[from], depth);
    const middle = (from + to) >> 1;
    return mergeSchemas(merge(from, middle), merge(middle, to));
  };
  const schema = merge(0, values.length);
  const lossy =
    schema.type === 'double' && values.some((item) => isNumeric(item) && exactDouble(item) === undefined);
  return lossy ? JSON_VALUE : schema;
}

function numberSchema(value: Numeric): DataSchema {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? INT64 : DOUBLE;
  if (isIntegerLiteral(value)) {
    const integer = toBigInt(value);
    if (BigInt.asIntN(64, integer) === integer) return INT64;
  } else if (exactDouble(value) !== undefined) return DOUBLE;
  const { scale } = decimalParts(value);
  return scale > MAX_DIGITS ? JSON_VALUE : optional(decimalSchema(Math.max(0, scale)));
}

/**
 * Merges two inferred schemas into one that describes the values of both. Returns `a` itself if it needs no
 * change.
 */
export function mergeSchemas(a: DataSchema, b: DataSchema): DataSchema {
  if (a === b || isUnknown(b)) return a;
  if (isUnknown(a)) return b;
  if (isNumber(a) && isNumber(b)) return mergeNumbers(a, b);
  if (a.type === 'json') return a;
  if (a.type !== b.type || a.name !== b.name) return JSON_VALUE;
  if (a.type === 'struct') return mergeStructs(a, b);
  if (a.type !== 'array') return a;
  const items = mergeSchemas(a.items!, b.items!);
  return items === a.items ? a : { ...a, items };
}

function isNumber(schema: DataSchema): boolean {
  return (
    isDecimal(schema) || schema.type === 'double' || (schema.type === 'int64' && schema.name === undefined)
  );
}

function mergeNumbers(a: DataSchema, b: DataSchema): DataSchema {
  if (!isDecimal(a) && !isDecimal(b)) return a.type === 'double' || b.type === 'int64' ? a : b;
  const scaleFor = (schema: DataSchema): number =>
    isDecimal(schema) ? getScale(schema) : schema.type === 'double' ? DOUBLE_SCALE : 0;
  const scale = Math.max(scaleFor(a), scaleFor(b));
  return isDecimal(a) && getScale(a) === scale ? a : optional(decimalSchema(scale));
}

function mergeStructs(a: DataSchema, b: DataSchema): DataSchema {
  const fields = new Map<string, FieldSchema>(a.fields!.map((field) => [field.field, field]));
  let changed = false;
  for (const field of b.fields!) {
    const existing = fields.get(field.field);
    const merged = existing === undefined ? field : mergeSchemas(existing, field);
    if (merged === existing) continue;
    fields.set(field.field, { ...merged, field: field.field });
    changed = true;
  }
  return changed ? { ...a, fields: [...fields.values()] } : a;
}

// Adapts a value to `target`, the registered schema that the value is written with. With
// `use.latest.version`, `target` can differ from `source`, the value's own schema, for example in the unit of
// a timestamp.
//
// Invariants:
// - If the source and the target use different time units, a numeric time value is converted to the target's
//   unit.
// - No field of the value is dropped.

import { conform, getDefault, fromBase64, isFieldHolder, mapItems } from '../data/conform.ts';
import { atField, DataError, mismatch } from '../data/data-error.ts';
import {
  decimalValue,
  isConnectTemporal,
  getLogicalType,
  temporalCount,
  temporalText,
  getTemporalType,
} from '../data/logical-type.ts';
import { READABLE, stringifyJson, toPayload } from '../data/payload.ts';
import { type DataSchema, getField, memoizeBySchema, setField } from '../data/schema.ts';

const JSON_VALUE: DataSchema = { type: 'json' };

const fieldsByName = memoizeBySchema(
  ({ fields = [] }) => new Map(fields.map((field) => [field.field, field])),
);

/**
 * Like adaptScalar(), but for a value of any type. Fields that `target` lacks are kept, so that the caller
 * can reject them.
 */
export function adaptValue(
  input: unknown,
  source: DataSchema | undefined,
  target: DataSchema | undefined,
  replaceNull: boolean,
): unknown {
  const value = withDefault(input, source, replaceNull);
  if (target === undefined || value === null || value === undefined) return value;
  const part = (item: unknown, name: 'items' | 'keys' | 'values'): unknown =>
    adaptValue(item, sourcePartSchema(source, name), target[name], replaceNull);
  switch (target.type) {
    case 'json':
      return toPayload(source, value, READABLE);
    case 'array':
      return mapItems(value, (item) => part(item, 'items'));
    case 'map':
      return new Map(toEntries(value).map(([key, item]) => [part(key, 'keys'), part(item, 'values')]));
    case 'struct': {
      if (!isFieldHolder(value)) throw mismatch('a struct', value);
      const struct: Record<string, unknown> = {};
      for (const [name, item] of Object.entries(value))
        try {
          setField(
            struct,
            name,
            adaptValue(item, sourceFieldSchema(source, name), fieldsByName(target).get(name), replaceNull),
          );
        } catch (error) {
          throw atField(name, error);
        }
      return struct;
    }
    default:
      return adaptScalar(value, source, target);
  }
}

/**
 * Returns the schema of the field `name` of `source`. If `source` is a map, returns the schema of its values.
 */
export function sourceFieldSchema(source: DataSchema | undefined, name: string): DataSchema | undefined {
  if (source === undefined) return undefined;
  return source.type === 'json' ? JSON_VALUE : (source.values ?? fieldsByName(source).get(name));
}

/** Returns the schema of the elements, keys or values of `source`. */
export function sourcePartSchema(
  source: DataSchema | undefined,
  part: 'items' | 'keys' | 'values',
): DataSchema | undefined {
  return source?.type === 'json' ? JSON_VALUE : source?.[part];
}

/** Replaces null with the default of `source`, if `replaceNull` is set and `source` has a default. */
export function withDefault(value: unknown, source: DataSchema | undefined, replaceNull: boolean): unknown {
  return value === null && replaceNull && source !== undefined ? (getDefault(source) ?? null) : value;
}

/**
 * Returns a scalar in the representation of `target`.
 *
 * @throws DataError if `target` cannot represent the value exactly
 */
export function adaptScalar(value: unknown, source: DataSchema | undefined, target: DataSchema): unknown {
  if (source === undefined || value === null || value === undefined) return conform(target, value);
  if (source.type === 'json') {
    if (source !== JSON_VALUE && target.type === 'string') return stringifyJson(value);
    const isBase64 = target.type === 'bytes' && target.name === undefined && typeof value === 'string';
    return isBase64 ? fromBase64(value) : conform(target, value);
  }
  if (source.name === target.name) return conform(target, value);
  if (getLogicalType(source)?.kind === 'decimal') return conform(target, decimalValue(source, value));
  const from = getTemporalType(source);
  if (from === undefined) return conform(target, value);
  const to = getTemporalType(target);
  if (to === undefined && target.type !== 'string')
    return conform(target, isConnectTemporal(source) ? temporalCount(source, value) : value);
  if (to !== undefined && to.kind !== from.kind)
    throw new DataError(`Expected a ${to.kind}, but found a ${from.kind}.`);
  const isNumericTarget = to !== undefined && 'unit' in to && target.type !== 'string';
  return conform(
    target,
    isNumericTarget ? temporalCount(source, value, to.unit) : temporalText(source, value),
  );
}

/**
 * Returns the value as a struct.
 *
 * @throws DataError if the value is not a struct, or has a non-null field that is not in `names`
 */
export function requireFields(
  value: unknown,
  names: { has(name: string): boolean },
  typeName: string,
): object {
  if (!isFieldHolder(value)) throw mismatch('a struct', value);
  for (const name of Object.keys(value))
    if (!names.has(name) && (getField(value, name) ?? null) !== null)
      throw new DataError(`The schema ${typeName} has no such field, so its value would be lost.`, {
        path: [name],
      });
  return value;
}

/** Returns the entries of a map in any representation: an object, a Map, or [key, value] pairs. */
export function toEntries(value: unknown): readonly (readonly [unknown, unknown])[] {
  if (value instanceof Map) return [...(value as Map<unknown, unknown>)];
  if (isFieldHolder(value)) return Object.entries(value);
  if (Array.isArray(value) && value.every((entry) => Array.isArray(entry) && entry.length === 2))
    return value as [unknown, unknown][];
  throw mismatch('a map', value);
}

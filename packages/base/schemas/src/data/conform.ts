// Checks a value against a schema and returns it in the representation that schema.ts documents. The input
// can come from a source connector, from schemaless JSON, or from the payload of Connect's JSON envelope.
//
// Invariant: either the result has the same value as the input, or a DataError names the offending field.
// Nothing is truncated, wrapped around or dropped. The one exception is a float or double field in an
// envelope's payload, which is rounded to the nearest floating-point value.

import { atField, DataError, describeValue, mismatch } from './data-error.ts';
import {
  bigIntFromBytes,
  exactDouble,
  fromBigInt,
  fromUnscaled,
  isNumeric,
  shortestFloat32,
  toBigInt,
  toDouble,
} from './exact-number.ts';
import { ValueBudget } from './limits.ts';
import {
  decimalValue,
  isDecimal,
  isConnectTemporal,
  getScale,
  temporalCount,
  getTemporalType,
  temporalValue,
} from './logical-type.ts';
import {
  type DataSchema,
  getField,
  hasStringKeys,
  isPlainObject,
  memoizeBySchema,
  setField,
} from './schema.ts';

interface Mode {
  /** Whether the input is the payload of a JSON envelope, in which bytes and decimals are base64 strings. */
  readonly isPayload: boolean;
  /**
   * Whether an explicit null in an optional field is replaced by the schema's default. An absent value, or a
   * null in a required field, is always replaced if the schema has a default.
   */
  readonly replaceNull: boolean;
  /** Limits the size of the result, which absent fields and defaults can make larger than the input. */
  readonly budget: ValueBudget;
}

const INTEGER_BITS = { int8: 8, int16: 16, int32: 32, int64: 64 } as const;
const NON_FINITE = new Set<unknown>(['NaN', 'Infinity', '-Infinity']);
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/**
 * Returns `value` in the representation that the schema's type uses. Other exact representations are accepted
 * as input:
 * - a bigint for an integer;
 * - a number for a decimal;
 * - a Date, ISO 8601 text, or a number in the type's unit for a temporal type.
 *
 * @throws DataError if the schema cannot hold the value exactly
 */
export function conform(schema: DataSchema | undefined, value: unknown): unknown {
  return schema === undefined
    ? value
    : convert(schema, value, { isPayload: false, replaceNull: false, budget: new ValueBudget() });
}

/**
 * Decodes the payload of Connect's JSON envelope.
 *
 * @param replaceNull whether null becomes the schema's default (`replace.null.with.default`)
 * @throws DataError if the payload does not match the schema
 */
export function fromPayload(
  schema: DataSchema | undefined,
  payload: unknown,
  replaceNull = true,
  budget = new ValueBudget(),
): unknown {
  return schema === undefined ? payload : convert(schema, payload, { isPayload: true, replaceNull, budget });
}

export function hasDefault(schema: DataSchema): boolean {
  return schema.default !== undefined && schema.default !== null;
}

/**
 * Returns the schema's default value, or undefined if it has none. The result is shared: do not modify it.
 */
export function getDefault(schema: DataSchema): unknown {
  return hasDefault(schema) ? decodedDefault(schema).value : undefined;
}

const decodedDefault = memoizeBySchema((schema): { readonly value: unknown; readonly size: number } => {
  const budget = new ValueBudget();
  budget.reserveText(JSON.stringify(schema.default).length);
  const value = convert(schema, schema.default, { isPayload: true, replaceNull: false, budget });
  return { value, size: budget.used };
});

/**
 * Returns an integer as a `number` if it is a safe integer, and as an ExactNumber otherwise.
 *
 * @throws DataError if the integer is outside the type's range
 */
export function conformInteger(type: keyof typeof INTEGER_BITS, value: unknown): unknown {
  const bits = INTEGER_BITS[type];
  if (Number.isSafeInteger(value) && Math.abs(value as number) < 2 ** (bits - 1))
    return (value as number) + 0;
  const integer = toBigInt(value);
  if (BigInt.asIntN(bits, integer) === integer) return fromBigInt(integer);
  throw new DataError(`The integer ${describeValue(value)} is outside the range of ${type}.`);
}

/**
 * Decodes base64 strictly. Buffer.from alone would skip invalid characters.
 *
 * @throws DataError if the text is not valid base64
 */
export function fromBase64(text: unknown): Uint8Array {
  if (typeof text !== 'string' || !BASE64.test(text) || text.length % 4 === 1)
    throw mismatch('base64 text', text);
  return new Uint8Array(Buffer.from(text, 'base64'));
}

/**
 * Maps the elements of an array. If `map` throws a DataError, the element's index is added to the error's
 * path.
 */
export function mapItems<T>(value: unknown, map: (item: unknown) => T): T[] {
  if (!Array.isArray(value)) throw mismatch('an array', value);
  const result: T[] = [];
  try {
    for (const item of value) result.push(map(item));
  } catch (error) {
    throw atField(result.length, error);
  }
  return result;
}

/**
 * Maps the values of an object. If `map` throws a DataError, the property name is added to the error's path.
 */
export function mapValues(object: object, map: (value: unknown) => unknown): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(object))
    try {
      setField(result, name, map(value));
    } catch (error) {
      throw atField(name, error);
    }
  return result;
}

/**
 * Applies `map` to each field of a struct.
 *
 * @throws DataError if the value has a non-null field that the schema lacks
 */
export function mapFields(
  schema: DataSchema,
  value: unknown,
  map: (field: DataSchema, value: unknown) => unknown,
): Record<string, unknown> {
  if (!isFieldHolder(value)) throw mismatch('a struct', value);
  const names = fieldNames(schema);
  for (const name of Object.keys(value))
    if (!names.has(name) && (getField(value, name) ?? null) !== null)
      throw new DataError('The schema has no such field, so its value would be lost.', { path: [name] });
  const result: Record<string, unknown> = {};
  for (const field of schema.fields ?? [])
    try {
      setField(result, field.field, map(field, getField(value, field.field)));
    } catch (error) {
      throw atField(field.field, error);
    }
  return result;
}

const fieldNames = memoizeBySchema(({ fields = [] }) => new Set(fields.map(({ field }) => field)));

const namesLength = memoizeBySchema(({ fields = [] }) =>
  fields.reduce((sum, { field }) => sum + field.length, 0),
);

/**
 * Like isPlainObject(), but also true for instances of user-defined classes, which source connectors are
 * allowed to send as structs.
 */
export function isFieldHolder(value: unknown): value is object {
  return isPlainObject(value) || Object.prototype.toString.call(value) === '[object Object]';
}

function convert(schema: DataSchema, value: unknown, mode: Mode): unknown {
  if (value === undefined || value === null) {
    const optional = schema.optional === true;
    if (hasDefault(schema) && (mode.replaceNull || value === undefined || !optional)) {
      mode.budget.reserve(decodedDefault(schema).size);
      return getDefault(schema);
    }
    if (optional) return null;
    throw new DataError(`A value of type ${schema.type} is required, but it is null or missing.`);
  }
  if (schema.name !== undefined) {
    if (isDecimal(schema)) {
      const decimal =
        mode.isPayload && typeof value === 'string'
          ? fromUnscaled(bigIntFromBytes(fromBase64(value)), getScale(schema))
          : decimalValue(schema, value);
      mode.budget.reserveText(decimal.digits.length);
      return decimal;
    }
    // If the schema's type is string, temporal text is kept unparsed, because Debezium also sends "infinity"
    // and UTC offsets.
    if (getTemporalType(schema) !== undefined && !(schema.type === 'string' && typeof value === 'string'))
      return conformTemporal(schema, value);
  }
  switch (schema.type) {
    case 'struct':
      mode.budget.reserve(schema.fields?.length ?? 0);
      mode.budget.reserveText(namesLength(schema));
      return mapFields(schema, value, (field, item) => convert(field, item, mode));
    case 'array':
      if (Array.isArray(value)) mode.budget.reserve(value.length);
      return mapItems(value, (item) => convert(schema.items!, item, mode));
    case 'map':
      return conformMap(schema, value, mode);
    case 'json':
      return value;
    case 'bytes':
      if (value instanceof Uint8Array) return value;
      if (mode.isPayload) return fromBase64(value);
      throw mismatch('bytes', value);
    case 'string':
    case 'boolean':
      if (typeof value !== schema.type) throw mismatch(`a ${schema.type}`, value);
      return value;
    case 'float':
    case 'double':
      return conformFloat(schema.type, value, mode);
    default:
      return conformInteger(schema.type, value);
  }
}

function conformTemporal(schema: DataSchema, value: unknown): unknown {
  const count = temporalCount(schema, value);
  if (schema.type === 'string') return temporalValue(schema, count);
  const integer = conformInteger(schema.type as 'int32' | 'int64', count);
  return isConnectTemporal(schema) ? temporalValue(schema, count) : integer;
}

function conformFloat(type: 'float' | 'double', value: unknown, { isPayload }: Mode): number {
  if (NON_FINITE.has(value)) return Number(value);
  if (!isNumeric(value)) throw mismatch('a number', value);
  const double = isPayload ? Number(value) : toDouble(value);
  const result = type === 'double' ? double : shortestFloat32(double);
  if (typeof value === 'number' && !Number.isFinite(value)) return value;
  const fits = isPayload
    ? Number.isFinite(result) && (result !== 0 || exactDouble(value) === 0)
    : result === double || Math.fround(double) === double;
  if (!fits) throw new DataError(`The type ${type} cannot hold ${describeValue(value)} exactly.`);
  return result;
}

function conformMap(schema: DataSchema, value: unknown, mode: Mode): unknown {
  const { keys, values } = schema;
  if (hasStringKeys(schema) && isPlainObject(value))
    return mapValues(value, (item) => convert(values!, item, mode));
  if (!(value instanceof Map) && (hasStringKeys(schema) || !Array.isArray(value)))
    throw mismatch('a map', value);
  const entries = mapItems([...(value as Iterable<unknown>)], (entry) => {
    if (!Array.isArray(entry) || entry.length !== 2) throw mismatch('a [key, value] pair', entry);
    const key = convert(keys!, entry[0], mode);
    if (key === null && hasStringKeys(schema)) throw mismatch('a string as the map key', key);
    return [key, convert(values!, entry[1], mode)] as const;
  });
  return hasStringKeys(schema)
    ? Object.fromEntries(entries as (readonly [string, unknown])[])
    : new Map(entries);
}

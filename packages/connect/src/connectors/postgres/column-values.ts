// Maps the data model to PostgreSQL: selects the type of a new column, and encodes a value for an existing one.
//
// PostgreSQL silently rounds or truncates in many assignments: numeric(p,s), real, timestamp(p), varchar(n),
// money, name. Each of them is checked here, before the value is sent.
//
// Invariants: a value is encoded so that reading the column returns an equal value, or it is a DataError.

import { atField, DataError, describeValue, mismatch } from '../../data/data-error.ts';
import {
  canonicalDigits,
  decimalParts,
  toDigits,
  exactDouble,
  ExactNumber,
  isIntegerLiteral,
  isNumeric,
  type Numeric,
  shortestFloat32,
  toBigInt,
  toDouble,
  toUnscaled,
} from '../../data/exact-number.ts';
import { parseJson } from '../../data/json.ts';
import { checkDepth } from '../../data/limits.ts';
import {
  decimalValue,
  getLogicalType,
  temporalCount,
  temporalText,
  getTemporalType,
} from '../../data/logical-type.ts';
import { stringifyJson } from '../../data/payload.ts';
import type { Data, DataSchema, SchemaType } from '../../data/schema.ts';
import { valueKey } from '../../data/value-key.ts';
import { encodeInterval, encodeMoment, encodeTime, type TimeZone } from './column-times.ts';
import type { Column, ColumnType } from './table-definition.ts';

/** The column type for instants. The JDBC sinks create `timestamp`, which holds the time in `db.timezone`. */
export type InstantType = 'timestamp' | 'timestamptz';

const PHYSICAL_TYPES: Readonly<Record<SchemaType, string>> = {
  int8: 'int2',
  int16: 'int2',
  int32: 'int4',
  int64: 'int8',
  float: 'float4',
  double: 'float8',
  boolean: 'bool',
  string: 'text',
  bytes: 'bytea',
  array: 'jsonb',
  map: 'jsonb',
  struct: 'jsonb',
  json: 'jsonb',
};

/** Returns the definition of a new column, or undefined for a schemaless null, which has no type. */
export function newColumn(
  { schema, value }: Data,
  isKey: boolean,
  instants: InstantType,
): Column | undefined {
  const element =
    schema?.type === 'array' && schema.items !== undefined ? typeName(schema.items, instants) : 'jsonb';
  // PostgreSQL's arrays must be rectangular, so only arrays of scalars are native.
  const array = element !== 'jsonb';
  let name: string | undefined = element;
  if (!array)
    name = schema === undefined ? schemalessTypeName(value, isKey, instants) : typeName(schema, instants);
  if (name === undefined) return undefined;
  const cast = array ? `${name}[]` : name;
  return { name, modifier: -1, array, cast, declared: cast, generated: false };
}

function typeName(schema: DataSchema, instants: InstantType): string {
  const type = getLogicalType(schema);
  if (type === undefined) return PHYSICAL_TYPES[schema.type];
  if (type.kind === 'timestamp') {
    if (!type.zoned) return 'timestamp';
    return schema.type === 'string' ? 'timestamptz' : instants;
  }
  return {
    decimal: 'numeric',
    date: 'date',
    time: 'time',
    duration: 'interval',
    zonedTime: 'timetz',
    uuid: 'uuid',
    jsonText: 'jsonb',
  }[type.kind];
}

function schemalessTypeName(value: unknown, isKey: boolean, instants: InstantType): string | undefined {
  if (value === null || value === undefined) return undefined;
  if (typeof value === 'string') return 'text';
  if (typeof value === 'boolean') return 'bool';
  if (isNumeric(value)) {
    // A JSON field that holds 10 now can hold 0.99 in the next record. Keys stay integers.
    const integer = isKey && isIntegerLiteral(value) ? toBigInt(value) : undefined;
    return integer !== undefined && BigInt.asIntN(64, integer) === integer ? 'int8' : 'numeric';
  }
  if (value instanceof Uint8Array) return 'bytea';
  return value instanceof Date ? instants : 'jsonb';
}

/** Returns the input text of a value for a column, or null for NULL. @throws DataError */
export function encodeValue({ schema, value }: Data, column: ColumnType, zone: TimeZone): string | null {
  if (value === null || value === undefined) return null;
  if (!column.array) return encodeScalar(value, schema, column, zone);
  return encodeArray(value, schema, column, zone, 1);
}

/** Returns text that is equal for two encoded values if PostgreSQL compares them as equal. */
export function comparableKey(text: string, { name, array }: ColumnType): string {
  if (array) return text;
  if (name === 'jsonb') return valueKey(parseJson(text));
  if (name === 'uuid') return text.replaceAll(/[{}-]/g, '').toLowerCase();
  if (name === 'bpchar') return text.trimEnd();
  const isNumber = (name === 'numeric' || name.startsWith('float')) && /\d/.test(text);
  return isNumber ? canonicalDigits(new ExactNumber(text)) : text;
}

function encodeArray(
  value: unknown,
  schema: DataSchema | undefined,
  column: ColumnType,
  zone: TimeZone,
  depth: number,
): string {
  if (!Array.isArray(value)) throw mismatch('an array', value);
  checkDepth(depth);
  const nests = column.name !== 'json' && column.name !== 'jsonb';
  const elements = value.map((element: unknown, index) => {
    try {
      if (element === null || element === undefined) return 'NULL';
      if (nests && Array.isArray(element)) {
        if (element.length === 0) throw new DataError('A PostgreSQL array cannot contain an empty array.');
        return encodeArray(element, schema?.items, column, zone, depth + 1);
      }
      return `"${encodeScalar(element, schema?.items, column, zone).replaceAll(/["\\]/g, '\\$&')}"`;
    } catch (error) {
      throw atField(index, error);
    }
  });
  return `{${elements.join(',')}}`;
}

/** The type modifier of numeric, varchar and char includes the size of a varlena header. */
const MODIFIER_OFFSET = 4;

function encodeScalar(
  value: unknown,
  schema: DataSchema | undefined,
  column: ColumnType,
  zone: TimeZone,
): string {
  switch (column.name) {
    case 'int2':
    case 'int4':
    case 'int8':
      return String(toBigInt(toNumber(value, schema)));
    case 'numeric':
      return encodeNumeric(toNumber(value, schema), column.modifier);
    case 'money':
      return encodeMoney(toNumber(value, schema));
    case 'float4':
    case 'float8':
      return encodeFloat(toNumber(value, schema), column.name === 'float4');
    case 'bool':
      // MySQL has no boolean type, so change events carry 0 and 1.
      if (typeof value === 'boolean' || value === 0 || value === 1) return String(value);
      if (typeof value === 'string') return checkText(value);
      throw mismatch('a boolean', value);
    case 'bytea':
      if (typeof value === 'string' && value.isWellFormed())
        return `\\x${Buffer.from(value).toString('hex')}`;
      if (value instanceof Uint8Array) return `\\x${Buffer.from(value).toString('hex')}`;
      throw mismatch('bytes', value);
    case 'json':
    case 'jsonb':
      if (typeof value !== 'string' || schema?.type === 'json') return stringifyJson(value, schema);
      // A string holds a JSON document, as in the JDBC sinks. It must not be encoded a second time.
      parseJson(value);
      return checkText(value);
    case 'date':
    case 'timestamp':
    case 'timestamptz':
      return encodeMoment(value, schema, column, zone);
    case 'time':
    case 'timetz':
      return encodeTime(value, schema, column);
    case 'interval':
      return encodeInterval(value, schema, column);
    case 'text':
    case 'varchar':
    case 'bpchar':
    case 'name':
    case 'char':
      return checkLength(checkText(toText(value, schema)), column);
    default:
      // The type's own input function parses the string: uuid, inet, xml, enums, ranges, extensions.
      if (typeof value !== 'string') throw mismatch("a string in the column type's input syntax", value);
      return checkText(value);
  }
}

/** A temporal value becomes its count, for the bigint columns that the JDBC sinks create for Debezium. */
function toNumber(value: unknown, schema: DataSchema | undefined): Numeric {
  if (getLogicalType(schema)?.kind === 'decimal') return decimalValue(schema!, value);
  if (getTemporalType(schema) !== undefined) return temporalCount(schema!, value);
  if (isNumeric(value)) return value;
  if (typeof value === 'string') {
    if (value === 'NaN' || value === 'Infinity' || value === '-Infinity') return Number(value);
    if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(value)) return new ExactNumber(value);
  }
  throw mismatch('a number', value);
}

function encodeNumeric(number: Numeric, modifier: number): string {
  if (typeof number === 'number' && !Number.isFinite(number)) return String(number);
  // The scale is an 11-bit signed integer. PostgreSQL checks the precision itself.
  if (modifier >= 0) toUnscaled(number, (((modifier - MODIFIER_OFFSET) & 0x7ff) ^ 1024) - 1024);
  return toDigits(number);
}

function encodeMoney(number: Numeric): string {
  toUnscaled(number, 2);
  return toDigits(number);
}

/** A decimal such as 0.1 fits if the nearest float prints as the same decimal. */
function encodeFloat(number: Numeric, single: boolean): string {
  const double = isExactBinary(number) ? Number(number) : toDouble(number);
  if (
    single &&
    Number.isFinite(double) &&
    Math.fround(double) !== double &&
    shortestFloat32(double) !== double
  )
    throw new DataError(`A 32-bit float cannot hold ${describeValue(number)} exactly.`);
  return Object.is(double, -0) ? '-0' : String(double);
}

/** Returns whether a large integer such as 2^63 is a double, although the double prints other digits. */
function isExactBinary(number: Numeric): boolean {
  if (exactDouble(number) !== undefined || !Number.isInteger(Number(number))) return false;
  return decimalParts(number).scale <= 0 && BigInt(Number(number)) === toBigInt(number);
}

function toText(value: unknown, schema: DataSchema | undefined): string {
  if (typeof value === 'string') return value;
  if (getLogicalType(schema)?.kind === 'decimal') return decimalValue(schema!, value).digits;
  if (getTemporalType(schema) !== undefined) return temporalText(schema!, value);
  if (value instanceof Uint8Array) throw new DataError('A text column cannot hold bytes. Use bytea.');
  if (value instanceof Date) return value.toJSON();
  return typeof value === 'number' && !Number.isFinite(value) ? String(value) : stringifyJson(value, schema);
}

function checkText(text: string): string {
  if (text.includes('\0')) throw new DataError('PostgreSQL cannot store the character NUL in text.');
  if (!text.isWellFormed())
    throw new DataError('The string has an unpaired surrogate, which UTF-8 cannot encode.');
  return text;
}

const MAX_BYTES: Readonly<Partial<Record<string, number>>> = { name: 63, char: 1 };

function checkLength(text: string, { name, modifier }: ColumnType): string {
  const maxBytes = MAX_BYTES[name];
  const maxLength = modifier < 0 ? Infinity : modifier - MODIFIER_OFFSET;
  const tooLong =
    maxBytes === undefined
      ? text.length > maxLength && Array.from(text).length > maxLength
      : Buffer.byteLength(text) > maxBytes;
  if (tooLong) throw new DataError(`The string ${describeValue(text)} is too long for the column.`);
  return text;
}

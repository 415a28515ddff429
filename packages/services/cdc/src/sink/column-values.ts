// Encodes the value of a record for a column of PostgreSQL.
//
// PostgreSQL silently rounds or truncates values for many column types: numeric(p,s), real, timestamp(p),
// varchar(n), money and name. Values for these types are checked here before they are sent.
//
// Invariants:
// - A value is encoded so that reading the column returns an equal value. If that is impossible, encoding
//   throws a DataError.
// - The encoded text of a date, time, timestamp or duration does not depend on the session's TimeZone or
//   DateStyle.
// - The unit of a number comes from its schema and is never guessed from its magnitude.

import { toNumericSize } from '@moldau/change-events/types';
import { atField, DataError, describeValue, mismatch } from '@moldau/schemas/data/data-error';
import {
  canonicalDigits,
  decimalParts,
  exactDouble,
  ExactNumber,
  isNumeric,
  type Numeric,
  shortestFloat32,
  toBigInt,
  toDigits,
  toDouble,
  toUnscaled,
} from '@moldau/schemas/data/exact-number';
import {
  floorDiv,
  formatDate,
  formatTime,
  NANOS_PER_DAY,
  NANOS_PER_SECOND,
  parseDate,
  parseTime,
  parseTimestamp,
} from '@moldau/schemas/data/iso-time';
import { parseJson } from '@moldau/schemas/data/json';
import { checkDepth } from '@moldau/schemas/data/limits';
import {
  decimalValue,
  getInfinity,
  getLogicalType,
  getTemporalType,
  temporalCount,
  temporalText,
} from '@moldau/schemas/data/logical-type';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { Data, DataSchema } from '@moldau/schemas/data/schema';
import { valueKey } from '@moldau/schemas/data/value-key';
import { toInputSyntax } from './debezium-values.ts';
import type { Column, ColumnType } from './table-definition.ts';

/** Returns a time zone's offset from UTC at an instant. The instant and the offset are in nanoseconds. */
export type TimeZone = (instant: bigint) => bigint;

export const UTC: TimeZone = () => 0n;

/** Names the schema of PostgreSQL's text for the `type` and `modifier` in its parameters. */
export const POSTGRES_TEXT = 'moldau.PostgresText';

const NANOS_PER_MILLI = 1_000_000n;
const MAX_DATE_MILLIS = 8.64e15;
const OFFSET = /^(?:GMT|UTC)?(?:([+-])(\d\d?)(?::?(\d\d))?(?::(\d\d))?)?$/;

/** The bit of each field from years to seconds, in the modifier of an `interval`. */
const INTERVAL_FIELD_BITS = [18, 17, 19, 26, 27, 28];
const ISO_INTERVAL = /^P(-?\d+)Y(-?\d+)M(-?\d+)DT(-?\d+)H(-?\d+)M(-?[\d.]+)S$/;

/**
 * Accepts an IANA name, or a fixed offset such as `GMT+9` or `+09:00`. Returns undefined for anything else.
 */
export function parseTimeZone(name: string): TimeZone | undefined {
  const fixed = name === 'Z' ? 0n : parseOffset(name);
  if (fixed !== undefined) return name === '' ? undefined : () => fixed;
  // Intl also accepts the offsets beyond 18 hours, which parseOffset() rejects.
  if (OFFSET.test(name)) return undefined;
  let format: Intl.DateTimeFormat;
  try {
    format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  } catch {
    return undefined;
  }
  return (instant) => {
    const millis = Number(floorDiv(instant, NANOS_PER_MILLI));
    const text = format.format(Math.max(-MAX_DATE_MILLIS, Math.min(MAX_DATE_MILLIS, millis)));
    return parseOffset(text.slice(text.indexOf('GMT')))!;
  };
}

function parseOffset(text: string): bigint | undefined {
  const [matched, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(text) ?? [];
  if (matched === undefined || Number(hours) > 18 || Number(minutes) > 59) return undefined;
  const total = BigInt(Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * NANOS_PER_SECOND;
  return sign === '-' ? -total : total;
}

/**
 * A date and time, in nanoseconds since the Unix epoch. If `zoned` is false, it is a wall-clock time that is
 * counted as if it were UTC.
 */
interface Moment {
  readonly nanos: bigint;
  readonly zoned: boolean;
}

/**
 * Encodes a value for a `date`, `timestamp` or `timestamptz` column. `zone` converts between instants and
 * wall-clock times.
 */
function encodeMoment(
  value: unknown,
  schema: DataSchema | undefined,
  column: ColumnType,
  zone: TimeZone,
): string {
  const infinity = getInfinity(schema, value) ?? value;
  if (infinity === 'infinity' || infinity === '-infinity') return infinity;
  const { nanos, zoned } = toMoment(value, schema);
  let stored = nanos;
  if (column.name === 'timestamptz') stored = zoned ? nanos : toInstant(nanos, zone);
  else if (zoned) stored = nanos + zone(nanos);
  const days = floorDiv(stored, NANOS_PER_DAY);
  const time = stored - days * NANOS_PER_DAY;
  const iso = formatDate(days);
  const year = Number(iso.slice(0, -6));
  // PostgreSQL has no year 0: ISO 8601's year 0 is 1 BC.
  const [yearOfEra, era] = year > 0 ? [year, ''] : [1 - year, ' BC'];
  const date = `${String(yearOfEra).padStart(4, '0')}${iso.slice(-6)}`;
  if (column.name === 'date') {
    if (time !== 0n) throw new DataError(`A date column would drop the time of ${describeValue(value)}.`);
    return `${date}${era}`;
  }
  checkPrecision(time, column.modifier, value);
  return `${date} ${formatTime(time)}${column.name === 'timestamptz' ? '+00' : ''}${era}`;
}

function toMoment(value: unknown, schema: DataSchema | undefined): Moment {
  const type = getTemporalType(schema);
  if (type?.kind === 'date') return { nanos: temporalCount(schema!, value) * NANOS_PER_DAY, zoned: false };
  if (type?.kind === 'timestamp') return { nanos: temporalCount(schema!, value, 'nanos'), zoned: type.zoned };
  if (type !== undefined)
    throw new DataError(`A ${type.kind} value has no date, so a date or timestamp column cannot hold it.`);
  if (value instanceof Date && !Number.isNaN(value.getTime()))
    return { nanos: BigInt(value.getTime()) * NANOS_PER_MILLI, zoned: true };
  if (isNumeric(value))
    throw new DataError(
      `The unit of the number ${describeValue(value)} is unknown. Send it with a logical type, name the field in "timestamp.fields.list", or apply the TimestampConverter transform.`,
    );
  if (typeof value !== 'string') throw mismatch('a date or a timestamp', value);
  if (!/[T ]/.test(value)) return { nanos: parseDate(value) * NANOS_PER_DAY, zoned: false };
  // Convert SQL syntax to ISO 8601. SQL separates date and time with a space, and abbreviates the offset.
  const text = value
    .replace(' ', 'T')
    .replace(
      /(?<=:\d\d(?:\.\d+)?) ?([+-]\d\d)(\d\d)?$/,
      (_, hours: string, minutes = '00') => `${hours}:${minutes}`,
    );
  return { nanos: parseTimestamp(text), zoned: /T.*[Z+-]/.test(text) };
}

/**
 * Converts a wall-clock time to an instant. Selects the earlier instant if a daylight saving change makes the
 * time ambiguous.
 */
function toInstant(local: bigint, zone: TimeZone): bigint {
  for (const offset of [zone(local - NANOS_PER_DAY), zone(local + NANOS_PER_DAY)])
    if (zone(local - offset) === offset) return local - offset;
  throw new DataError('The wall-clock time does not exist in the configured time zone.');
}

/**
 * Encodes a value for a `time` or `timetz` column. A time of day has no date, so it is never shifted by a
 * time zone.
 */
function encodeTime(value: unknown, schema: DataSchema | undefined, column: ColumnType): string {
  let nanos: bigint;
  let offset = 'Z';
  if (getTemporalType(schema)?.kind === 'time') nanos = temporalCount(schema!, value, 'nanos');
  else if (typeof value === 'string') {
    const at = value.search(/[Z+-]/);
    if (at > 0) offset = value.slice(at);
    if (column.name === 'time' && offset !== 'Z')
      throw new DataError(`A time column would drop the offset of ${describeValue(value)}.`);
    nanos = parseTime(at > 0 ? value.slice(0, at) : value);
  } else throw mismatch('a time of day', value);
  if (nanos < 0n || nanos > NANOS_PER_DAY)
    throw new DataError(`The time ${formatTime(nanos)} is not within one day. Use an interval column.`);
  checkPrecision(nanos, column.modifier, value);
  return `${formatTime(nanos)}${column.name === 'timetz' ? offset : ''}`;
}

function encodeInterval(value: unknown, schema: DataSchema | undefined, column: ColumnType): string {
  const { modifier } = column;
  if (!fitsIntervalFields(value, modifier))
    throw new DataError('An interval column with restricted fields truncates values. Use a plain interval.');
  const precision = modifier < 0 ? -1 : modifier & 0xffff;
  const kind = getTemporalType(schema)?.kind;
  if (kind === 'duration' || kind === 'time') {
    const nanos = temporalCount(schema!, value, 'nanos');
    checkPrecision(nanos, precision, value);
    return `${nanos / 1000n} microseconds`;
  }
  if (typeof value !== 'string') throw mismatch('a duration', value);
  const fraction = /\.(\d+)/.exec(value)?.[1] ?? '';
  checkPrecision(BigInt(fraction.slice(0, 9).padEnd(9, '0')), precision, value);
  return value;
}

/** A column such as `interval day` drops the fields after its last one. */
function fitsIntervalFields(value: unknown, modifier: number): boolean {
  const kept = INTERVAL_FIELD_BITS.findLastIndex((bit) => (modifier & (1 << bit)) !== 0) + 1;
  if (kept === INTERVAL_FIELD_BITS.length || value === 'infinity' || value === '-infinity') return true;
  const fields = typeof value === 'string' ? ISO_INTERVAL.exec(value) : null;
  return fields?.slice(1 + kept).every((field) => Number(field) === 0) === true;
}

/**
 * Throws a DataError if the column would round the value.
 *
 * @param precision fraction digits of the column, or -1 for PostgreSQL's maximum of 6
 */
function checkPrecision(nanos: bigint, precision: number, value: unknown): void {
  const digits = precision < 0 || precision > 6 ? 6 : precision;
  if (nanos % BigInt(10 ** (9 - digits)) !== 0n)
    throw new DataError(
      `The column stores ${digits} fraction digits of a second and would round ${describeValue(value)}.`,
    );
}

/**
 * Encodes a value as PostgreSQL input text for a column. Returns null for NULL.
 *
 * @throws DataError if the column cannot hold the value exactly
 */
export function encodeValue({ schema, value }: Data, column: ColumnType, zone: TimeZone): string | null {
  if (value === null || value === undefined) return null;
  if (schema?.name === POSTGRES_TEXT && typeof value === 'string') {
    const { type, modifier } = schema.parameters ?? {};
    if (type === column.ownName && (column.modifier < 0 || modifier === String(column.modifier)))
      return checkText(value);
  }
  if (!column.array) return encodeScalar(value, schema, column, zone);
  // The source's `text.columns` sends an array as a literal. Its elements would bypass a column's checks.
  if (typeof value === 'string' && /^[{[]/.test(value) && column.modifier < 0) return checkText(value);
  return encodeArray(value, schema, column, zone, 1);
}

/** The types whose equal values always have the same comparableKey(). */
const COMPARABLE_TYPES =
  /^(?:int[248]|float[48]|numeric|text|varchar|bpchar|uuid|bytea|date|timestamp(?:tz)?|jsonb)$/;

/** Returns false if only PostgreSQL knows which values of the column are equal, as for `citext`. */
export function isComparable({ name, array, isDeterministic }: Column): boolean {
  return !array && isDeterministic && COMPARABLE_TYPES.test(name);
}

/**
 * Returns a comparison key for an encoded value. If the column isComparable(), two values get the same key if
 * PostgreSQL considers them equal.
 */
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
  const allowsNestedArrays = column.name !== 'json' && column.name !== 'jsonb';
  const elements = value.map((element: unknown, index) => {
    try {
      if (element === null || element === undefined) return 'NULL';
      if (allowsNestedArrays && Array.isArray(element) && schema?.items?.name === undefined) {
        if (element.length === 0) throw new DataError('A PostgreSQL array cannot contain an empty array.');
        return encodeArray(element, schema?.items, column, zone, depth + 1);
      }
      return `"${encodeScalar(element, schema?.items, column, zone).replaceAll(/["\\]/g, '\\$&')}"`;
    } catch (error) {
      throw atField(index, error);
    }
  });
  return `{${elements.join(column.name === 'box' ? ';' : ',')}}`;
}

/** PostgreSQL's spellings, and those of Debezium's `decimal.handling.mode=string`. */
const NON_FINITE: Readonly<Record<string, number>> = {
  NaN,
  NAN: NaN,
  Infinity,
  POSITIVE_INFINITY: Infinity,
  '-Infinity': -Infinity,
  NEGATIVE_INFINITY: -Infinity,
};

/** The type modifier of varchar and char includes the size of a varlena header. */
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
      if (Number.isSafeInteger(value) && schema?.name === undefined) return String(value);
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
      // As in the JDBC sinks, a string value is taken to be JSON text. Validate it, but do not encode it
      // again.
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
      // For all other types, such as uuid, inet, xml, enums, ranges and extension types, PostgreSQL parses
      // the string with the type's input function.
      return checkText(toInputSyntax(value, schema, column));
  }
}

/**
 * Converts a value to a number. A temporal value becomes a count of its unit, such as days or microseconds.
 * The JDBC sinks store Debezium's temporal values that way, in bigint columns.
 */
function toNumber(value: unknown, schema: DataSchema | undefined): Numeric {
  if (getLogicalType(schema)?.kind === 'decimal') return decimalValue(schema!, value);
  if (getTemporalType(schema) !== undefined) return temporalCount(schema!, value);
  if (isNumeric(value)) return value;
  if (typeof value === 'string') {
    if (Object.hasOwn(NON_FINITE, value)) return NON_FINITE[value]!;
    if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(value)) return new ExactNumber(value);
  }
  throw mismatch('a number', value);
}

function encodeNumeric(number: Numeric, modifier: number): string {
  if (typeof number === 'number' && !Number.isFinite(number)) return String(number);
  // PostgreSQL checks the precision itself.
  if (modifier >= 0) toUnscaled(number, toNumericSize(modifier).scale);
  return toDigits(number);
}

function encodeMoney(number: Numeric): string {
  toUnscaled(number, 2);
  return toDigits(number);
}

/**
 * Encodes a value for a `float4` or `float8` column. A decimal such as 0.1 is accepted if the nearest float
 * prints as the same decimal.
 */
function encodeFloat(number: Numeric, isFloat4: boolean): string {
  const double = isExactBinary(number) ? Number(number) : toDouble(number);
  if (
    isFloat4 &&
    Number.isFinite(double) &&
    Math.fround(double) !== double &&
    shortestFloat32(double) !== double
  )
    throw new DataError(`A 32-bit float cannot hold ${describeValue(number)} exactly.`);
  return Object.is(double, -0) ? '-0' : String(double);
}

/**
 * Returns whether `number` is a large integer, such as 2^63, that a double represents exactly even though the
 * double prints with different digits.
 */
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

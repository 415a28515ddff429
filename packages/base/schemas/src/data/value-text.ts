// Formats a value as text for the string converter, for headers and for the Cast transform. Scalars follow
// Kafka Connect's `Values` class: floats are printed as in Java, and bytes in base64. Arrays, maps and
// structs are written as JSON, except in headers.
//
// UTF-8 conversion is strict. By default, TextDecoder and TextEncoder silently replace invalid input with
// U+FFFD.
//
// Invariants:
// - Formatting loses no information. For example, Kafka Connect prints only the time of day for a timestamp
//   before 1970-01-02, but this module prints the full timestamp.

import { getDefault, isFieldHolder } from './conform.ts';
import { DataError, describeValue } from './data-error.ts';
import { exactDouble, ExactNumber, isIntegerLiteral, shortestFloat32 } from './exact-number.ts';
import { checkDepth } from './limits.ts';
import { isConnectTemporal, temporalText } from './logical-type.ts';
import { stringifyJson, toBase64 } from './payload.ts';
import { type DataSchema, getField, TIME, TIMESTAMP } from './schema.ts';

const INSTANT: DataSchema = { type: 'int64', name: TIMESTAMP };

/**
 * Formats a value as text.
 *
 * @throws DataError if the value does not match its schema
 */
export function valueText(value: unknown, schema?: DataSchema): string {
  const type = schema?.type === 'json' ? undefined : schema?.type;
  if (schema !== undefined && isConnectTemporal(schema)) return timeText(value, schema);
  if (value instanceof Date) return timeText(value, INSTANT);
  if (value instanceof Uint8Array) return toBase64(value);
  if (typeof value === 'number') {
    if (type === 'float') return javaFloat(shortestFloat32(value));
    return type === 'double' || !Number.isSafeInteger(value) ? javaFloat(value) : String(value);
  }
  if (value instanceof ExactNumber) {
    const double = type === undefined && !isIntegerLiteral(value) ? exactDouble(value) : undefined;
    return double === undefined ? value.digits : javaFloat(double);
  }
  if (typeof value === 'string' || typeof value === 'boolean' || typeof value === 'bigint')
    return String(value);
  return stringifyJson(value, schema);
}

/**
 * Like valueText(), but writes arrays, maps and structs as Kafka's SimpleHeaderConverter does. That format is
 * not JSON: dates and numeric keys have no quotes, and control characters are not escaped.
 *
 * @throws DataError if the value is nested too deeply, has an unpaired surrogate, or does not match its
 *   schema
 */
export function headerText(value: unknown, schema?: DataSchema, depth = 0): string {
  checkDepth(depth);
  if (typeof value === 'string' && !value.isWellFormed())
    throw new DataError(`A header cannot hold the unpaired surrogate in ${describeValue(value)}.`);
  const nested = (item: unknown, type: DataSchema | undefined): string => {
    if (item === null || item === undefined) return 'null';
    const text = headerText(item, type, depth + 1);
    return typeof item === 'string' || item instanceof Uint8Array
      ? `"${text.replaceAll(/["\\]/g, '\\$&')}"`
      : text;
  };
  if (Array.isArray(value)) return `[${value.map((item) => nested(item, schema?.items)).join()}]`;
  if (!(value instanceof Map) && !isFieldHolder(value)) return valueText(value, schema);
  const entries =
    schema?.fields?.map(
      (field) =>
        `${nested(field.field, undefined)}:${nested(getField(value, field.field) ?? getDefault(field), field)}`,
    ) ??
    (value instanceof Map ? [...value] : Object.entries(value)).map(
      ([key, item]) => `${nested(key, schema?.keys)}:${nested(item, schema?.values)}`,
    );
  return `{${entries.join()}}`;
}

function timeText(value: unknown, schema: DataSchema): string {
  const text = temporalText(schema, value);
  return schema.name === TIME ? `${text}Z` : text.replace('T00:00:00.000Z', '');
}

/**
 * Formats a number like Java's Double.toString(). The text of a finite number always has a fraction. It has
 * an exponent if the magnitude is non-zero and below 0.001, or at least 10,000,000.
 */
function javaFloat(value: number): string {
  if (!Number.isFinite(value)) return String(value);
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0';
  const magnitude = Math.abs(value);
  const scientific = magnitude < 0.001 || magnitude >= 10_000_000;
  const [digits = '', exponent] = (scientific ? value.toExponential() : String(value)).split('e');
  return `${digits.includes('.') ? digits : `${digits}.0`}${exponent === undefined ? '' : `E${Number(exponent)}`}`;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Decodes UTF-8, and keeps a leading byte order mark.
 *
 * @throws DataError if the bytes are not valid UTF-8
 */
export function decodeUtf8(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (error) {
    throw new DataError('The bytes are not valid UTF-8.', { cause: error });
  }
}

/**
 * Encodes text as UTF-8.
 *
 * @throws DataError if the text has an unpaired surrogate
 */
export function encodeUtf8(text: string): Uint8Array {
  if (text.isWellFormed()) return Buffer.from(text);
  throw new DataError(`UTF-8 cannot encode the unpaired surrogate in ${describeValue(text)}.`);
}

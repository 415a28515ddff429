// Reads and writes the JSON of an Avro schema in the way that Apache Avro's Java library does. The reader
// accepts comments, and objects keep the order of their keys.
//
// Invariant: the numeric value of a number never changes. Java's text is used only if it has the same value.

import { compareNumber } from 'lossless-json';
import { ExactNumber } from '../data/exact-number.ts';
import { parseJson } from '../data/json.ts';
import { checkDepth } from '../data/limits.ts';

export type Json = null | boolean | string | number | ExactNumber | Json[] | JsonObject;
export type JsonObject = Map<string, Json>;

/** Matches a string or a comment. An unterminated one extends to the end, which keeps the scan linear. */
const STRING_OR_COMMENT = /"[^"\\]*(?:\\.[^"\\]*)*"?|\/\/[^\n\r]*|\/\*.*?(?:\*\/|$)/gs;

/** @throws DataError if the text is not JSON or exceeds a limit */
export function readAvroJson(text: string): Json {
  // A JavaScript object moves keys such as "1" to the front. A prefix on every string prevents that.
  const prefixed = text.replaceAll(STRING_OR_COMMENT, (match) => {
    if (match.startsWith('"')) return `"_${match.slice(1)}`;
    return match.startsWith('//') || match.endsWith('*/') ? ' ' : match;
  });
  try {
    return removePrefixes(parseJson(prefixed));
  } catch (error) {
    // Prefer an error whose position and excerpt refer to the original text.
    parseJson(text);
    throw error;
  }
}

function removePrefixes(value: unknown): Json {
  if (typeof value === 'string') return value.slice(1);
  if (Array.isArray(value)) return value.map(removePrefixes);
  if (typeof value !== 'object' || value === null || value instanceof ExactNumber) return value as Json;
  return new Map(Object.entries(value).map(([key, item]) => [key.slice(1), removePrefixes(item)]));
}

/** Converts the objects in a value from Maps to plain objects, as parseJson() returns them. */
export function toPlainJson(value: Json | undefined): unknown {
  if (Array.isArray(value)) return value.map(toPlainJson);
  if (!(value instanceof Map)) return value;
  return Object.fromEntries(Array.from(value, ([key, item]) => [key, toPlainJson(item)]));
}

/** @throws DataError if readAvroJson() would reject the result because of its depth */
export function writeAvroJson(value: Json, depth = 1): string {
  if (typeof value === 'string') return quote(value);
  if (typeof value === 'number' || value instanceof ExactNumber) return javaNumber(String(value));
  if (typeof value !== 'object' || value === null) return String(value);
  checkDepth(depth);
  if (Array.isArray(value)) return `[${value.map((item) => writeAvroJson(item, depth + 1)).join(',')}]`;
  return `{${Array.from(value, ([key, item]) => `${quote(key)}:${writeAvroJson(item, depth + 1)}`).join(',')}}`;
}

/** Java writes the hexadecimal digits of an escape in upper case. */
function quote(text: string): string {
  return JSON.stringify(text).replaceAll(/\\(?:u(00..)|.)/g, (escape, hex?: string) =>
    hex === undefined ? escape : `\\u${hex.toUpperCase()}`,
  );
}

/** Formats an integer as BigInteger.toString() does, and other numbers as Double.toString() does. */
function javaNumber(digits: string): string {
  if (/^-?\d+$/.test(digits)) return digits === '-0' ? '0' : digits;
  const value = Number(digits);
  if (!Number.isFinite(value) || compareNumber(String(value), digits) !== 0) return digits;
  if (Object.is(value, -0)) return '-0.0';
  const isPlain = value === 0 || (Math.abs(value) >= 1e-3 && Math.abs(value) < 1e7);
  const [mantissa = '', exponent] = (isPlain ? String(value) : value.toExponential()).split('e');
  const fraction = mantissa.includes('.') ? '' : '.0';
  return `${mantissa}${fraction}${exponent === undefined ? '' : `E${Number(exponent)}`}`;
}

// Encodes values as JSON. toPayload() defaults to the style of Kafka Connect's JsonConverter. stringifyJson()
// defaults to the READABLE style, which is for destinations that do not see the schema.
//
//     type               JsonConverter                       READABLE
//     dates and times    the physical value                  ISO 8601
//     Decimal            the unscaled integer in base64      a number
//     bytes              base64
//     float, double      a number with a fraction or an exponent, or "NaN", "Infinity", "-Infinity"
//     map                an object, or an array of [key, value] pairs if the keys are not strings
//
// Invariants:
// - JSON.stringify writes the result without losing anything.
// - A value that does not match its schema causes a DataError.

import { checkOptions, type OptionRules } from '@moldau/primitives';
import { conform, getDefault, hasDefault, mapFields, mapItems, mapValues } from './conform.ts';
import { DataError, mismatch } from './data-error.ts';
import { bigIntToBytes, ExactNumber, fromBigInt, toUnscaled } from './exact-number.ts';
import { checkDepth, MAX_DEPTH } from './limits.ts';
import {
  decimalValue,
  isDecimal,
  isConnectTemporal,
  getLogicalType,
  getScale,
  temporalCount,
  temporalText,
  getTemporalType,
} from './logical-type.ts';
import { type DataSchema, hasStringKeys, isPlainObject, memoizeBySchema } from './schema.ts';

export interface PayloadStyle {
  /** Writes decimals as numbers. Default: false. */
  readonly plainDecimals?: boolean;
  /**
   * With `plainDecimals`, writes a negative scale as an exponent (`12E+2`). When Kafka Connect reads the
   * number, it derives the scale from the text. If that differs from the schema's scale, Kafka Connect later
   * fails to serialize the value. Default: false.
   */
  readonly javaScale?: boolean;
  /** Writes dates and times in ISO 8601. Default: false. */
  readonly isoTimes?: boolean;
  /** Writes the schema's default in place of null. Default: false. */
  readonly replaceNull?: boolean;
  /** Writes values of type `json` as strings that hold JSON text. Default: false. */
  readonly jsonAsText?: boolean;
}

export const READABLE: PayloadStyle = { plainDecimals: true, isoTimes: true };

const STYLE_RULES: OptionRules<PayloadStyle> = {
  plainDecimals: 'boolean',
  javaScale: 'boolean',
  isoTimes: 'boolean',
  replaceNull: 'boolean',
  jsonAsText: 'boolean',
};

/**
 * Returns the JSON text of a value. Numbers keep all their digits.
 *
 * @throws DataError if the value does not match its schema or cannot be written as JSON
 */
export function stringifyJson(value: unknown, schema?: DataSchema, style: PayloadStyle = READABLE): string {
  let getWriter = writersByStyle.get(style);
  if (getWriter === undefined) {
    checkOptions('stringifyJson()', style, STYLE_RULES);
    writersByStyle.set(style, (getWriter = memoizeBySchema((each) => createWriter(each, style))));
  }
  if (schema?.type !== 'struct') return JSON.stringify(toPayload(schema, value, style));
  try {
    return getWriter(schema)(value);
  } catch (error) {
    // The general path names the field.
    toPayload(schema, value, style);
    throw error;
  }
}

type Writer = (value: unknown) => string;

const writersByStyle = new WeakMap<PayloadStyle, (schema: DataSchema) => Writer>();
const NOT_KEPT = Symbol('not kept');
const MAX_KEPT_CHARS = 4096;
/** Matches what JSON.stringify escapes. */
const NEEDS_ESCAPE = /[^ !#-[\]-\ud7ff\ue000-\uffff]/;

/** Equals JSON.stringify, but is faster for a short string. */
export function quoteJson(text: string): string {
  return NEEDS_ESCAPE.test(text) ? JSON.stringify(text) : `"${text}"`;
}

/**
 * Returns a function that writes the text of toPayload(), without building the payload. It handles the common
 * values itself, which makes a change event several times cheaper.
 */
function createWriter(schema: DataSchema, style: PayloadStyle): Writer {
  const general: Writer = (value) => JSON.stringify(toPayload(schema, value, style));
  const present = createValueWriter(schema, style, general);
  const isNullable = schema.optional === true && !hasDefault(schema);
  return (value) =>
    value !== null && value !== undefined ? present(value) : isNullable ? 'null' : general(value);
}

function createValueWriter(schema: DataSchema, style: PayloadStyle, general: Writer): Writer {
  const { type } = schema;
  if (type === 'string') return (value) => (typeof value === 'string' ? quoteJson(value) : general(value));
  if (type === 'boolean') return (value) => (typeof value === 'boolean' ? String(value) : general(value));
  const isFormatted = style.isoTimes === true || isConnectTemporal(schema);
  if (isFormatted && getLogicalType(schema) !== undefined) return general;
  if (type === 'struct') return createStructWriter(schema, style, general);
  if (type === 'array') {
    const write = createWriter(schema.items!, style);
    return (value) =>
      Array.isArray(value) ? `[${Array.from(value, (item) => write(item)).join()}]` : general(value);
  }
  if (type !== 'int16' && type !== 'int32' && type !== 'int64') return general;
  const limit = { int16: 2 ** 15, int32: 2 ** 31, int64: 2 ** 53 }[type];
  return (value) =>
    Number.isInteger(value) && Math.abs(value as number) < limit ? String(value) : general(value);
}

/** Successive events share most of their fields, so the writer keeps the text of each field's last value. */
function createStructWriter({ fields = [] }: DataSchema, style: PayloadStyle, general: Writer): Writer {
  if (fields.length === 0 || fields.some(({ field }) => field in Object.prototype)) return general;
  const names = fields.map(({ field }) => field);
  const prefixes = names.map((name, index) => `${index === 0 ? '{' : ','}${JSON.stringify(name)}:`);
  const writers = fields.map((field) => createWriter(field, style));
  const lastValues: unknown[] = names.map(() => NOT_KEPT);
  const pieces = [...names, '}'];
  let text: string | undefined;
  return (value) => {
    if (!isPlainObject(value)) return general(value);
    let index = 0;
    for (const name in value) {
      if (name !== names[index]) return general(value);
      const item = value[name];
      if (!Object.is(item, lastValues[index])) {
        pieces[index] = prefixes[index] + writers[index]!(item);
        const isImmutable = typeof item !== 'object' || item === null || item instanceof ExactNumber;
        lastValues[index] = isImmutable ? item : NOT_KEPT;
        text = undefined;
      }
      index++;
    }
    if (index < names.length) return general(value);
    const result = (text ??= pieces.join(''));
    if (result.length > MAX_KEPT_CHARS) {
      lastValues.fill(NOT_KEPT);
      pieces.fill('', 0, -1);
      text = undefined;
    }
    return result;
  };
}

/**
 * Converts a value to schemaless JSON data.
 *
 * @throws DataError if the value does not match its schema or cannot be written as JSON
 */
export function toPayload(schema: DataSchema | undefined, value: unknown, style: PayloadStyle = {}): unknown {
  if (schema === undefined) return schemalessPayload(value);
  if (value === undefined || value === null) {
    const replacement =
      style.replaceNull === true && hasDefault(schema) ? getDefault(schema) : conform(schema, value);
    return replacement === null ? null : toPayload(schema, replacement, style);
  }
  if (schema.name !== undefined) {
    const logical = logicalPayload(schema, value, style);
    if (logical !== undefined) return logical;
  }
  switch (schema.type) {
    case 'struct':
      return mapFields(schema, value, (field, item) => toPayload(field, item, style));
    case 'array':
      return mapItems(value, (item) => toPayload(schema.items, item, style));
    case 'map': {
      const map = hasStringKeys(schema) && isPlainObject(value) ? value : conform(schema, value);
      if (!(map instanceof Map))
        return mapValues(map as object, (item) => toPayload(schema.values, item, style));
      return [...map].map(([key, item]) => [
        toPayload(schema.keys, key, style),
        toPayload(schema.values, item, style),
      ]);
    }
    case 'json':
      return style.jsonAsText === true ? stringifyJson(value) : schemalessPayload(value);
    case 'bytes':
      return toBase64(conform(schema, value) as Uint8Array);
    case 'float':
    case 'double':
      return floatPayload(conform(schema, value) as number);
    default:
      return conform(schema, value);
  }
}

export function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
}

/**
 * Encodes a value of a logical type. Returns undefined if the value should be encoded as its physical type
 * instead.
 */
function logicalPayload(schema: DataSchema, value: unknown, style: PayloadStyle): unknown {
  if (style.plainDecimals === true && isDecimal(schema)) {
    const decimal = decimalValue(schema, value);
    const scale = getScale(schema);
    if (style.javaScale !== true || scale >= 0) return decimal;
    return new ExactNumber(`${toUnscaled(decimal, scale)}E+${-scale}`);
  }
  if (isDecimal(schema)) return toBase64(bigIntToBytes(toUnscaled(value, getScale(schema))));
  if (style.isoTimes !== true)
    return isConnectTemporal(schema) ? fromBigInt(temporalCount(schema, conform(schema, value))) : undefined;
  if (getLogicalType(schema)?.kind === 'decimal') return decimalValue(schema, value);
  return schema.type !== 'string' && getTemporalType(schema) !== undefined
    ? temporalText(schema, value)
    : undefined;
}

/**
 * Encodes a float or double. Writes 10 as `10.0`, so that a reader without the schema does not mistake it for
 * an integer.
 */
function floatPayload(value: number): unknown {
  if (!Number.isFinite(value)) return String(value);
  if (!Number.isInteger(value)) return value;
  if (!Number.isSafeInteger(value)) return new ExactNumber(value.toExponential());
  return new ExactNumber(Object.is(value, -0) ? '-0.0' : `${value}.0`);
}

function schemalessPayload(value: unknown): unknown {
  return isJson(value, 0) ? value : (copyAsJson(value, 0) ?? null);
}

/**
 * Returns whether a value consists only of JSON data, as parsed JSON does. Such a value is written without
 * being copied.
 */
function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  if (value instanceof ExactNumber) return true;
  if (depth >= MAX_DEPTH) return false;
  if (Array.isArray(value)) {
    for (const item of value) if (!isJson(item, depth + 1)) return false;
    return true;
  }
  if (!isPlainObject(value)) return false;
  for (const name in value) if (!isJson(value[name], depth + 1)) return false;
  return true;
}

/**
 * Copies schemaless data from a source or a transform, and converts the values that JSON.stringify would
 * alter.
 */
function copyAsJson(value: unknown, depth: number): unknown {
  if (value === undefined || isJson(value, MAX_DEPTH)) return value;
  if (typeof value === 'number') return floatPayload(value);
  if (typeof value === 'bigint') return fromBigInt(value);
  if (typeof value !== 'object' || value === null) throw mismatch('a JSON value', value);
  if (value instanceof Uint8Array) return toBase64(value);
  if (value instanceof Date && Number.isNaN(value.getTime())) throw new DataError('The date is invalid.');
  checkDepth(depth + 1);
  const copy = (item: unknown): unknown => copyAsJson(item, depth + 1);
  if ('toJSON' in value && typeof value.toJSON === 'function') return copy((value.toJSON as () => unknown)());
  if (value instanceof Map && value.keys().every((key) => typeof key === 'string'))
    return mapValues(Object.fromEntries(value as Map<string, unknown>), copy);
  if (Symbol.iterator in value)
    return mapItems([...(value as Iterable<unknown>)], (item) => copy(item) ?? null);
  return mapValues(value, copy);
}

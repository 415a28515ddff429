// Maps Avro's scalar types, logical types, unions and defaults to JavaScript values.
//
// A "raw" value is that of the underlying type: a long is a number or a bigint, and bytes may be a view of
// the input. As the specification requires, an unknown or invalid logical type is ignored.

import { isDate, isUint8Array } from 'node:util/types';
import type { Json } from '../avro/avro-json.ts';
import { isNamed, type Schema, type UnionSchema } from '../avro/avro-schema.ts';
import { DataError, describeValue, mismatch } from '../data/data-error.ts';
import {
  bigIntFromBytes,
  bigIntToBytes,
  ExactNumber,
  fromUnscaled,
  isNumeric,
  toBigInt,
  toUnscaled,
} from '../data/exact-number.ts';
import { checkDepth, MAX_DIGITS } from '../data/limits.ts';
import { AVRO_PREFIX, LOGICAL_TYPES, temporalCount, temporalText } from '../data/logical-type.ts';
import { type DataSchema, DATE, TIME, TIMESTAMP } from '../data/schema.ts';
import { type NativeOptions, requireString, toLong } from './native-codec.ts';

/** The JavaScript types that distinguish the branches of a union. A bigint counts as a number. */
export type ValueKind = 'null' | 'boolean' | 'number' | 'string' | 'bytes' | 'date' | 'array' | 'object';

export interface Logical {
  /** Two logical types with the same id give the same meaning to a raw value. */
  readonly id: string;
  readonly kind: ValueKind;
  fromRaw(raw: unknown): unknown;
  /** The caller checks the range of the result. */
  toRaw(value: unknown): unknown;
}

const CONNECT_NAMES: ReadonlyMap<string, string> = new Map([
  ['date', DATE],
  ['time-millis', TIME],
  ['timestamp-millis', TIMESTAMP],
]);
const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i;

const TIMESTAMP_MILLIS: Logical = {
  id: 'timestamp-millis',
  kind: 'date',
  fromRaw(raw) {
    const date = new Date(Number(raw));
    if (Number.isNaN(date.getTime()))
      throw new DataError(`The timestamp ${describeValue(raw)} is outside the range of Date.`);
    return date;
  },
  toRaw(value) {
    if (isDate(value) && !Number.isNaN(value.getTime())) return value.getTime();
    if (typeof value === 'string') return temporalCount({ type: 'int64', name: TIMESTAMP }, value);
    if (typeof value === 'number' || typeof value === 'bigint') return value;
    throw mismatch('a Date', value);
  },
};

const FIXED_UUID: Logical = {
  id: 'uuid',
  kind: 'string',
  fromRaw: (raw) =>
    Buffer.from(raw as Uint8Array)
      .toString('hex')
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  toRaw(value) {
    if (typeof value !== 'string' || !UUID.test(value)) throw mismatch('a UUID', value);
    return Buffer.from(value.replaceAll('-', ''), 'hex');
  },
};

/** Returns the logical type that changes the values of a schema, if it has one. */
export function logicalType(schema: Schema): Logical | undefined {
  const name = schema.kind === 'union' ? undefined : schema.properties.get('logicalType');
  if (schema.kind === 'union' || typeof name !== 'string') return undefined;
  const size = schema.kind === 'fixed' ? schema.size : undefined;
  if (name === 'uuid') return size === 16 ? FIXED_UUID : undefined;
  if (name === 'decimal' && (schema.kind === 'bytes' || size !== undefined))
    return decimal(schema.properties.get('precision'), schema.properties.get('scale') ?? 0, size);
  if (schema.kind !== 'int' && schema.kind !== 'long') return undefined;
  const type = schema.kind === 'int' ? 'int32' : 'int64';
  const temporal = { type, name: CONNECT_NAMES.get(name) ?? AVRO_PREFIX + name } satisfies DataSchema;
  if (LOGICAL_TYPES.get(temporal.name)?.[0] !== type) return undefined;
  if (name === TIMESTAMP_MILLIS.id) return TIMESTAMP_MILLIS;
  return {
    id: name,
    kind: 'string',
    fromRaw: (raw) => temporalText(temporal, raw),
    toRaw: (value) => temporalCount(temporal, isDate(value) ? new Date(value) : value),
  };
}

function decimal(precision: Json | undefined, scale: Json, size: number | undefined): Logical | undefined {
  if (typeof precision !== 'number' || typeof scale !== 'number') return undefined;
  if (!Number.isInteger(scale) || scale < 0 || scale > Math.min(precision, MAX_DIGITS)) return undefined;
  return {
    id: `decimal with scale ${scale}`,
    kind: 'string',
    fromRaw: (raw) => fromUnscaled(bigIntFromBytes(raw as Uint8Array), scale).digits,
    toRaw(value) {
      const number = isNumeric(value)
        ? value
        : new ExactNumber(requireString(value, 'a decimal in a string'));
      const unscaled = toUnscaled(number, scale);
      if (String(unscaled).replace('-', '').length > precision)
        throw new DataError(`A decimal with precision ${precision} cannot hold ${describeValue(value)}.`);
      return bigIntToBytes(unscaled, size);
    },
  };
}

/** Returns the function that converts a raw value of a scalar type to its JavaScript value. */
export function fromRaw(schema: Schema, options: NativeOptions): ((raw: unknown) => unknown) | undefined {
  const logical = logicalType(schema);
  if (logical !== undefined) return (raw) => logical.fromRaw(raw);
  if (schema.kind === 'long') return (raw) => toLong(raw as number | bigint, options);
  return schema.kind === 'bytes' || schema.kind === 'fixed'
    ? (raw) => Buffer.from(raw as Uint8Array)
    : undefined;
}

const KINDS = {
  null: 'null',
  boolean: 'boolean',
  int: 'number',
  long: 'number',
  float: 'number',
  double: 'number',
  string: 'string',
  enum: 'string',
  bytes: 'bytes',
  fixed: 'bytes',
  array: 'array',
  map: 'object',
  record: 'object',
  union: 'object',
} as const satisfies Record<Schema['kind'], ValueKind>;

export function schemaKind(schema: Schema): ValueKind {
  return logicalType(schema)?.kind ?? KINDS[schema.kind];
}

export function valueKind(value: unknown): ValueKind {
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'string') return 'string';
  if (typeof value === 'boolean') return 'boolean';
  if (typeof value === 'number' || typeof value === 'bigint') return 'number';
  if (Array.isArray(value)) return 'array';
  if (isUint8Array(value)) return 'bytes';
  return isDate(value) ? 'date' : 'object';
}

/**
 * Returns whether a value's JavaScript type does not identify its branch. Every non-null value of such a
 * union is wrapped in an object, whose only property is branchName().
 */
export function isWrappedUnion({ branches }: UnionSchema): boolean {
  return new Set(branches.map(schemaKind)).size < branches.length;
}

export function branchName(branch: Schema): string {
  return isNamed(branch) ? branch.fullName : branch.kind;
}

/** Converts a default to a new JavaScript value. Returns undefined if it is missing or does not fit. */
export function defaultValue(
  schema: Schema,
  json: Json | undefined,
  options: NativeOptions,
  depth = 0,
): unknown {
  if (json === undefined) return undefined;
  checkDepth(depth);
  const convertAll = (items: readonly (readonly [string, Schema, Json | undefined])[]) => {
    const entries = items.map(
      ([key, type, item]) => [key, defaultValue(type, item, options, depth + 1)] as const,
    );
    return entries.some(([, value]) => value === undefined) ? undefined : entries;
  };
  switch (schema.kind) {
    case 'union':
      for (const branch of schema.branches) {
        const value = defaultValue(branch, json, options, depth + 1);
        if (value === undefined) continue;
        return value !== null && isWrappedUnion(schema) ? { [branchName(branch)]: value } : value;
      }
      return undefined;
    case 'array':
      if (!Array.isArray(json)) return undefined;
      return convertAll(json.map((item) => ['', schema.element, item]))?.map(([, value]) => value);
    case 'map':
    case 'record': {
      if (!(json instanceof Map)) return undefined;
      const entries = convertAll(
        schema.kind === 'record'
          ? Array.from(schema.fields, ([key, field]) => [
              key,
              field.type,
              json.has(key) ? json.get(key) : field.default,
            ])
          : Array.from(json, ([key, item]) => [key, schema.element, item]),
      );
      return entries && Object.fromEntries(entries);
    }
    default: {
      const raw = rawDefault(schema, json);
      const convert = fromRaw(schema, options);
      return raw === undefined || convert === undefined ? raw : convert(raw);
    }
  }
}

function rawDefault(schema: Schema, json: Json): unknown {
  switch (schema.kind) {
    case 'null':
      return json === null ? null : undefined;
    case 'boolean':
    case 'string':
      return typeof json === schema.kind ? json : undefined;
    case 'enum':
      return schema.symbols.has(json as string) ? json : undefined;
    case 'int':
      return isNumeric(json) && Number(json) === (Number(json) | 0) ? Number(json) : undefined;
    case 'long':
      return isNumeric(json) && Number.isInteger(Number(json)) ? toBigInt(json) : undefined;
    case 'float':
    case 'double':
      return isNumeric(json) || ['NaN', 'Infinity', '-Infinity'].includes(json as string)
        ? Number(json)
        : undefined;
    default:
      if (typeof json !== 'string' || (schema.kind === 'fixed' && json.length !== schema.size))
        return undefined;
      return Buffer.from(json, 'latin1');
  }
}

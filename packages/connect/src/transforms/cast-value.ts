// Casts a scalar to another type by Java's rules: an integer drops the fraction, and a float is rounded.
//
// Invariants: a number outside the range of the target type is rejected. Java would keep its low bits, clamp
// it, or make it infinite.

import { conformInteger } from '../data/conform.ts';
import { DataError, describeValue, mismatch } from '../data/data-error.ts';
import { decimalParts, isNumeric, type Numeric, shortestFloat32 } from '../data/exact-number.ts';
import { isTime, temporalCount } from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import type { DataSchema, SchemaType } from '../data/schema.ts';
import { valueText } from '../data/value-text.ts';

export type CastType = Exclude<SchemaType, 'bytes' | 'array' | 'map' | 'struct' | 'json'>;

const INTEGER = /^[+-]?\d{1,100}$/;
const FLOAT = /^[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?[fFdD]?|NaN|Infinity)$/;

/**
 * Casts a value. `schema` is the value's current schema.
 *
 * @throws DataError if the value cannot be cast
 */
export function castValue(value: unknown, schema: DataSchema | undefined, to: CastType): unknown {
  if (value === null || value === undefined) return null;
  const result = castScalar(value, schema, to);
  // Without a schema, only the text `10.0` shows that an integral value is a float.
  const schemaless = schema === undefined && (to === 'float' || to === 'double') && Number.isFinite(result);
  return schemaless ? toPayload({ type: to }, result) : result;
}

function castScalar(value: unknown, schema: DataSchema | undefined, to: CastType): unknown {
  const scalar =
    typeof value !== 'object' || isNumeric(value) || value instanceof Uint8Array || value instanceof Date;
  if (scalar && to === 'string') return valueText(value, schema);
  if (schema !== undefined && isTime(schema)) return castNumber(temporalCount(schema, value), to);
  if (typeof value === 'string') return castText(value, to);
  if (typeof value === 'boolean') return castNumber(Number(value), to);
  if (isNumeric(value)) return castNumber(schema?.type === 'float' ? Math.fround(Number(value)) : value, to);
  throw new DataError(`Cannot cast ${describeValue(value)} to ${to}.`);
}

function castText(text: string, to: CastType): unknown {
  if (to === 'boolean') return text.toLowerCase() === 'true';
  if (to !== 'float' && to !== 'double') {
    if (!INTEGER.test(text)) throw mismatch(`the text of an ${to}`, text);
    return castNumber(BigInt(text), to);
  }
  if (!FLOAT.test(text.trim())) throw mismatch('the text of a number', text);
  return castFloat(Number.parseFloat(text), to, /\d/.test(text), text);
}

function castNumber(value: Numeric, to: CastType): unknown {
  const finite = typeof value !== 'number' || Number.isFinite(value);
  if (to === 'float' || to === 'double') return castFloat(Number(value), to, finite, value);
  if (to === 'boolean') return Math.abs(Number(value)) >= 1;
  if (!finite) throw new DataError(`Cannot cast ${describeValue(value)} to ${to}.`);
  if (typeof value === 'number') return conformInteger(to as 'int64', BigInt(Math.trunc(value)));
  const { unscaled, scale } = decimalParts(value);
  return conformInteger(to as 'int64', scale > 0 ? unscaled / 10n ** BigInt(scale) : value);
}

function castFloat(number: number, to: 'float' | 'double', finite: boolean, original: unknown): number {
  const result = to === 'float' ? shortestFloat32(number) : number;
  if (finite && !Number.isFinite(result))
    throw new DataError(`The number ${describeValue(original)} is outside the range of ${to}.`);
  return result;
}

// A value as one of another type, by Java's rules: numbers that are too large lose their upper bits, and text has to be a number of that type.

import { ExactNumber, shortestFloat32, fromBigInt } from '../data/exact-number.ts';
import { toPayload } from '../data/payload.ts';
import type { DataSchema, SchemaType } from '../data/schema.ts';
import { valueText } from '../data/value-text.ts';

export type CastType = Exclude<SchemaType, 'bytes' | 'array' | 'map' | 'struct' | 'json'>;

const BITS = { int8: 8, int16: 16, int32: 32, int64: 64 } as const;
const FLOAT = /^\s*[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?|NaN|Infinity)[fFdD]?\s*$/;

/** `schema`: of the value. @throws TypeError when it cannot be */
export function castValue(value: unknown, schema: DataSchema | undefined, to: CastType): unknown {
  if (value === null || value === undefined) return null;
  const single = typeof value !== 'object' || value instanceof ExactNumber;
  if (to === 'string' && (single || value instanceof Uint8Array || value instanceof Date))
    return valueText(value, schema);
  const plain = value instanceof Date && schema !== undefined ? toPayload(schema, value) : value;
  if (typeof plain === 'string') return ofText(plain, to);
  if (typeof plain === 'boolean') return to === 'boolean' ? plain : Number(plain);
  if (typeof plain === 'number' || plain instanceof ExactNumber) return ofNumber(plain, schema, to);
  throw new TypeError(`${schema?.type ?? typeof value} cannot be cast to ${to}`);
}

function ofText(text: string, to: CastType): unknown {
  if (to === 'boolean') return text.toLowerCase() === 'true';
  if (to in BITS) {
    const value = /^[+-]?\d+$/.test(text) ? BigInt(text.replace(/^\+/, '')) : undefined;
    if (value !== undefined && BigInt.asIntN(BITS[to as keyof typeof BITS], value) === value)
      return fromBigInt(value);
  } else if (FLOAT.test(text)) {
    const value = Number.parseFloat(text);
    return to === 'float' ? shortestFloat32(value) : value;
  }
  throw new TypeError(`"${text}" is no ${to}`);
}

function ofNumber(value: number | ExactNumber, schema: DataSchema | undefined, to: CastType): unknown {
  if (to === 'double') return schema?.type === 'float' ? Math.fround(Number(value)) : Number(value);
  if (to === 'float') return shortestFloat32(Number(value));
  if (to === 'boolean') return Math.trunc(Number(value)) !== 0;
  const bits = BITS[to as keyof typeof BITS];
  if (value instanceof ExactNumber)
    return fromBigInt(BigInt.asIntN(bits, BigInt(value.digits.replace(/\..*/, ''))));
  const floating = schema === undefined ? !Number.isSafeInteger(value) : /float|double/.test(schema.type);
  return fromBigInt(BigInt.asIntN(bits, floating ? saturated(value, Math.max(bits, 32)) : BigInt(value)));
}

/** The nearest whole number of so many bits, towards 0. */
function saturated(value: number, bits: number): bigint {
  if (Number.isNaN(value)) return 0n;
  const most = 2n ** BigInt(bits - 1);
  if (value >= Number(most)) return most - 1n;
  return value < -Number(most) ? -most : BigInt(Math.trunc(value));
}

// Converts values to strings that can be the keys of a Map or Set, so that the values are compared by
// content.
//
// Invariants: two values have the same key if and only if they are equal. Numbers are equal by numeric value
// (10 and 10.0, 0 and -0, NaN and NaN). The order of fields and map entries does not matter.

import { canonicalDigits, isNumeric } from './exact-number.ts';
import { toBase64 } from './payload.ts';

/** Returns a string that identifies a value. Its format is not stable: do not store it. */
export function valueKey(value: unknown): string {
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value);
  if (isNumeric(value)) return canonicalDigits(value);
  if (typeof value !== 'object') return JSON.stringify(value);
  if (value instanceof Date) return `date(${value.getTime()})`;
  if (value instanceof Uint8Array) return `bytes(${toBase64(value)})`;
  if (Array.isArray(value)) return `[${value.map(valueKey).join()}]`;
  const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value);
  return `{${entries
    .map(([key, item]) => `${valueKey(key)}:${valueKey(item)}`)
    .sort()
    .join()}}`;
}

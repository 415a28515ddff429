// A notation for values that both sides of the comparison read and write without using a converter.
//
//     null, true, "int:1", "float:0.1", "double:NaN", "decimal:1.50", "date:0", "bytes:ff", "string:a"
//     [ ... ] for an array, and { "string:name": ... } for a struct or a map
//
// Invariants: after normalize(), two notations are equal only if the types and the values are equal.

import {
  exactDouble,
  isIntegerLiteral,
  isNumeric,
  shortestFloat32,
} from '@moldau/connect/test-support/internals';
import { type DataSchema, DECIMAL } from '@moldau/connect';

const floatText = (value: number): string => (Object.is(value, -0) ? '-0' : String(value));

/** Returns the notation of a value. A schemaless number that no double can hold is a decimal. */
export function toNotation(value: unknown, schema?: DataSchema): unknown {
  if (value === null || typeof value === 'boolean') return value;
  if (typeof value === 'string') return `string:${value}`;
  if (value instanceof Date) return `date:${value.getTime()}`;
  if (value instanceof Uint8Array) return `bytes:${Buffer.from(value).toString('hex')}`;
  if (Array.isArray(value)) return value.map((item) => toNotation(item, schema?.items));
  if (isNumeric(value)) {
    if (schema?.name === DECIMAL) return `decimal:${String(value)}`;
    if (schema?.type === 'float' || schema?.type === 'double')
      return `${schema.type}:${floatText(Number(value))}`;
    if (isIntegerLiteral(value)) return `int:${BigInt(String(value))}`;
    const double = typeof value === 'number' ? value : exactDouble(value);
    return double === undefined ? `decimal:${String(value)}` : `double:${floatText(double)}`;
  }
  const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value as object);
  return Object.fromEntries(
    entries.map(([key, each]) => [
      toNotation(key, schema?.keys),
      toNotation(each, schema?.values ?? schema?.fields?.find(({ field }) => field === key)),
    ]),
  );
}

/** Rewrites the floats in Java's notation as JavaScript prints them. */
export function normalize(notation: unknown): unknown {
  return JSON.parse(JSON.stringify(notation), (_, each: unknown) => {
    const [, type, text] = (typeof each === 'string' ? /^(float|double):(.*)$/.exec(each) : null) ?? [];
    if (type === undefined) return each;
    return `${type}:${floatText(type === 'float' ? shortestFloat32(Number(text)) : Number(text))}`;
  });
}

export interface Difference {
  /** The keys that lead to the values, joined with slashes. */
  readonly path: string;
  readonly kafka: unknown;
  readonly ours: unknown;
}

/** Returns the innermost values that differ. The order of an object's keys is ignored. */
export function findDifferences(kafka: unknown, ours: unknown, path = ''): Difference[] {
  if (kafka === ours) return [];
  if (!isContainer(kafka) || !isContainer(ours) || Array.isArray(kafka) !== Array.isArray(ours))
    return [{ path, kafka, ours }];
  return [...new Set([...Object.keys(kafka), ...Object.keys(ours)])].flatMap((key) =>
    findDifferences(kafka[key], ours[key], `${path}/${key}`),
  );
}

function isContainer(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

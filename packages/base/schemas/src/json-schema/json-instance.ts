// Classifies and compares JSON values as JSON Schema defines it. The values come from parseJson().
//
// Invariant: numbers are compared exactly. `1`, `1.0` and `1e0` are the same integer.

import { decimalParts, ExactNumber } from '../data/exact-number.ts';

export type JsonNumber = number | ExactNumber;
export type JsonObject = Readonly<Record<string, unknown>>;

/** Each value has exactly one kind. A set of kinds is a bit mask. */
export const Kind = {
  null: 1,
  boolean: 2,
  integer: 4,
  /** A number that is not an integer. */
  fraction: 8,
  string: 16,
  array: 32,
  object: 64,
} as const;
export const ALL_KINDS = 127;

/** The kinds that each value of the `type` keyword allows. */
export const TYPE_KINDS: ReadonlyMap<string, number> = new Map([
  ['object', Kind.object],
  ['array', Kind.array],
  ['string', Kind.string],
  ['number', Kind.integer | Kind.fraction],
  ['integer', Kind.integer],
  ['boolean', Kind.boolean],
  ['null', Kind.null],
]);

/** Maps 0.01 to 100, and likewise the other divisors of amounts. */
const DECIMAL_FACTORS: ReadonlyMap<JsonNumber, number> = new Map(
  [10, 100, 1000, 10_000].map((factor) => [1 / factor, factor]),
);
/** By exponent, which MAX_DIGITS bounds. Otherwise the five characters `1e999` would cost microseconds. */
const powersOfTen: bigint[] = [];

/** Returns text such as "string or null". */
export function describeKinds(kinds: number): string {
  const names: string[] = [];
  let remaining = kinds;
  for (const [name, mask] of TYPE_KINDS) {
    if ((remaining & mask) !== mask) continue;
    names.push(name);
    remaining &= ~mask;
  }
  if (remaining !== 0) names.push('non-integer number');
  return names.join(' or ');
}

export function isJsonNumber(value: unknown): value is JsonNumber {
  return typeof value === 'number' || value instanceof ExactNumber;
}

export function kindOf(value: unknown): number {
  if (typeof value === 'string') return Kind.string;
  if (typeof value === 'number') return Number.isInteger(value) ? Kind.integer : Kind.fraction;
  if (value instanceof ExactNumber) return isMultipleOf(value, 1) ? Kind.integer : Kind.fraction;
  if (typeof value === 'boolean') return Kind.boolean;
  if (value === null) return Kind.null;
  return Array.isArray(value) ? Kind.array : Kind.object;
}

/** Returns a negative number if `a < b`, zero if they are equal, and a positive number otherwise. */
export function compareNumbers(a: JsonNumber, b: JsonNumber): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  // Rounding preserves the order, so only a tie needs the digits.
  if (Number(a) !== Number(b)) return Number(a) - Number(b);
  const [left, right] = toCommonScale(a, b);
  return Number(left - right);
}

export function isMultipleOf(value: JsonNumber, divisor: JsonNumber): boolean {
  if (typeof value === 'number' && Number.isInteger(divisor)) return value % Number(divisor) === 0;
  const factor = DECIMAL_FACTORS.get(divisor);
  // A decimal with at most 15 digits is the shortest text of its nearest double.
  if (typeof value === 'number' && factor !== undefined && Math.abs(value * factor) < 1e15)
    return Math.round(value * factor) / factor === value;
  const [dividend, scaledDivisor] = toCommonScale(value, divisor);
  return dividend % scaledDivisor === 0n;
}

/** Returns the largest integer that is not greater than `value`. */
export function floorOf(value: JsonNumber): bigint {
  const [scaled, one] = toCommonScale(value, 1);
  return scaled / one - (scaled % one < 0n ? 1n : 0n);
}

function toCommonScale(a: JsonNumber, b: JsonNumber): [bigint, bigint] {
  const left = decimalParts(a);
  const right = decimalParts(b);
  const scale = Math.max(left.scale, right.scale);
  return [left.unscaled * powerOfTen(scale - left.scale), right.unscaled * powerOfTen(scale - right.scale)];
}

function powerOfTen(exponent: number): bigint {
  return (powersOfTen[exponent] ??= 10n ** BigInt(exponent));
}

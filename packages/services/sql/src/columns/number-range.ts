// Chooses the type for numbers whose schemas declare different types, or leave the scale to the values.
//
// Invariant: the type holds every number that was added, with all its digits.

import {
  canonicalDigits,
  decimalParts,
  exactDouble,
  ExactNumber,
  type Numeric,
} from '@moldau/schemas/data/exact-number';
import type { ColumnType } from '../tables/table.ts';

type NumberKind = 'integer' | 'bigint' | 'decimal' | 'float' | 'double';

/** DuckDB's maximum. It computes the product of two narrow decimals in 18 digits, which overflows early. */
export const PRECISION = 38;
/** Spare digits save most queries a second run. They are few, because a product adds the scales. */
export const MIN_INFERRED_SCALE = 6;
export const DOUBLE_DIGITS = 17;

export class NumberRange {
  readonly #kinds = new Set<NumberKind>();
  #integerDigits = 0;
  #scale = 0;
  #preferredScale = 0;
  #fitsDouble = true;

  /** Adds the type that a schema declares, and possibly a value of it. */
  addDeclared(kind: NumberKind, value: Numeric | null): void {
    this.#kinds.add(kind);
    if (value !== null && kind !== 'float' && kind !== 'double') this.#measure(value);
  }

  /** @param scale undefined if each value has its own */
  addDecimal(value: Numeric | null, scale: number | undefined): void {
    this.addDeclared('decimal', value);
    const preferred = scale ?? Math.max(MIN_INFERRED_SCALE, this.#scale);
    this.#preferredScale = Math.max(this.#preferredScale, preferred);
  }

  toType(): ColumnType {
    const kinds = this.#kinds;
    if (kinds.has('float') && kinds.size === 1) return { kind: 'float' };
    const needsDouble =
      kinds.has('float') || kinds.has('double') || this.#integerDigits + this.#scale > PRECISION;
    if (needsDouble) return { kind: this.#fitsDouble ? 'double' : 'json' };
    if (!kinds.has('decimal')) return { kind: kinds.has('bigint') ? 'bigint' : 'integer' };
    const scale = Math.min(this.#preferredScale, PRECISION - this.#integerDigits);
    return { kind: 'decimal', precision: PRECISION, scale };
  }

  #measure(value: Numeric): void {
    const { unscaled, scale } = decimalParts(value);
    const digits = String(unscaled < 0n ? -unscaled : unscaled).length;
    this.#integerDigits = Math.max(this.#integerDigits, digits - scale);
    this.#scale = Math.max(this.#scale, scale);
    this.#fitsDouble &&= findDouble(value) !== undefined;
  }
}

/** Returns the double that prints as `value`, in its shortest form or with 17 digits as in C. */
export function findDouble(value: Numeric): number | undefined {
  const double = Number(value);
  if (exactDouble(value) !== undefined) return double;
  if (!Number.isFinite(double)) return undefined;
  const printed = new ExactNumber(double.toPrecision(DOUBLE_DIGITS));
  return canonicalDigits(printed) === canonicalDigits(value) ? double : undefined;
}

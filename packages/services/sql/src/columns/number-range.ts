// Chooses the column type for a set of numbers.
//
//     integers                                          integer (if declared), bigint or hugeint
//     fractions that people write, such as 19.99        decimal, so that sums are exact
//     computed fractions, such as 0.8444218515250481    double
//     numbers that none of these can hold               json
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

type NumberKind = 'integer' | 'bigint' | 'hugeint' | 'decimal' | 'float' | 'double';

/** DuckDB's maximum. It computes the product of two narrow decimals in 18 digits, which overflows early. */
const PRECISION = 38;
/** An inferred scale leaves room for unsampled values. It stays small, because a product adds the scales. */
const MIN_INFERRED_SCALE = 6;
const SPARE_SCALE = 2;
const MAX_WRITTEN_SCALE = 18;
const DOUBLE_DIGITS = 17;

export class NumberRange {
  readonly #kinds = new Set<NumberKind>();
  #integerDigits = 0;
  #scale = 0;
  #preferredScale = 0;
  #fitsDouble = true;
  #looksComputed = false;

  /** Adds the type that a schema declares, and possibly a value of it. */
  addDeclared(kind: NumberKind, value: Numeric | null): void {
    this.#kinds.add(kind);
    if (value !== null && kind !== 'float' && kind !== 'double') this.#measure(value);
  }

  /** @param scale undefined if each value has its own */
  addDecimal(value: Numeric | null, scale: number | undefined): void {
    this.addDeclared('decimal', value);
    const preferred = scale ?? Math.max(MIN_INFERRED_SCALE, this.#scale + SPARE_SCALE);
    this.#preferredScale = Math.max(this.#preferredScale, preferred);
  }

  /** Adds a number that has no declared type. */
  add(value: Numeric): void {
    const { unscaled, scale, digits } = this.#measure(value);
    if (scale === 0) {
      this.#kinds.add(BigInt.asIntN(64, unscaled) === unscaled ? 'bigint' : 'hugeint');
      return;
    }
    this.addDecimal(null, undefined);
    this.#looksComputed ||=
      scale > MAX_WRITTEN_SCALE || (scale > MIN_INFERRED_SCALE && digits >= DOUBLE_DIGITS - 1);
  }

  toType(): ColumnType {
    const kinds = this.#kinds;
    if (kinds.has('float') && kinds.size === 1) return { kind: 'float' };
    const needsDouble =
      kinds.has('float') || kinds.has('double') || this.#integerDigits + this.#scale > PRECISION;
    if (this.#fitsDouble && (needsDouble || this.#looksComputed)) return { kind: 'double' };
    if (needsDouble) return { kind: 'json' };
    if (!kinds.has('decimal'))
      return { kind: (['hugeint', 'bigint'] as const).find((kind) => kinds.has(kind)) ?? 'integer' };
    const scale = Math.min(this.#preferredScale, PRECISION - this.#integerDigits);
    return { kind: 'decimal', precision: PRECISION, scale };
  }

  #measure(value: Numeric): { unscaled: bigint; scale: number; digits: number } {
    const { unscaled, scale } = decimalParts(value);
    const digits = String(unscaled < 0n ? -unscaled : unscaled).length;
    this.#integerDigits = Math.max(this.#integerDigits, digits - scale);
    this.#scale = Math.max(this.#scale, scale);
    this.#fitsDouble &&= findDouble(value) !== undefined;
    return { unscaled, scale, digits };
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

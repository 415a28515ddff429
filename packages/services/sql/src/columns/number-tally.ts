// Counts JSON numbers by their digits, and chooses their column type.
//
//     integers                                          bigint or hugeint
//     fractions that people write, such as 19.99        decimal, so that sums are exact
//     computed fractions, such as 0.8444218515250481    double
//     mostly numbers that none of these can hold        json
//
// Invariant: rare numbers can widen an exact type, but never make it a double, which would round every sum.

import { decimalParts, type Numeric } from '@moldau/schemas/data/exact-number';
import type { ColumnType } from '../tables/table.ts';
import { DOUBLE_DIGITS, findDouble, MIN_INFERRED_SCALE, PRECISION } from './number-range.ts';
import { isRare } from './rarity.ts';

interface NumberOptions {
  /** Whether a schema allows fractions, so that integers are decimals too. */
  readonly allowsFractions: boolean;
  readonly holdsAllValues?: boolean;
  readonly hasTightScale: boolean;
  readonly omitsRareFractions: boolean;
  readonly omitsOutliers: boolean;
}

/** Numbers that fit the same types. */
interface Shape {
  /** Before the point. */
  readonly digits: number;
  readonly scale: number;
  readonly flags: number;
  records: number;
}

const EXCEEDS_DOUBLE = 1;
const EXCEEDS_BIGINT = 2;
const LOOKS_COMPUTED = 4;
const MAX_WRITTEN_SCALE = 18;
/** JavaScript prints no more fraction digits without an exponent. */
const MAX_RARE_SCALE = 22;
/** An outlier has more than this many digits beyond those of the common numbers. */
const OUTLIER_DIGITS = 2;
/** A double holds any number of this length, and none of them looks computed. */
const SHORT_NUMBER = /^-?[\d.]{1,15}$/;

export class NumberTally {
  readonly #shapes = new Map<number, Shape>();

  add(value: Numeric, weight: number): void {
    if (typeof value === 'number' && this.#addShort(Math.abs(value), weight)) return;
    const text = String(value);
    const point = text.indexOf('.');
    if (point > 0 && SHORT_NUMBER.test(text))
      return this.#count(text.startsWith('-') ? point - 1 : point, text.length - point - 1, 0, weight);
    const { unscaled, scale } = decimalParts(value);
    const { length } = String(unscaled < 0n ? -unscaled : unscaled);
    const integer = scale > 0 ? 0n : unscaled * 10n ** BigInt(-scale);
    const looksComputed =
      scale > MAX_WRITTEN_SCALE || (scale > MIN_INFERRED_SCALE && length >= DOUBLE_DIGITS - 1);
    const flags =
      (findDouble(value) === undefined ? EXCEEDS_DOUBLE : 0) |
      (BigInt.asIntN(64, integer) === integer ? 0 : EXCEEDS_BIGINT) |
      (looksComputed ? LOOKS_COMPUTED : 0);
    this.#count(clamp(length - scale), clamp(scale), flags, weight);
  }

  toType(options: NumberOptions): ColumnType {
    const shapes = [...this.#shapes.values()];
    const total = countRecords(shapes);
    if (options.holdsAllValues) return toLosslessType(shapes, options);
    const exact = fitDecimal(shapes);
    const inExact = countRecords(exact);
    const inDouble = countRecords(shapes.filter(({ flags }) => (flags & EXCEEDS_DOUBLE) === 0));
    const computed = countRecords(shapes.filter(({ flags }) => (flags & LOOKS_COMPUTED) !== 0));
    if (total > 0 && Math.max(inExact, inDouble) <= total / 2) return { kind: 'json' };
    const suitsDouble = !isRare(computed, total) || !isRare(total - inExact, total);
    if (suitsDouble && (inDouble >= inExact || isRare(total - inDouble, total))) return { kind: 'double' };
    return toExactType(exact, options);
  }

  /** Counts integers and prices without converting them to text. */
  #addShort(size: number, weight: number): boolean {
    for (let scale = 0, factor = 1; scale <= MIN_INFERRED_SCALE; scale++, factor *= 10) {
      if (size * factor >= 1e15) return false;
      if (Math.round(size * factor) / factor !== size) continue;
      let digits = 1;
      for (let limit = 10; size >= limit; limit *= 10) digits++;
      this.#count(digits, scale, 0, weight);
      return true;
    }
    return false;
  }

  #count(digits: number, scale: number, flags: number, weight: number): void {
    const key = (digits << 16) | (scale << 8) | flags;
    const shape = this.#shapes.get(key);
    if (shape === undefined) this.#shapes.set(key, { digits, scale, flags, records: weight });
    else shape.records += weight;
  }
}

/** Returns the shapes that one decimal type holds. Rare numbers such as 1e37 leave room for the others. */
function fitDecimal(shapes: readonly Shape[]): Shape[] {
  const within = (maxScale: number): Shape[] =>
    shapes.filter(({ digits, scale }) => scale <= maxScale && digits <= PRECISION - maxScale);
  const findBest = (minScale: number, maxScale: number): Shape[] =>
    Array.from({ length: maxScale - minScale + 1 }, (_, index) => within(minScale + index)).reduce(
      (best, held) =>
        (countRecords(held) - countRecords(best) || held.length - best.length) > 0 ? held : best,
    );
  const usual = findBest(MAX_WRITTEN_SCALE, MAX_RARE_SCALE);
  const any = findBest(0, PRECISION);
  return isRare(countRecords(any) - countRecords(usual), countRecords(shapes)) ? usual : any;
}

function toLosslessType(shapes: readonly Shape[], options: NumberOptions): ColumnType {
  const hasFlag = (flag: number): boolean => shapes.some(({ flags }) => (flags & flag) !== 0);
  const max = (part: 'digits' | 'scale'): number => Math.max(0, ...shapes.map((shape) => shape[part]));
  const fitsDecimal = max('digits') + max('scale') <= PRECISION;
  if (!hasFlag(EXCEEDS_DOUBLE) && (hasFlag(LOOKS_COMPUTED) || !fitsDecimal)) return { kind: 'double' };
  return fitsDecimal ? toExactType(shapes, options) : { kind: 'json' };
}

function toExactType(all: readonly Shape[], options: NumberOptions): ColumnType {
  const areRare = (matches: (shape: Shape) => boolean): boolean =>
    isRare(countRecords(all.filter(matches)), countRecords(all));
  const commonDigits = Array(PRECISION + 1)
    .keys()
    .find((limit) => areRare(({ digits }) => digits > limit))!;
  const maxDigits = options.omitsOutliers ? commonDigits + OUTLIER_DIGITS : Infinity;
  const limit = all.some(({ digits }) => digits > maxDigits) ? { maxDigits } : {};
  const shapes = all.filter(({ digits }) => digits <= maxDigits);
  const needed = Math.max(0, ...shapes.map(({ scale }) => scale));
  const hasFractions = needed > 0 && !(options.omitsRareFractions && areRare(({ scale }) => scale > 0));
  if (!hasFractions && !options.allowsFractions)
    return { kind: shapes.some(({ flags }) => flags & EXCEEDS_BIGINT) ? 'hugeint' : 'bigint', ...limit };
  const available = PRECISION - Math.max(0, ...shapes.map(({ digits }) => digits));
  const scale = options.hasTightScale ? needed : Math.min(Math.max(needed, MIN_INFERRED_SCALE), available);
  return { kind: 'decimal', precision: PRECISION, scale, ...limit };
}

function countRecords(shapes: readonly Shape[]): number {
  return shapes.reduce((sum, { records }) => sum + records, 0);
}

function clamp(digits: number): number {
  return Math.min(Math.max(digits, 0), PRECISION + 1);
}

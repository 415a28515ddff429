// Represents numbers that a JavaScript `number` would alter, and converts exactly between numeric
// representations.
//
// Invariants:
// - A conversion returns the same numeric value or reports a failure. Only valueOf() and shortestFloat32()
//   round.
// - Digits and exponents are bounded by MAX_DIGITS, which bounds the memory that a conversion allocates.

import { DataError, describeValue, mismatch } from './data-error.ts';
import { MAX_DIGITS } from './limits.ts';

/** Marks text that JSON.stringify writes without quotes (ES2026). */
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };

const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/**
 * A number that keeps its exact text, such as a 19-digit id, a decimal, or `10.0`. `JSON.stringify` writes it
 * as a JSON number, `String(x)` returns its digits, and arithmetic uses the nearest `number`.
 */
export class ExactNumber {
  /** The number in JSON syntax. */
  readonly digits: string;

  /** @throws DataError if `digits` is not a JSON number, or exceeds MAX_DIGITS */
  constructor(digits: string) {
    const [, , integer, fraction = '', exponent = '0'] = NUMBER.exec(digits) ?? [];
    if (integer === undefined) throw mismatch('a finite number', digits);
    const length = (integer === '0' ? 0 : integer.length) + fraction.length;
    if (length > MAX_DIGITS || exponent.length > 10 || Math.abs(Number(exponent)) > MAX_DIGITS)
      throw new DataError(
        `The number ${describeValue(digits)} has more than ${MAX_DIGITS} digits or an exponent beyond ±${MAX_DIGITS}.`,
      );
    this.digits = digits;
  }

  /**
   * Converts the number to a bigint.
   *
   * @throws DataError if the number has a fraction
   */
  toBigInt(): bigint {
    return toBigInt(this);
  }

  toJSON(): unknown {
    return rawJSON(this.digits);
  }

  toString(): string {
    return this.digits;
  }

  /** Returns the nearest `number`. */
  valueOf(): number {
    return Number(this.digits);
  }

  /** Lets `Object.prototype.toString` distinguish an ExactNumber from a plain object. */
  get [Symbol.toStringTag](): string {
    return 'ExactNumber';
  }
}

/**
 * Any representation of a number. Converters produce `number` and ExactNumber. Source connectors can also
 * send `bigint`.
 */
export type Numeric = number | bigint | ExactNumber;

export function isNumeric(value: unknown): value is Numeric {
  return typeof value === 'number' || typeof value === 'bigint' || value instanceof ExactNumber;
}

/**
 * Returns the text of a number in JSON syntax.
 *
 * @throws DataError if the value is not a finite number
 */
export function toDigits(value: unknown): string {
  if (value instanceof ExactNumber) return value.digits;
  if (typeof value === 'bigint' || Number.isFinite(value)) return String(value);
  throw mismatch('a finite number', value);
}

/** Returns whether a number is written without a fraction or an exponent. Returns false for `10.0`. */
export function isIntegerLiteral(value: Numeric): boolean {
  if (typeof value === 'number') return Number.isSafeInteger(value);
  return typeof value === 'bigint' || !/[.eE]/.test(value.digits);
}

/** Returns an integer as a `number` if it is a safe integer, and as an ExactNumber otherwise. */
export function fromBigInt(value: bigint): number | ExactNumber {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : new ExactNumber(String(value));
}

/**
 * Converts an integer to a bigint. `10.0` is accepted.
 *
 * @throws DataError if the value is not an integer
 */
export function toBigInt(value: unknown): bigint {
  if (typeof value === 'bigint') return value;
  if (Number.isSafeInteger(value)) return BigInt(value as number);
  const integer = isNumeric(value) ? rescale(value, 0) : undefined;
  if (integer === undefined) throw mismatch('an integer', value);
  return integer;
}

/** Returns the `number` that prints as the same numeric value, or undefined if there is none. */
export function exactDouble(value: Numeric): number | undefined {
  if (typeof value === 'number') return value;
  const number = Number(value);
  return Number.isFinite(number) && canonicalDigits(number) === canonicalDigits(value) ? number : undefined;
}

/**
 * Converts a number to a double.
 *
 * @throws DataError if the value is not a number, or if a double would lose some of its digits
 */
export function toDouble(value: unknown): number {
  if (!isNumeric(value)) throw mismatch('a number', value);
  const number = exactDouble(value);
  if (number === undefined)
    throw new DataError(`A 64-bit float cannot hold ${describeValue(value)} exactly.`);
  return number;
}

/** Returns the shortest decimal that identifies the nearest 32-bit float: 0.1, not 0.10000000149011612. */
export function shortestFloat32(value: number): number {
  const float = Math.fround(value);
  if (float === 0 || !Number.isFinite(float)) return float;
  // Start at two digits, because Java never prints fewer. That changes the result only for subnormal values.
  for (let digits = 2; digits <= 9; digits++) {
    const short = Number(float.toPrecision(digits));
    if (Math.fround(short) === float) return short;
  }
  return float;
}

/** Splits a number into `unscaled × 10^-scale`, as Java's BigDecimal does. `1e3` has scale -3. */
export function decimalParts(value: unknown): { readonly unscaled: bigint; readonly scale: number } {
  const [, sign, integer, fraction = '', exponent = '0'] = NUMBER.exec(toDigits(value))!;
  return { unscaled: BigInt(`${sign}${integer}${fraction}`), scale: fraction.length - Number(exponent) };
}

/** Returns text that is equal for equal numeric values: `10`, `10.0` and `1e1` give the same result. */
export function canonicalDigits(value: Numeric): string {
  const { unscaled, scale } = decimalParts(value);
  if (unscaled === 0n) return '0';
  const digits = String(unscaled);
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return `${digits.slice(0, end)}e${digits.length - end - scale}`;
}

/**
 * Returns `value × 10^scale`.
 *
 * @throws DataError if the result is not an integer
 */
export function toUnscaled(value: unknown, scale: number): bigint {
  const unscaled = rescale(value, checkScale(scale));
  if (unscaled === undefined)
    throw new DataError(`A decimal with scale ${scale} cannot hold ${describeValue(value)} exactly.`);
  return unscaled;
}

function rescale(value: unknown, target: number): bigint | undefined {
  const { unscaled, scale } = decimalParts(value);
  if (target === scale) return unscaled;
  if (target > scale) return unscaled * 10n ** BigInt(target - scale);
  const divisor = 10n ** BigInt(scale - target);
  return unscaled % divisor === 0n ? unscaled / divisor : undefined;
}

/**
 * Returns `unscaled × 10^-scale`, written without an exponent.
 *
 * @throws DataError if the result has more than MAX_DIGITS digits
 */
export function fromUnscaled(unscaled: bigint, scale: number): ExactNumber {
  if (checkScale(scale) <= 0) return new ExactNumber(String(unscaled * 10n ** BigInt(-scale)));
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0');
  return new ExactNumber(`${unscaled < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`);
}

/**
 * Validates a decimal scale and returns it.
 *
 * @throws DataError if the scale is not an integer within ±MAX_DIGITS
 */
export function checkScale(scale: number): number {
  if (Number.isInteger(scale) && Math.abs(scale) <= MAX_DIGITS) return scale;
  throw new DataError(`The decimal scale must be an integer within ±${MAX_DIGITS}, but is ${scale}.`);
}

/**
 * Decodes a big-endian two's complement integer, the format of Java's BigInteger and of Avro decimals.
 *
 * @throws DataError if the input is empty or too long
 */
export function bigIntFromBytes(bytes: Uint8Array): bigint {
  // One byte holds more than two decimal digits, so more than MAX_DIGITS / 2 bytes would exceed MAX_DIGITS.
  if (bytes.length === 0 || bytes.length > MAX_DIGITS / 2)
    throw new DataError(`A decimal must have 1 to ${MAX_DIGITS / 2} bytes, but has ${bytes.length}.`);
  return BigInt.asIntN(bytes.length * 8, BigInt(`0x${Buffer.from(bytes).toString('hex')}`));
}

/**
 * Encodes an integer as big-endian two's complement.
 *
 * @param size the number of bytes. Default: as few as possible.
 * @throws DataError if the value needs more than `size` bytes
 */
export function bigIntToBytes(value: bigint, size?: number): Buffer {
  const magnitude = value < 0n ? -value - 1n : value;
  if (size === undefined && magnitude < 2n ** 31n) {
    const bytes = Buffer.allocUnsafe(((32 - Math.clz32(Number(magnitude))) >> 3) + 1);
    bytes.writeIntBE(Number(value), 0, bytes.length);
    return bytes;
  }
  const needed = (magnitude.toString(2).length >> 3) + 1;
  const length = size ?? needed;
  if (needed > length) throw new DataError(`The decimal needs ${needed} bytes, but its type has ${length}.`);
  const hex = BigInt.asUintN(length * 8, value).toString(16);
  return Buffer.from(hex.padStart(length * 2, '0'), 'hex');
}

// Fixed-size big-endian numbers, compatible with Java's serializers.
//
// Invariants: a value that does not fit, or input of the wrong length, is rejected rather than truncated.
// Only `float()` rounds.

import { requireBytes } from './present-bytes.ts';
import type { Serde } from './serde.ts';

/** The binary layout of a number type. */
interface NumberLayout<T> {
  readonly name: string;
  readonly size: number;
  /** Returns the reason why `value` cannot be written, or undefined if it can. */
  validate(value: T): string | undefined;
  write(view: DataView, value: T): void;
  read(view: DataView): T;
}

function numberSerde<T extends number | bigint>(layout: NumberLayout<T>): Serde<T> {
  const { name, size } = layout;
  return {
    name,
    serialize: (value) => {
      const problem = layout.validate(value);
      if (problem !== undefined) throw new TypeError(`${name} cannot represent ${String(value)}: ${problem}`);
      const bytes = new Uint8Array(size);
      layout.write(new DataView(bytes.buffer), value);
      return bytes;
    },
    deserialize: (bytes) => {
      const present = requireBytes(bytes);
      if (present.length !== size)
        throw new TypeError(`${name} requires ${size} bytes, got ${present.length}`);
      return layout.read(new DataView(present.buffer, present.byteOffset, size));
    },
  };
}

function integerWithin(low: number, high: number): (value: unknown) => string | undefined {
  return (value) =>
    Number.isInteger(value) && (value as number) >= low && (value as number) <= high
      ? undefined
      : `expected an integer from ${low} to ${high}`;
}

function requireNumber(value: unknown): string | undefined {
  return typeof value === 'number' ? undefined : `expected a number, got ${typeof value}`;
}

const shortSerde = numberSerde<number>({
  name: 'short',
  size: 2,
  validate: integerWithin(-32_768, 32_767),
  write: (view, value) => view.setInt16(0, value),
  read: (view) => view.getInt16(0),
});

const intSerde = numberSerde<number>({
  name: 'int',
  size: 4,
  validate: integerWithin(-2_147_483_648, 2_147_483_647),
  write: (view, value) => view.setInt32(0, value),
  read: (view) => view.getInt32(0),
});

const longSerde = numberSerde<number>({
  name: 'long',
  size: 8,
  validate: integerWithin(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
  write: (view, value) => view.setBigInt64(0, BigInt(value)),
  read: (view) => {
    const value = view.getBigInt64(0);
    if (value > BigInt(Number.MAX_SAFE_INTEGER) || value < BigInt(Number.MIN_SAFE_INTEGER)) {
      throw new TypeError(`${value} is not a safe integer; declare it as bigint()`);
    }
    return Number(value);
  },
});

const bigintSerde = numberSerde<bigint>({
  name: 'bigint',
  size: 8,
  validate: (value) =>
    typeof value === 'bigint' && BigInt.asIntN(64, value) === value
      ? undefined
      : 'expected a bigint from -2^63 to 2^63-1',
  write: (view, value) => view.setBigInt64(0, value),
  read: (view) => view.getBigInt64(0),
});

const floatSerde = numberSerde<number>({
  name: 'float',
  size: 4,
  validate: requireNumber,
  write: (view, value) => view.setFloat32(0, value),
  read: (view) => view.getFloat32(0),
});

const doubleSerde = numberSerde<number>({
  name: 'double',
  size: 8,
  validate: requireNumber,
  write: (view, value) => view.setFloat64(0, value),
  read: (view) => view.getFloat64(0),
});

/** A serde for 16-bit integers, compatible with Java's ShortSerializer. */
export function short(): Serde<number> {
  return shortSerde;
}

/** A serde for 32-bit integers, compatible with Java's IntegerSerializer. */
export function int(): Serde<number> {
  return intSerde;
}

/**
 * A serde for 64-bit integers as numbers, compatible with Java's LongSerializer. It rejects values beyond
 * ±(2^53-1). Use `bigint()` for those.
 */
export function long(): Serde<number> {
  return longSerde;
}

/** A serde for 64-bit integers as bigints, compatible with Java's LongSerializer. */
export function bigint(): Serde<bigint> {
  return bigintSerde;
}

/** A serde for 32-bit floats, compatible with Java's FloatSerializer. It rounds to the nearest float. */
export function float(): Serde<number> {
  return floatSerde;
}

/** A serde for 64-bit floats, compatible with Java's DoubleSerializer. */
export function double(): Serde<number> {
  return doubleSerde;
}

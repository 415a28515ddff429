// The built-in serdes for strings, bytes, booleans, UUIDs and numbers. Their formats match Kafka's Java
// serializers, so numbers are big-endian and have a fixed size.
//
// Invariants:
// - A number that does not fit, or input of the wrong length, is rejected rather than truncated. Only
//   `float()` rounds.

import { MoldauError } from '@moldau/primitives';
import { decodeUtf8 } from '@moldau/protocol';
import { requireBytes, type Serde } from './serde.ts';

const stringSerde: Serde<string> = {
  name: 'string',
  serialize: (value) => {
    if (typeof value !== 'string')
      throw new MoldauError('INVALID_DATA', `expected a string, got ${typeof value}`);
    // A lone surrogate would silently be stored as U+FFFD.
    if (!value.isWellFormed())
      throw new MoldauError('INVALID_DATA', 'the string has a lone surrogate, which UTF-8 cannot encode');
    return Buffer.from(value, 'utf8');
  },
  deserialize: (bytes) => {
    const nonNullBytes = requireBytes(bytes);
    return decodeUtf8(nonNullBytes, 0, nonNullBytes.length);
  },
};

/**
 * A serde for UTF-8 text, compatible with Java's StringSerializer. Invalid UTF-8 is read as U+FFFD. A string
 * with a lone surrogate is rejected.
 */
export function string(): Serde<string> {
  return stringSerde;
}

const bytesSerde: Serde<Uint8Array> = {
  name: 'bytes',
  serialize: (value) => {
    if (!(value instanceof Uint8Array))
      throw new MoldauError('INVALID_DATA', `expected a Uint8Array, got ${typeof value}`);
    return value;
  },
  deserialize: (bytes) => requireBytes(bytes),
};

/**
 * A serde for raw bytes. A consumed value is a view that keeps its entire fetch response in memory. To retain
 * a value, copy it with `new Uint8Array(value)`.
 */
export function bytes(): Serde<Uint8Array> {
  return bytesSerde;
}

const TRUE = Uint8Array.of(1);
const FALSE = Uint8Array.of(0);

const booleanSerde: Serde<boolean> = {
  name: 'boolean',
  serialize: (value) => {
    if (typeof value !== 'boolean')
      throw new MoldauError('INVALID_DATA', `expected a boolean, got ${typeof value}`);
    return value ? TRUE : FALSE;
  },
  deserialize: (bytes) => {
    const nonNullBytes = requireBytes(bytes);
    const value = nonNullBytes[0];
    if (nonNullBytes.length !== 1 || (value !== 0 && value !== 1)) {
      throw new MoldauError('INVALID_DATA', 'a boolean must be one byte, 0 or 1');
    }
    return value === 1;
  },
};

/** A serde for booleans as one byte, compatible with Java's BooleanSerializer. */
export function boolean(): Serde<boolean> {
  return booleanSerde;
}

const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const uuidSerde: Serde<string> = {
  name: 'uuid',
  serialize: (value) => Buffer.from(normalizeUuid(value), 'latin1'),
  deserialize: (bytes) => {
    const nonNullBytes = requireBytes(bytes);
    return normalizeUuid(decodeUtf8(nonNullBytes, 0, nonNullBytes.length));
  },
};

function normalizeUuid(text: string): string {
  if (typeof text !== 'string' || !UUID.test(text)) {
    throw new MoldauError(
      'INVALID_DATA',
      `not a UUID (8-4-4-4-12 hexadecimal digits): ${JSON.stringify(text)?.slice(0, 60)}`,
    );
  }
  return text.toLowerCase();
}

/**
 * A serde for UUIDs as 36 characters of text, compatible with Java's UUIDSerializer. UUIDs are converted to
 * lower case when they are written and when they are read.
 */
export function uuid(): Serde<string> {
  return uuidSerde;
}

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
      const validationError = layout.validate(value);
      if (validationError !== undefined)
        throw new MoldauError(
          'INVALID_DATA',
          `${name} cannot represent ${String(value)}: ${validationError}`,
        );
      const bytes = new Uint8Array(size);
      layout.write(new DataView(bytes.buffer), value);
      return bytes;
    },
    deserialize: (bytes) => {
      const nonNullBytes = requireBytes(bytes);
      if (nonNullBytes.length !== size)
        throw new MoldauError('INVALID_DATA', `${name} requires ${size} bytes, got ${nonNullBytes.length}`);
      return layout.read(new DataView(nonNullBytes.buffer, nonNullBytes.byteOffset, size));
    },
  };
}

function integerWithin(low: number, high: number): (value: unknown) => string | undefined {
  return (value) =>
    Number.isInteger(value) && (value as number) >= low && (value as number) <= high
      ? undefined
      : `expected an integer from ${low} to ${high}`;
}

function validateNumber(value: unknown): string | undefined {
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
      throw new MoldauError('INVALID_DATA', `${value} is not a safe integer; use the bigint() serde`);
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
  validate: validateNumber,
  write: (view, value) => view.setFloat32(0, value),
  read: (view) => view.getFloat32(0),
});

const doubleSerde = numberSerde<number>({
  name: 'double',
  size: 8,
  validate: validateNumber,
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

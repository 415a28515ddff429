// Codecs whose values are ordinary JavaScript values, for applications. The codecs of connectors produce
// Kafka Connect's data model instead. docs/reference/schema-serdes.md lists the mapping of each format.
//
// Invariants:
// - The JavaScript type of an Avro or Protobuf value depends only on the schema, so a static type is exact.
// - A value is encoded exactly or rejected. Only a 32-bit float is rounded.
// - A decoded value shares no memory with the input.

import { DataError, describeValue, mismatch } from '../data/data-error.ts';
import type { SchemaSource } from '../language.ts';

export interface NativeOptions {
  /** The type of 64-bit integers. With `number`, a value that is not a safe integer is rejected. */
  readonly longs?: 'bigint' | 'number' | undefined;
  /** The name of the Protobuf message, with or without its package. Default: the first message. */
  readonly message?: string | undefined;
  /** Whether decoded JSON is validated. */
  readonly validateOnRead?: boolean | undefined;
}

/** The data of one schema, without the magic byte and schema id. Its functions throw DataError. */
export interface NativeCodec {
  /** The name for the record name strategies. */
  readonly recordName: string | undefined;
  encode(value: unknown): Uint8Array;
  /**
   * Returns a function that decodes data that was written with this schema.
   *
   * @param reader a codec of the same format whose type the values get. Default: this codec.
   */
  decoder(reader?: this): (bytes: Uint8Array) => unknown;
  /** Adds the fields that a value of an older schema lacks. It may modify the value. */
  applyDefaults?(value: unknown): unknown;
}

/** Parses a schema. Throws if it is invalid. */
export type NativeFormat = new (source: SchemaSource, options: NativeOptions) => NativeCodec;

/** The range of an integer type, and its name for messages. */
export type IntegerRange = readonly [min: bigint, max: bigint, name: string];

export const INT32: IntegerRange = [-(2n ** 31n), 2n ** 31n - 1n, 'a 32-bit integer'];
export const INT64: IntegerRange = [-(2n ** 63n), 2n ** 63n - 1n, 'a 64-bit integer'];

/** Accepts a bigint or a safe integer in the range. */
export function requireInteger(value: unknown, [min, max, name]: IntegerRange): number | bigint {
  if (typeof value !== 'bigint' && !Number.isInteger(value)) throw mismatch(name, value);
  const integer = value as number | bigint;
  if (integer < min || integer > max) throw mismatch(name, value);
  if (typeof integer === 'bigint') return integer;
  // Adding 0 turns -0 into 0.
  if (Number.isSafeInteger(integer)) return integer + 0;
  throw new DataError(`The number ${integer} is not a safe integer and may be rounded. Pass a bigint.`);
}

/** Converts a decoded 64-bit integer to the type that `options.longs` selects. */
export function toLong(value: number | bigint, { longs }: NativeOptions): number | bigint {
  if (longs !== 'number') return BigInt(value);
  if (Number.isSafeInteger(Number(value))) return Number(value);
  throw new DataError(`The integer ${value} does not fit in a number. Use longs: 'bigint'.`);
}

export function requireFloat(value: unknown, type: 'float' | 'double'): number {
  if (typeof value !== 'number') throw mismatch('a number', value);
  if (type === 'float' && Number.isFinite(value) && !Number.isFinite(Math.fround(value)))
    throw new DataError(`A 32-bit float cannot hold ${describeValue(value)}.`);
  return value;
}

export function requireBoolean(value: unknown): boolean {
  if (typeof value !== 'boolean') throw mismatch('a boolean', value);
  return value;
}

export function requireString(value: unknown, expected = 'a string'): string {
  if (typeof value !== 'string') throw mismatch(expected, value);
  return value;
}

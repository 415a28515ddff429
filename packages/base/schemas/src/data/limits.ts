// Limits on the decoded size of one key or value. A few encoded bytes can declare billions of elements or
// digits, so the broker's limit on encoded size does not protect the worker.
//
// Invariant: a limit is checked before the memory is allocated. Exceeding a limit causes a DataError.

import { DataError } from './data-error.ts';

/** Maximum nesting of arrays, maps and structs. */
export const MAX_DEPTH = 200;
/** Maximum number of elements and fields, at all levels together. */
export const MAX_VALUES = 1_000_000;
/** Maximum number of digits of a number, and maximum magnitude of its scale or exponent. */
export const MAX_DIGITS = 1000;

/**
 * The minimum budget of decoded values for a record, regardless of its encoded size. Some values take no
 * bytes, such as Avro nulls and absent Protobuf fields.
 */
const BASE_VALUES = 4096;
const VALUES_PER_BYTE = 32;
const CHARACTERS_PER_VALUE = 32;

/** Throws a DataError if `depth` exceeds MAX_DEPTH. */
export function checkDepth(depth: number): void {
  if (depth > MAX_DEPTH) throw new DataError(`The value is nested more than ${MAX_DEPTH} levels deep.`);
}

/**
 * Counts the values that one record decodes to. The limit is proportional to the encoded size, so that a
 * batch of many small records is bounded too.
 */
export class ValueBudget {
  readonly #limit: number;
  #used = 0;

  /** @param encodedBytes the encoded size. Without it, the limit is MAX_VALUES. */
  constructor(encodedBytes = Infinity) {
    this.#limit = Math.min(MAX_VALUES, BASE_VALUES + VALUES_PER_BYTE * encodedBytes);
  }

  get used(): number {
    return this.#used;
  }

  /**
   * Charges the budget for `length` characters that are not in the encoded record, such as a field name or a
   * decimal's padding.
   */
  reserveText(length: number): void {
    this.reserve(Math.floor(length / CHARACTERS_PER_VALUE));
  }

  /** Charges the budget for `count` more values. Throws a DataError if the total exceeds the limit. */
  reserve(count: number): void {
    this.#used += count;
    if (this.#used > this.#limit)
      throw new DataError(
        `The value has more than ${this.#limit} elements and fields, which is the limit for its encoded size.`,
      );
  }
}

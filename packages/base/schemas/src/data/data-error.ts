// The error for a value that cannot be decoded, converted or stored exactly.
//
// Invariants:
// - A DataError is always caused by the record, so `errors.tolerance` applies and the record is never
//   retried.
// - The error message has a bounded length, regardless of the record's content.

import { MoldauError } from '@moldau/primitives';

const MAX_QUOTED_LENGTH = 100;
const MAX_PATH_STEPS = 12;

/**
 * A record's key or value cannot be decoded, converted or stored exactly. The equivalent in Kafka Connect is
 * `DataException`.
 */
export class DataError extends MoldauError {
  static {
    this.brand('DataError');
  }

  override readonly name = 'DataError';
  /** The message without the path. */
  readonly reason: string;
  /**
   * The field names and array indexes that lead to the offending value. Empty if the error concerns the whole
   * key or value.
   */
  readonly path: readonly (string | number)[];

  constructor(reason: string, options: ErrorOptions & { readonly path?: readonly (string | number)[] } = {}) {
    const { path = [] } = options;
    super('INVALID_DATA', path.length === 0 ? reason : `Field "${pathText(path)}": ${reason}`, options);
    this.reason = reason;
    this.path = path;
  }
}

/** Prepends a field name or an array index to the path of a DataError. Returns other errors unchanged. */
export function atField(step: string | number, error: unknown): unknown {
  if (!(error instanceof DataError)) return error;
  const path = [step, ...error.path];
  return new DataError(error.reason, error.cause === undefined ? { path } : { path, cause: error.cause });
}

/** Returns the error for a value of the wrong type. `expected` is a noun phrase, such as "a string". */
export function mismatch(expected: string, value: unknown): DataError {
  return new DataError(`Expected ${expected}, but found ${describeValue(value)}.`);
}

/** Returns a short description of any value, for error messages. */
export function describeValue(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(shorten(value));
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object' || value === null) return shorten(String(value));
  if (Array.isArray(value)) return 'an array';
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (value instanceof Date) return `the date ${value.toJSON() ?? '(invalid)'}`;
  if (value instanceof Map) return 'a map';
  // Importing ExactNumber would create an import cycle, so the class is recognized by its
  // `Symbol.toStringTag`.
  const isExactNumber = Object.prototype.toString.call(value) === '[object ExactNumber]';
  return isExactNumber ? shorten((value as { readonly digits: string }).digits) : 'an object';
}

function shorten(text: string): string {
  return text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH).toWellFormed()}...` : text;
}

function pathText(path: readonly (string | number)[]): string {
  const steps = path
    .slice(0, MAX_PATH_STEPS)
    .map((step, index) =>
      typeof step === 'number' ? `[${step}]` : `${index > 0 ? '.' : ''}${shorten(step)}`,
    );
  return `${steps.join('')}${path.length > MAX_PATH_STEPS ? '...' : ''}`;
}

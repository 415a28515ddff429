// Parses JSON without altering numbers. One scan checks the size limits, and finds the numbers that
// JSON.parse would alter. JSON.parse is several times faster than the lossless parser, so it reads a text
// with few such numbers too. Each of them is first replaced with a placeholder:
//
//     {"ts_ns":1767225600000000000,"price":1.50}    ->    {"ts_ns":1e20,"price":2e20}
//
// Invariants:
// - Both parsers give the same result, apart from numbers.
// - No other number can equal a placeholder, because every number beyond the safe range is replaced.
// - If a key is duplicated, its last value wins.

import { describeJsonError } from '@moldau/primitives';
import { parse } from 'lossless-json';
import { DataError } from './data-error.ts';
import { ExactNumber } from './exact-number.ts';
import { checkDepth, ValueBudget } from './limits.ts';

const decoder = new TextDecoder('utf-8', { fatal: true });

const QUOTE = 0x22;
const PLUS = 0x2b;
const COMMA = 0x2c;
const MINUS = 0x2d;
const DOT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const LOWER_E = 0x65;
const UPPER_E = 0x45;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** Every integer with at most this many digits fits in a `number` exactly. */
const SAFE_DIGITS = 15;
const MAX_SAFE_TEXT = String(Number.MAX_SAFE_INTEGER);
const MAX_PLACEHOLDERS = 64;
const PLACEHOLDER_UNIT = 1e20;
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

interface NumberToken {
  readonly start: number;
  readonly digits: string;
}

const onDuplicateKey = ({ newValue }: { readonly newValue: unknown }): unknown => newValue;

/**
 * Like JSON.parse, but a number becomes an ExactNumber if a `number` would not print as the same text, or if
 * it is outside the safe integer range.
 *
 * @throws DataError if the text is not JSON, or exceeds one of the limits in limits.ts
 */
export function parseJson(text: string): unknown {
  return parseJsonWith(text, parseJsonNumber);
}

/** Like parseJson(), with another conversion. It must agree with JSON.parse wherever parseJson() does. */
export function parseJsonWith(text: string, parseNumber: (text: string) => unknown): unknown {
  const inexact = scan(text);
  try {
    if (inexact.length === 0) return JSON.parse(text) as unknown;
    return (
      parseWithPlaceholders(text, inexact, parseNumber) ?? parse(text, null, { parseNumber, onDuplicateKey })
    );
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new DataError(`Invalid JSON: ${describeJsonError(error).slice(0, 200).toWellFormed()}`, {
      cause: error,
    });
  }
}

/** Returns undefined if the text is invalid or has too many such numbers. */
function parseWithPlaceholders(
  text: string,
  inexact: readonly NumberToken[],
  parseNumber: (text: string) => unknown,
): unknown {
  if (inexact.length > MAX_PLACEHOLDERS || !inexact.every(({ digits }) => JSON_NUMBER.test(digits)))
    return undefined;
  let replaced = '';
  let end = 0;
  for (const [index, { start, digits }] of inexact.entries()) {
    replaced += `${text.slice(end, start)}${index + 1}e20`;
    end = start + digits.length;
  }
  let parsed: unknown;
  try {
    parsed = JSON.parse(replaced + text.slice(end));
  } catch {
    // The message must quote the original text.
    return undefined;
  }
  const numbers = inexact.map(({ digits }) => parseNumber(digits));
  const root = { parsed };
  restoreNumbers(root, numbers);
  return root.parsed;
}

function restoreNumbers(container: Record<string, unknown>, numbers: readonly unknown[]): void {
  for (const key of Object.keys(container)) {
    const value = container[key];
    if (typeof value === 'object' && value !== null) restoreNumbers(value as typeof container, numbers);
    else if (typeof value === 'number' && value >= PLACEHOLDER_UNIT)
      container[key] = numbers[Math.round(value / PLACEHOLDER_UNIT) - 1];
  }
}

/**
 * Like parseJson(), but takes UTF-8 bytes.
 *
 * @throws DataError if the bytes are not valid UTF-8 JSON, or exceed a limit
 */
export function parseJsonBytes(bytes: Uint8Array): unknown {
  let text: string;
  try {
    text = decoder.decode(bytes);
  } catch (error) {
    throw new DataError('Invalid JSON: the bytes are not valid UTF-8.', { cause: error });
  }
  return parseJson(text);
}

/**
 * Converts the text of a JSON number to a `number`, or to an ExactNumber if a `number` would alter it.
 *
 * @throws DataError if the number has too many digits or too large an exponent
 */
export function parseJsonNumber(text: string): number | ExactNumber {
  return isPlainNumber(text) ? Number(text) : new ExactNumber(text);
}

function isPlainNumber(text: string): boolean {
  const number = Number(text);
  return Math.abs(number) <= Number.MAX_SAFE_INTEGER && String(number) === text;
}

/**
 * Checks the limits on nesting depth and value count, and returns the numbers that JSON.parse would alter, up
 * to one more than MAX_PLACEHOLDERS. Does not check the syntax.
 */
function scan(text: string): NumberToken[] {
  const inexact: NumberToken[] = [];
  let depth = 0;
  let values = 0;
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    if (code === QUOTE) index = endOfString(text, index);
    else if (code === COMMA) values++;
    else if (code === OPEN_BRACE || code === OPEN_BRACKET) {
      checkDepth(++depth);
      values++;
    } else if (code === CLOSE_BRACE || code === CLOSE_BRACKET) depth--;
    else if (inexact.length <= MAX_PLACEHOLDERS && (code === MINUS || isDigit(code))) {
      const start = index;
      while (isDigit(text.charCodeAt(index + 1))) index++;
      const integerEnd = index;
      while (isNumberPart(text.charCodeAt(index + 1))) index++;
      const isNatural = code !== MINUS && index === integerEnd;
      if (isNatural && index - start < SAFE_DIGITS) continue;
      const digits = text.slice(start, index + 1);
      const isExact = isNatural
        ? digits.length === MAX_SAFE_TEXT.length && digits <= MAX_SAFE_TEXT
        : isPlainNumber(digits);
      if (!isExact) inexact.push({ start, digits });
    }
  }
  new ValueBudget(text.length).reserve(values);
  return inexact;
}

function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}

function isDigit(code: number): boolean {
  return code >= ZERO && code <= NINE;
}

function isNumberPart(code: number): boolean {
  return (
    isDigit(code) || code === DOT || code === LOWER_E || code === UPPER_E || code === PLUS || code === MINUS
  );
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Formats a value for a message. Strings are returned unchanged, and other values as JSON. */
export function toDisplayText(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
}

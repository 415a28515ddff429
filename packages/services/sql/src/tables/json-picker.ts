// Reads some fields of a JSON object. It only checks the syntax of the others, which allocates nothing.
// Like SQL, it ignores the case of names.
//
// Invariant: if there is a result, parseJsonBytes() accepts the bytes and gives these fields the same values.
// For invalid or unusual input there is no result, and the caller uses that parser.

import { isUtf8 } from 'node:buffer';
import { parseJsonBytes, parseJsonNumber } from '@moldau/schemas/data/json';
import { MAX_DEPTH, MAX_VALUES } from '@moldau/schemas/data/limits';
import { setField } from '@moldau/schemas/data/schema';

interface Field {
  readonly name: string;
  readonly quoted: Uint8Array;
  /** Another field of the same length. */
  readonly next: Field | undefined;
}

/** Each `skip` function returns the position after its token, or this. It also accepts this as input. */
const FAILED = MAX_VALUES + 1;
const MAX_NUMBER_BYTES = 100;
const MAX_EXPONENT_DIGITS = 2;
const SAFE_DIGITS = 15;

const SPACE = 0x20;
const QUOTE = 0x22;
const PLUS = 0x2b;
const COMMA = 0x2c;
const MINUS = 0x2d;
const DOT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const UPPER_E = 0x45;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const LOWER_E = 0x65;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const MAX_ASCII = 0x7f;
const WHITESPACE = new Set(Buffer.from(' \t\n\r'));
/** By byte: 1 if it stands for itself in a string. */
const IS_PLAIN = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte >= SPACE && byte <= MAX_ASCII && byte !== QUOTE && byte !== BACKSLASH),
);
const LOWER_CASE = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte > MAX_ASCII ? byte : String.fromCharCode(byte).toLowerCase().charCodeAt(0),
);
const LITERALS = ['true', 'false', 'null'].map((text) => Buffer.from(text));
const ESCAPE = /^\\(?:["\\/bfnrt]|u[\dA-Fa-f]{4})/;
const MAX_ESCAPE_BYTES = 6;
/** Reusable arguments for String.fromCharCode(). */
const CODES_BY_LENGTH = Array.from({ length: 64 }, (_, length) => Array.from({ length }, () => 0));
const utf8 = new TextDecoder('utf-8', { ignoreBOM: true });

export class JsonPicker {
  readonly #fieldsByLength: (Field | undefined)[] = [];
  #picked: Record<string, unknown> = {};
  /** Describes the last string. */
  #hasEscape = false;

  constructor(names: readonly string[]) {
    for (const name of names) {
      const quoted = Buffer.from(JSON.stringify(name));
      this.#fieldsByLength[quoted.length] = { name, quoted, next: this.#fieldsByLength[quoted.length] };
    }
  }

  pick(bytes: Uint8Array): Record<string, unknown> | undefined {
    if (bytes[0] !== OPEN_BRACE || bytes.length > MAX_VALUES) return undefined;
    this.#picked = {};
    return skipSpace(bytes, this.#skipValue(bytes, 0, 0)) === bytes.length ? this.#picked : undefined;
  }

  #skipValue(bytes: Uint8Array, at: number, depth: number): number {
    const first = bytes[at]!;
    if (first === QUOTE) return this.#skipString(bytes, at);
    if (first <= NINE) return skipNumber(bytes, at);
    if (first === OPEN_BRACE) return this.#skipContainer(bytes, at, CLOSE_BRACE, depth + 1);
    if (first === OPEN_BRACKET) return this.#skipContainer(bytes, at, CLOSE_BRACKET, depth + 1);
    for (const literal of LITERALS) if (hasBytesAt(bytes, at, literal)) return at + literal.length;
    return FAILED;
  }

  #skipContainer(bytes: Uint8Array, start: number, close: number, depth: number): number {
    if (depth > MAX_DEPTH) return FAILED;
    let at = skipSpace(bytes, start + 1);
    if (bytes[at] === close) return at + 1;
    for (;;) {
      at = close === CLOSE_BRACE ? this.#skipMember(bytes, at, depth) : this.#skipValue(bytes, at, depth);
      if (bytes[at]! <= SPACE) at = skipSpace(bytes, at);
      if (bytes[at] !== COMMA) return bytes[at] === close ? at + 1 : FAILED;
      if (bytes[++at]! <= SPACE) at = skipSpace(bytes, at);
    }
  }

  #skipMember(bytes: Uint8Array, at: number, depth: number): number {
    const nameEnd = this.#skipString(bytes, at);
    const colon = bytes[nameEnd] === COLON ? nameEnd : skipSpace(bytes, nameEnd);
    if (bytes[colon] !== COLON || this.#hasEscape) return FAILED;
    const start = bytes[colon + 1]! > SPACE ? colon + 1 : skipSpace(bytes, colon + 1);
    const end = this.#skipValue(bytes, start, depth);
    if (depth > 1 || end === FAILED) return end;
    const name = this.#findName(bytes, at, nameEnd);
    if (name !== undefined) setField(this.#picked, name, this.#readValue(bytes, start, end));
    return end;
  }

  /** Returns the name as the record spells it, if the field is wanted. */
  #findName(bytes: Uint8Array, start: number, end: number): string | undefined {
    let isVariant = false;
    for (let field = this.#fieldsByLength[end - start]; field !== undefined; field = field.next) {
      if (hasBytesAt(bytes, start, field.quoted)) return field.name;
      isVariant ||= hasLettersAt(bytes, start, field.quoted);
    }
    return isVariant ? textAt(bytes, start + 1, end - 1) : undefined;
  }

  #skipString(bytes: Uint8Array, start: number): number {
    if (bytes[start] !== QUOTE) return FAILED;
    this.#hasEscape = false;
    let at = start + 1;
    while (IS_PLAIN[bytes[at] ?? 0] === 1) at++;
    return bytes[at] === QUOTE ? at + 1 : this.#skipEncodedString(bytes, start);
  }

  #skipEncodedString(bytes: Uint8Array, start: number): number {
    let allBits = 0;
    for (let at = start + 1, { length } = bytes; at < length; at++) {
      const byte = bytes[at]!;
      allBits |= byte;
      if (byte > QUOTE && byte !== BACKSLASH) continue;
      if (byte === QUOTE) return allBits <= MAX_ASCII || isUtf8(bytes.subarray(start, at)) ? at + 1 : FAILED;
      if (byte < SPACE) return FAILED;
      if (byte !== BACKSLASH) continue;
      if (!ESCAPE.test(textAt(bytes, at, at + MAX_ESCAPE_BYTES))) return FAILED;
      this.#hasEscape = true;
      at++;
    }
    return FAILED;
  }

  #readValue(bytes: Uint8Array, start: number, end: number): unknown {
    const first = bytes[start]!;
    if (first === QUOTE && !this.#hasEscape) return textAt(bytes, start + 1, end - 1);
    if (first === QUOTE || first > NINE) return parseJsonBytes(bytes.subarray(start, end));
    if (end - start > SAFE_DIGITS || skipDigits(bytes, start) !== end)
      return parseJsonNumber(textAt(bytes, start, end));
    let integer = 0;
    for (let at = start; at < end; at++) integer = integer * 10 + bytes[at]! - ZERO;
    return integer;
  }
}

function skipNumber(bytes: Uint8Array, start: number): number {
  let at = bytes[start] === MINUS ? start + 1 : start;
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at);
  if (bytes[at] === DOT) at = skipDigits(bytes, at + 1);
  if (bytes[at] === LOWER_E || bytes[at] === UPPER_E) {
    const exponent = bytes[at + 1] === PLUS || bytes[at + 1] === MINUS ? at + 2 : at + 1;
    at = skipDigits(bytes, exponent);
    if (at - exponent > MAX_EXPONENT_DIGITS) return FAILED;
  }
  return at - start > MAX_NUMBER_BYTES ? FAILED : at;
}

function skipDigits(bytes: Uint8Array, start: number): number {
  let at = start;
  while (bytes[at]! >= ZERO && bytes[at]! <= NINE) at++;
  return at === start ? FAILED : at;
}

function skipSpace(bytes: Uint8Array, start: number): number {
  let at = start;
  while (at < bytes.length && bytes[at]! <= SPACE && WHITESPACE.has(bytes[at]!)) at++;
  return at;
}

function hasBytesAt(bytes: Uint8Array, at: number, expected: Uint8Array): boolean {
  for (let index = 0; index < expected.length; index++)
    if (bytes[at + index] !== expected[index]) return false;
  return true;
}

function hasLettersAt(bytes: Uint8Array, at: number, expected: Uint8Array): boolean {
  for (let index = 0; index < expected.length; index++)
    if (LOWER_CASE[bytes[at + index]!] !== LOWER_CASE[expected[index]!]) return false;
  return true;
}

/** For short ASCII text, a native decoder costs more than the whole rest of a field. */
function textAt(bytes: Uint8Array, start: number, end: number): string {
  const codes = CODES_BY_LENGTH[end - start];
  if (codes !== undefined) {
    let allBits = 0;
    for (let at = start; at < end; at++) allBits |= codes[at - start] = bytes[at]!;
    if (allBits <= MAX_ASCII) return String.fromCharCode(...codes);
  }
  return utf8.decode(bytes.subarray(start, end));
}

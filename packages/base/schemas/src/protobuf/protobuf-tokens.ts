// The lexical level of the .proto language: tokens, string literals and numbers.
//
// Invariant: the time to read a text is linear in its length.

import { shortestFloat32 } from '../data/exact-number.ts';
import { InvalidSchemaError } from '../language.ts';

const IGNORED = /\s+|\/\/[^\n]*|\/\*.*?\*\//sy;
const TOKEN =
  /[A-Za-z_]\w*|0[xX]\w*|\.?\d(?:[eE][+-]|[\w.])*|"[^"\\\n]*(?:\\.[^"\\\n]*)*"|'[^'\\\n]*(?:\\.[^'\\\n]*)*'|[-+.,:;=(){}<>[\]]|\/(?!\*)/y;
const ESCAPE =
  /(\\(?:[0-7]{1,3}|[xX][\da-fA-F]{1,2}|(?:u[\da-fA-F]{4})(?:\\u[dD][c-fC-F][\da-fA-F]{2})?|U[\da-fA-F]{8}|.))/;
const ESCAPED_LETTERS = 'abfnrtv\\\'"?';
const ESCAPED_CHARACTERS = '\u0007\b\f\n\r\t\v\\\'"?';

export const IDENTIFIER = /^[A-Za-z_]\w*$/;

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A cursor over the tokens of a text. Its methods throw InvalidSchemaError with a line and a column. */
export class Tokens {
  /** The next token, or an empty string at the end of the text. */
  current = '';
  readonly #text: string;
  #start = 0;
  #previousEnd = 0;

  constructor(text: string) {
    this.#text = text;
    this.next();
  }

  /** Consumes and returns the current token. */
  next(): string {
    const token = this.current;
    const end = this.#start + token.length;
    this.#start = this.#skipIgnored(end);
    this.#previousEnd = end;
    TOKEN.lastIndex = this.#start;
    this.current = TOKEN.exec(this.#text)?.[0] ?? '';
    if (this.current === '' && this.#start < this.#text.length)
      this.fail('Found an invalid character, or a string or comment that does not end.');
    return token;
  }

  #skipIgnored(start: number): number {
    let position = start;
    for (IGNORED.lastIndex = start; IGNORED.test(this.#text);) position = IGNORED.lastIndex;
    return position;
  }

  /**
   * Returns the comments between the previous token and the current one. `trailing` starts on the line of the
   * previous token. `leading` precedes the current token without an empty line.
   */
  comments(): { trailing: string; leading: string } {
    const trailing: string[] = [];
    const leading: string[] = [];
    let isSameLine = this.#previousEnd > 0;
    for (IGNORED.lastIndex = this.#previousEnd; IGNORED.lastIndex < this.#start;) {
      const part = IGNORED.exec(this.#text)![0];
      if (part.startsWith('/')) (isSameLine ? trailing : leading).push(commentText(part));
      else if (part.includes('\n')) {
        isSameLine = false;
        if (part.indexOf('\n') < part.lastIndexOf('\n')) leading.length = 0;
      }
    }
    return { trailing: trailing.join('\n'), leading: leading.join('\n') };
  }

  /** Returns the token after the current one. */
  lookAhead(): string {
    TOKEN.lastIndex = this.#skipIgnored(this.#start + this.current.length);
    return TOKEN.exec(this.#text)?.[0] ?? '';
  }

  /** Consumes the current token if it equals `token`. */
  accept(token: string): boolean {
    if (this.current !== token) return false;
    this.next();
    return true;
  }

  expect(token: string): void {
    if (!this.accept(token)) this.unexpected(`"${token}"`);
  }

  unexpected(expected: string): never {
    const found =
      this.current === '' ? 'the end of the schema' : `"${this.current.slice(0, 50).toWellFormed()}"`;
    return this.fail(`Expected ${expected}, but found ${found}.`);
  }

  fail(message: string): never {
    const lines = this.#text.slice(0, this.#start).split('\n');
    throw new InvalidSchemaError(`Line ${lines.length}, column ${lines.at(-1)!.length + 1}: ${message}`);
  }

  identifier(): string {
    return IDENTIFIER.test(this.current) ? this.next() : this.unexpected('a name');
  }

  /** Reads a name such as `a.b.C` or `.a.b.C`. */
  qualifiedName(): string {
    let name = `${this.accept('.') ? '.' : ''}${this.identifier()}`;
    while (this.accept('.')) name += `.${this.identifier()}`;
    return name;
  }

  integer(min: number | bigint, max: number | bigint): bigint {
    const sign = this.accept('-') ? -1n : 1n;
    const value = parseInteger(this.current);
    if (value === undefined || sign * value < min || sign * value > max)
      this.unexpected(`an integer from ${min} to ${max}`);
    this.next();
    return sign * value;
  }

  float(): number {
    const sign = this.accept('-') ? -1 : 1;
    const token = this.current;
    const value = token === 'inf' ? Infinity : Number(parseInteger(token) ?? token);
    if (token !== 'inf' && token !== 'nan' && (!/^[\d.]/.test(token) || Number.isNaN(value)))
      this.unexpected('a number');
    this.next();
    return sign * value;
  }

  isString(): boolean {
    return this.current.startsWith('"') || this.current.startsWith("'");
  }

  /** Reads and concatenates adjacent string literals. */
  bytes(): Uint8Array {
    if (!this.isString()) this.unexpected('a string');
    const parts: Uint8Array[] = [];
    while (this.isString()) {
      parts.push(unescapeBytes(this.current.slice(1, -1)) ?? this.fail('The string has an invalid escape.'));
      this.next();
    }
    return Buffer.concat(parts);
  }

  string(): string {
    const bytes = this.bytes();
    try {
      return decoder.decode(bytes);
    } catch {
      return this.fail('The preceding string is not valid UTF-8.');
    }
  }

  /** Reads an option's value, which is in Protobuf's text format. Returns its source without comments. */
  optionValue(): string {
    if (this.current !== '{') {
      let text = this.accept('-') ? '-' : '';
      if (!/^[\w"']|^\.\d/.test(this.current)) this.unexpected('a value');
      if (!this.isString()) return text + this.next();
      while (this.isString()) text += `${this.next()} `;
      return text;
    }
    let text = '';
    let depth = 0;
    do {
      const separator = this.#start > this.#previousEnd ? ' ' : '';
      const token = this.next();
      if (token === '') this.unexpected('"}"');
      if (token === '{') depth++;
      if (token === '}') depth--;
      text += separator + token;
    } while (depth > 0);
    return text;
  }
}

function commentText(comment: string): string {
  if (comment.startsWith('//')) return comment.replace(/^\/+/, '').trim();
  const lines = comment.slice(2, -2).split('\n');
  return lines
    .map((line) => line.replace(/^\s*\**/, '').trim())
    .join('\n')
    .trim();
}

function parseInteger(token: string): bigint | undefined {
  if (/^0[0-7]{1,30}$/.test(token)) return BigInt(`0o${token}`);
  return /^(?:0|[1-9]\d{0,30}|0[xX][\da-fA-F]{1,30})$/.test(token) ? BigInt(token) : undefined;
}

/** Decodes the content of a string literal. Returns undefined if it has an invalid escape. */
export function unescapeBytes(text: string): Uint8Array | undefined {
  const parts = text
    .split(ESCAPE)
    .map((part, index) => (index % 2 === 0 ? Buffer.from(part) : decodeEscape(part.slice(1))));
  return parts.every((part) => part !== undefined) ? Buffer.concat(parts) : undefined;
}

function decodeEscape(escape: string): Uint8Array | undefined {
  if (/^[0-7]/.test(escape)) return Uint8Array.of(Number.parseInt(escape, 8));
  if (escape.length === 1) {
    const character = ESCAPED_CHARACTERS[ESCAPED_LETTERS.indexOf(escape)];
    return character === undefined ? undefined : Buffer.from(character);
  }
  const codes = escape
    .slice(1)
    .split('\\u')
    .map((digits) => Number.parseInt(digits, 16));
  if (/^x/i.test(escape)) return Uint8Array.from(codes);
  return codes[0]! > 0x10_ffff ? undefined : Buffer.from(String.fromCodePoint(...codes));
}

function escapeCharacter(character: string): string {
  const index = '\n\r\t"\'\\'.indexOf(character);
  return `\\${'nrt"\'\\'[index] ?? character.charCodeAt(0).toString(8).padStart(3, '0')}`;
}

/** Encodes bytes as the content of a string literal, as protoc does for `default_value`. */
export function escapeBytes(bytes: Uint8Array): string {
  return Buffer.from(bytes)
    .toString('latin1')
    .replaceAll(/[^ -~]|["'\\]/g, escapeCharacter);
}

export function quote(text: string): string {
  return `"${text.replaceAll(/[^ -~\u0080-\uffff]|["\\]/g, escapeCharacter)}"`;
}

/** Returns the shortest literal for a float or a double. */
export function floatText(value: number, isFloat32: boolean): string {
  const rounded = isFloat32 ? Math.fround(value) : value;
  if (Number.isNaN(rounded)) return 'nan';
  if (!Number.isFinite(rounded)) return rounded > 0 ? 'inf' : '-inf';
  if (Object.is(rounded, -0)) return '-0';
  return String(isFloat32 ? shortestFloat32(rounded) : rounded);
}

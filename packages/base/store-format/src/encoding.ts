// Encodes keys and values as text, for stores and internal topics. Applications need no serde for them.
//
//   key     s TEXT        a string, with control characters and code units from U+D7FF escaped
//           n HEX16       a number            i HEX32   a bigint of at most 128 bits
//           b HEX         bytes               o TEXT    any other value, with sorted properties
//           a (KEY ELEMENT_END)...   an array that is the key of a row, so that it sorts by its elements
//   value   JSON          if JSON represents it exactly
//           ~ TEXT        otherwise, in the format of devalue: undefined, NaN, bigint, Date, Map, Set, bytes
//
// Invariants:
// - A value is encoded exactly, or rejected. Only a Buffer's class is lost: it becomes a Uint8Array.
// - Equal keys have the same text. Strings, numbers, bigints and bytes sort like their text.
// - A key's text sorts the same in JavaScript and in SQLite, and never contains SEPARATOR.

import { MoldauError } from '@moldau/primitives';
import { parse, stringify } from 'devalue';

/** Joins the parts of a store key. It sorts before every character of an encoded key. */
export const SEPARATOR = '\u0001';
/** Sorts after every character of an encoded key or time. */
export const AFTER_ALL = '\uFFFD';
/** The length of an encoded time or sequence number. */
export const TIME_LENGTH = 11;

/** An encoded value. Most numbers need no text. */
export type Encoded = string | number;

/** Sorts after SEPARATOR, and before every character and escape of an element. */
const ELEMENT_END = '\u0002!';

// oxlint-disable-next-line no-control-regex -- these characters are escaped
const NEEDS_ESCAPE = /[\0-\u0002\uD7FF-\uFFFF]/;
const ALL_TO_ESCAPE = new RegExp(NEEDS_ESCAPE, 'g');
// oxlint-disable-next-line no-control-regex -- U+0002 starts an escape
const ESCAPED = /[\u0002\uD7FF]([\da-f]{4})/g;
const BIGINT_BIAS = 1n << 127n;
/** Deeper values take the slow path, which also handles cycles. */
const MAX_JSON_DEPTH = 64;
const float = Buffer.alloc(8);

/** @throws MoldauError if the key is not plain data */
export function encodeKey(key: unknown): string {
  if (typeof key === 'string') return `s${escape(key)}`;
  if (typeof key === 'number') {
    // Adding 0 turns -0 into 0.
    float.writeDoubleBE(key + 0);
    flipFloat(float[0]! >= 0x80);
    return `n${float.toString('hex')}`;
  }
  if (typeof key === 'bigint' && BigInt.asIntN(128, key) === key)
    return `i${(key + BIGINT_BIAS).toString(16).padStart(32, '0')}`;
  if (key instanceof Uint8Array) return `b${Buffer.from(key).toString('hex')}`;
  return `o${escape(String(encodeValue(sortProperties(key))))}`;
}

/** Like `encodeKey()`, for the rows that `range()` returns in order. */
export function encodeRowKey(key: unknown): string {
  if (!Array.isArray(key)) return encodeKey(key);
  let text = 'a';
  for (const element of key) text += encodeRowKey(element) + ELEMENT_END;
  return text;
}

/** @throws if the text is not an encoded key */
export function decodeKey(text: string): unknown {
  const rest = text.slice(1);
  switch (text[0]) {
    case 's':
      return unescape(rest);
    case 'n':
      float.write(rest, 'hex');
      flipFloat(float[0]! < 0x80);
      return float.readDoubleBE();
    case 'i':
      return BigInt(`0x${rest}`) - BIGINT_BIAS;
    case 'b':
      return new Uint8Array(Buffer.from(rest, 'hex'));
    case 'a':
      return decodeElement(text + ELEMENT_END, 0).value;
    case 'o':
      return decodeValue(unescape(rest));
    default:
      throw new TypeError('the key was not written by @moldau/streams');
  }
}

/** Converts inclusive bounds to the first key of a scan, and the key at which it stops. */
export function toKeyRange({
  from,
  to,
}: {
  readonly from?: unknown;
  readonly to?: unknown;
}): [first: string, end: string] {
  return [
    from === undefined ? '' : encodeRowKey(from),
    to === undefined ? AFTER_ALL : encodeRowKey(to) + SEPARATOR,
  ];
}

/** @throws MoldauError if the value is not plain data */
export function encodeValue(value: unknown): Encoded {
  if (isJson(value, 0)) return typeof value === 'number' ? value : JSON.stringify(value);
  try {
    const text = stringify(value, {
      // devalue would store the whole ArrayBuffer, which can be a fetch response.
      Bytes: (each: unknown) => each instanceof Uint8Array && [Buffer.from(each).toString('base64')],
    });
    return `~${text.replaceAll(/\p{Surrogate}/gu, (unit) => `\\u${unit.charCodeAt(0).toString(16)}`)}`;
  } catch (cause) {
    const { path = '' } = cause as { path?: string };
    throw new MoldauError(
      'INVALID_ARGUMENT',
      `cannot store value${path}. Use plain objects, arrays, primitives, Date, Map, Set and Uint8Array, ` +
        'and no functions, promises or instances of other classes',
      { cause },
    );
  }
}

/** Returns a new copy of the value. */
export function decodeValue(encoded: Encoded): unknown {
  if (typeof encoded === 'number') return encoded;
  if (encoded[0] !== '~') return JSON.parse(encoded);
  return parse(encoded.slice(1), {
    Bytes: ([base64]: [string]) => new Uint8Array(Buffer.from(base64, 'base64')),
  });
}

let lastTime = { time: 0, text: '0'.repeat(TIME_LENGTH) };

/** Encodes a time or a sequence number, so that the texts sort like the numbers. A negative time is 0. */
export function encodeTime(time: number): string {
  // Consecutive records usually fall into the same window.
  if (time !== lastTime.time) {
    const bounded = Math.min(Math.max(0, time), Number.MAX_SAFE_INTEGER);
    const high = Math.floor(bounded / 36 ** 5).toString(36);
    lastTime = { time, text: high.padStart(6, '0') + (bounded % 36 ** 5).toString(36).padStart(5, '0') };
  }
  return lastTime.text;
}

/** Decodes the time that starts at position `at`. */
export function decodeTime(text: string, at: number): number {
  return Number.parseInt(text.slice(at, at + TIME_LENGTH), 36);
}

/** Returns the element that starts at `start`, and the position after its ELEMENT_END. */
function decodeElement(text: string, start: number): { readonly value: unknown; readonly next: number } {
  if (text[start] !== 'a') {
    const end = text.indexOf(ELEMENT_END, start);
    if (end < 0) throw new TypeError('the array key is incomplete');
    return { value: decodeKey(text.slice(start, end)), next: end + ELEMENT_END.length };
  }
  const elements: unknown[] = [];
  let at = start + 1;
  while (!text.startsWith(ELEMENT_END, at)) {
    const { value, next } = decodeElement(text, at);
    elements.push(value);
    at = next;
  }
  return { value: elements, next: at + ELEMENT_END.length };
}

/** Converts between IEEE 754 and a form whose bytes sort like the numbers. */
function flipFloat(isNegative: boolean): void {
  if (isNegative) for (let at = 0; at < 8; at++) float[at]! ^= 0xff;
  else float[0]! ^= 0x80;
}

function escape(text: string): string {
  if (!NEEDS_ESCAPE.test(text)) return text;
  return text.replaceAll(
    ALL_TO_ESCAPE,
    (unit) => (unit < ' ' ? '\u0002' : '\uD7FF') + unit.charCodeAt(0).toString(16).padStart(4, '0'),
  );
}

function unescape(text: string): string {
  if (!NEEDS_ESCAPE.test(text)) return text;
  return text.replaceAll(ESCAPED, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value) && !Object.is(value, -0);
  if (depth === MAX_JSON_DEPTH) return false;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) if (!isJson(value[index], depth + 1)) return false;
    return true;
  }
  if (!isPlainObject(value)) return false;
  for (const name in value) if (!isJson(value[name], depth + 1)) return false;
  return true;
}

/** Returns the one form of all equal keys. Its objects have their properties in alphabetical order. */
export function sortProperties(value: unknown): unknown {
  // Adding 0 turns -0, which `Math.round(-0.2)` returns, into 0.
  if (typeof value === 'number') return value + 0;
  if (typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(sortProperties);
  // devalue would encode two references to one object differently from two equal objects.
  if (value instanceof Uint8Array) return value.subarray();
  if (value instanceof Date) return new Date(value);
  if (value instanceof Map || value instanceof Set)
    throw new MoldauError('INVALID_ARGUMENT', 'a key cannot contain a Map or a Set');
  // `querystring.parse()`, `Object.groupBy()` and the groups of a regular expression have no prototype.
  if (value === null || !(isPlainObject(value) || Object.getPrototypeOf(value) === null)) return value;
  const object = value as Record<string, unknown>;
  const names = Object.keys(object).filter((name) => object[name] !== undefined);
  return Object.fromEntries(names.sort().map((name) => [name, sortProperties(object[name])]));
}

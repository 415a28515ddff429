// Writes the length-prefixed fields of a record: key, value and headers. All record writers share these
// functions. See record-writer.ts for the layout.
//
// Invariants: each `write…` function writes exactly the number of bytes that the matching `…Size` function
// computes. Each `write…` function returns the end position.

import { varintSize, writeVarint } from './varint.ts';

export interface RecordHeader {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/** Up to this many bytes, a loop is faster than `set`. */
const SHORT_FIELD = 24;
const MAX_CACHED_KEYS = 256;
const MAX_CACHED_KEY_LENGTH = 128;

/** Most records repeat a few header keys. */
const encodedKeys = new Map<string, Uint8Array>();

/** Returns the encoded size of a key or value, including its length prefix. Null takes one byte. */
export function fieldSize(field: Uint8Array | null): number {
  return field === null ? 1 : varintSize(field.length) + field.length;
}

/** Returns the encoded size of the headers, including their count. */
export function headersSize(headers: readonly RecordHeader[]): number {
  let size = varintSize(headers.length);
  for (const { key, value } of headers) size += fieldSize(encodeKey(key)) + fieldSize(value);
  return size;
}

/** Writes a key or value. */
export function writeField(bytes: Uint8Array, at: number, field: Uint8Array | null): number {
  if (field === null) return writeVarint(bytes, at, -1);
  const size = field.length;
  const start = writeVarint(bytes, at, size);
  if (size > SHORT_FIELD) bytes.set(field, start);
  else for (let index = 0; index < size; index++) bytes[start + index] = field[index]!;
  return start + size;
}

export function writeHeaders(bytes: Uint8Array, at: number, headers: readonly RecordHeader[]): number {
  let end = writeVarint(bytes, at, headers.length);
  for (const { key, value } of headers) {
    end = writeField(bytes, end, encodeKey(key));
    end = writeField(bytes, end, value);
  }
  return end;
}

/** A lone surrogate is encoded as U+FFFD. */
function encodeKey(key: string): Uint8Array {
  const cached = encodedKeys.get(key);
  if (cached !== undefined) return cached;
  const bytes = Buffer.from(key);
  if (encodedKeys.size === MAX_CACHED_KEYS) encodedKeys.clear();
  if (key.length <= MAX_CACHED_KEY_LENGTH) encodedKeys.set(key, bytes);
  return bytes;
}

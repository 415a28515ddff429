// Writes the length-prefixed fields of a record: key, value and headers. All record writers share these
// functions. See record-writer.ts for the layout.
//
// Invariants: each `write…` function writes exactly the number of bytes that its `…Size` function returns,
// and returns the end position.

import { utf8Size, writeUtf8 } from './utf8.ts';
import { varintSize, writeVarint } from './varint.ts';

export interface RecordHeader {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/** Up to this many bytes, a loop is faster than `set`. */
const SHORT_FIELD = 24;

/** Returns the encoded size of a key or value, including its length prefix. Null takes one byte. */
export function fieldSize(field: Uint8Array | null): number {
  return field === null ? 1 : varintSize(field.length) + field.length;
}

/** Returns the encoded size of the headers, including their count. */
export function headersSize(headers: readonly RecordHeader[]): number {
  let size = varintSize(headers.length);
  for (const { key, value } of headers) {
    const keySize = utf8Size(key);
    size += varintSize(keySize) + keySize + fieldSize(value);
  }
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
    end = writeUtf8(bytes, writeVarint(bytes, end, utf8Size(key)), key);
    end = writeField(bytes, end, value);
  }
  return end;
}

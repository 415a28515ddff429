// Writes the length-prefixed fields of a record: key, value and headers. All record writers share these
// functions. See record-writer.ts for the layout.
//
// Invariants: each `write…` function writes exactly the number of bytes that the matching `…Size` function
// computes. Each `write…` function returns the end position.

import { varintSize, writeVarint } from './varint.ts';

/** The encoder for header keys. It encodes into the output buffer, without an allocation per string. */
const encoder = new TextEncoder();

/** Returns the UTF-8 length of `text`. A lone surrogate counts as U+FFFD, which is how it is encoded. */
export function utf8Size(text: string): number {
  let size = text.length;
  for (let index = 0; index < text.length; index++) {
    const codeUnit = text.charCodeAt(index);
    if (codeUnit < 0x80) continue;
    if (codeUnit < 0x800) size += 1;
    else if (isSurrogatePair(text, index, codeUnit)) {
      size += 2;
      index++;
    } else size += 2;
  }
  return size;
}

function isSurrogatePair(text: string, index: number, codeUnit: number): boolean {
  return codeUnit >= 0xd800 && codeUnit < 0xdc00 && (text.charCodeAt(index + 1) & 0xfc00) === 0xdc00;
}

/** Writes `text` and returns the end position. The buffer must have space for `utf8Size(text)` bytes. */
export function writeUtf8(bytes: Uint8Array, at: number, text: string): number {
  return at + encoder.encodeInto(text, bytes.subarray(at)).written;
}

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

// Decodes record headers lazily from bytes that `RecordCursor` has validated. See record-writer.ts for the
// layout.

import { decodeUtf8 } from '../text.ts';
import { RecordError } from './record-error.ts';
import type { RecordHeader } from './record-writer.ts';

/**
 * Maximum number of headers in one record. The format itself has no limit. But an empty header takes 2 bytes
 * before compression and more than 100 bytes of heap once decoded. Without a limit, a compressed batch of a
 * few kilobytes could exhaust the heap of every consumer.
 */
export const MAX_RECORD_HEADERS = 65_536;

/**
 * Decodes `count` headers from `bytes`, which must come from `RecordCursor.headerBytes`. The header values
 * are views of `bytes`.
 * @throws RecordError if `count` exceeds MAX_RECORD_HEADERS
 */
export function readRecordHeaders(bytes: Uint8Array, count: number): RecordHeader[] {
  if (count > MAX_RECORD_HEADERS)
    throw new RecordError(`the record has ${count} headers, and the limit is ${MAX_RECORD_HEADERS}`);
  const headers: RecordHeader[] = [];
  const field = new FieldCursor(bytes);
  for (let index = 0; index < count; index++) {
    field.next();
    const key = field.text();
    field.next();
    headers.push({ key, value: field.isNull ? null : bytes.subarray(field.start, field.end) });
  }
  return headers;
}

/**
 * Returns the value of the last header with this name as text, or undefined if it is absent or null. It
 * creates no views, which cost more than the decoding of a short header.
 */
export function readRecordHeaderText(bytes: Uint8Array, count: number, name: string): string | undefined {
  const field = new FieldCursor(bytes);
  let text: string | undefined;
  for (let index = 0; index < count; index++) {
    field.next();
    const isMatch = field.equals(name);
    field.next();
    if (isMatch) text = field.isNull ? undefined : field.text();
  }
  return text;
}

/** Visits the keys and the values of encoded headers in turn. */
class FieldCursor {
  start = 0;
  end = 0;
  isNull = false;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  next(): void {
    let at = this.end;
    let zigzag = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.#bytes[at++]!;
      zigzag |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    const size = (zigzag >>> 1) ^ -(zigzag & 1);
    this.isNull = size < 0;
    this.start = at;
    this.end = at + Math.max(0, size);
  }

  text(): string {
    return decodeUtf8(this.#bytes, this.start, this.end);
  }

  equals(text: string): boolean {
    for (let at = this.start; at < this.end; at++) {
      const byte = this.#bytes[at]!;
      if (byte >= 0x80) return this.text() === text;
      if (byte !== text.charCodeAt(at - this.start)) return false;
    }
    return this.end - this.start === text.length;
  }
}

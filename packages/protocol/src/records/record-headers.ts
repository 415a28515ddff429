// Decodes record headers lazily from bytes that `RecordCursor` has validated. See record-writer.ts for the
// layout.

import { RecordError } from './record-error.ts';
import type { RecordHeader } from './record-writer.ts';

/**
 * Maximum number of headers in one record. The format itself has no limit. But an empty header takes 2 bytes
 * before compression and more than 100 bytes of heap once decoded. Without a limit, a compressed batch of a
 * few kilobytes could exhaust the heap of every consumer.
 */
export const MAX_RECORD_HEADERS = 65_536;

const decoder = new TextDecoder();

/**
 * Decodes `count` headers from `bytes`, which must come from `RecordCursor.headerBytes`. The header values
 * are views of `bytes`.
 * @throws RecordError if `count` exceeds MAX_RECORD_HEADERS
 */
export function readRecordHeaders(bytes: Uint8Array, count: number): RecordHeader[] {
  if (count > MAX_RECORD_HEADERS)
    throw new RecordError(`the record has ${count} headers, and the limit is ${MAX_RECORD_HEADERS}`);
  const headers: RecordHeader[] = [];
  let at = 0;
  const readVarint = (): number => {
    let zigzag = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = bytes[at++]!;
      zigzag |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    return (zigzag >>> 1) ^ -(zigzag & 1);
  };
  for (let index = 0; index < count; index++) {
    const keySize = readVarint();
    const key = decoder.decode(bytes.subarray(at, at + keySize));
    at += keySize;
    const valueSize = readVarint();
    if (valueSize < 0) headers.push({ key, value: null });
    else {
      headers.push({ key, value: bytes.subarray(at, at + valueSize) });
      at += valueSize;
    }
  }
  return headers;
}

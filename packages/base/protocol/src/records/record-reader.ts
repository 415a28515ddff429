// Reads the records of one batch without copying. Keys, values and header values are views of the batch or of
// its decompressed content. See record-writer.ts for the layout.
//
// A `RecordCursor` allocates only for the fields that the caller accesses. Compaction, for example, pays only
// for the keys, and a timestamp search allocates nothing. `readRecords` returns plain objects instead.
// Invariants, for any batch that has passed `checkBatch`:
// - Either the records are well-formed and fill the batch exactly, or RecordError or CompressionError is
//   thrown.
// - The decompressed records take at most `maxDecompressedSize` bytes.

import { decompress, decompressAsync, MAX_DECOMPRESSED_SIZE } from '../compression/compression.ts';
import {
  RECORD_BATCH_OVERHEAD,
  batchBaseOffset,
  batchBaseTimestamp,
  batchCodecId,
  batchLastOffset,
  batchMaxTimestamp,
  batchRecordCount,
  batchSizeInBytes,
  batchTimestampType,
} from './batch-header.ts';
import { RecordError } from './record-error.ts';
import { readRecordHeaders } from './record-headers.ts';
import type { RecordHeader } from './record-writer.ts';

/**
 * A decoded record. Its byte fields are views, so they keep the batch buffer alive and reflect changes to
 * that buffer.
 */
export interface RecordView {
  readonly offset: number;
  /**
   * The record's timestamp in milliseconds since the Unix epoch, or -1 if not set. With LogAppendTime, this
   * is the max timestamp of the batch.
   */
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

export interface ReadOptions {
  /** The maximum decompressed size of the records, in bytes. Defaults to MAX_DECOMPRESSED_SIZE. */
  readonly maxDecompressedSize?: number;
}

const NO_HEADERS: readonly RecordHeader[] = [];

/** Iterates over the records of a batch. Call `next` to move to the first record. */
export class RecordCursor {
  /** The offset of the current record. */
  offset = -1;
  timestamp = -1;
  headerCount = 0;

  readonly #bytes: Uint8Array;
  readonly #end: number;
  readonly #count: number;
  readonly #baseOffset: number;
  readonly #lastOffset: number;
  readonly #baseTimestamp: number;
  /** With LogAppendTime, the timestamp of all records. */
  readonly #logAppendTime: number | undefined;
  #recordsRead = 0;
  /** The read position. */
  #at: number;
  /** The start of the current record. */
  #recordAt = 0;
  #recordEnd = 0;
  #afterTimestamp = 0;
  #keyAt = 0;
  #keySize = -1;
  #valueAt = 0;
  #valueSize = -1;
  #headersAt = 0;

  /**
   * Use `openBatch` instead of this constructor. `records[recordsAt, recordsEnd)` holds the decompressed
   * records.
   */
  constructor(batch: Uint8Array, at: number, records: Uint8Array, recordsAt: number, recordsEnd: number) {
    this.#bytes = records;
    this.#at = recordsAt;
    this.#end = recordsEnd;
    this.#count = batchRecordCount(batch, at);
    this.#baseOffset = batchBaseOffset(batch, at);
    this.#lastOffset = batchLastOffset(batch, at);
    this.#baseTimestamp = batchBaseTimestamp(batch, at);
    this.#logAppendTime =
      batchTimestampType(batch, at) === 'LogAppendTime' ? batchMaxTimestamp(batch, at) : undefined;
  }

  /**
   * Advances to the next record. Returns false after the last one.
   *
   * @throws RecordError
   */
  next(): boolean {
    if (!this.#readRecordPrefix()) return false;
    const end = this.#recordEnd;
    this.#keySize = this.#readFieldSize(end, 'key');
    this.#keyAt = this.#at;
    if (this.#keySize > 0) this.#at += this.#keySize;
    this.#valueSize = this.#readFieldSize(end, 'value');
    this.#valueAt = this.#at;
    if (this.#valueSize > 0) this.#at += this.#valueSize;
    this.#skipHeaders(end);
    if (this.#at !== end) throw this.#error(`${end - this.#at} unexpected bytes after the last header`);
    this.#recordsRead++;
    return true;
  }

  /**
   * Like `next`, but updates only `offset` and `timestamp`. It does not parse the rest of the record, which
   * is slow for a record with millions of headers. Do not read the key, value or headers after this call.
   * @throws RecordError
   */
  nextTimestamp(): boolean {
    if (!this.#readRecordPrefix()) return false;
    this.#at = this.#recordEnd;
    this.#recordsRead++;
    return true;
  }

  /**
   * Reads the fields of the next record up to and including its offset delta. Returns false after the last
   * record.
   */
  #readRecordPrefix(): boolean {
    if (this.#recordsRead === this.#count) {
      if (this.#at !== this.#end)
        throw this.#error(`${this.#end - this.#at} unexpected bytes after the last record`);
      return false;
    }
    this.#recordAt = this.#at;
    const size = this.#varint(this.#end);
    if (size < 0 || size > this.#end - this.#at) throw this.#error(`invalid record size ${size}`);
    const end = this.#at + size;
    this.#recordEnd = end;
    // The record starts with an attributes byte. Skip it, because no bits are defined and Kafka ignores it
    // too.
    if (size === 0) throw this.#error('invalid record size 0');
    this.#at++;
    const timestamp = this.#baseTimestamp + this.#varlong(end);
    this.#afterTimestamp = this.#at;
    this.timestamp = this.#logAppendTime ?? timestamp;
    if (!Number.isSafeInteger(timestamp)) throw this.#error(`invalid timestamp ${timestamp}`);
    const offset = this.#baseOffset + this.#varint(end);
    if (
      offset > this.#lastOffset ||
      offset < this.#baseOffset ||
      (this.#recordsRead > 0 && offset <= this.offset)
    ) {
      throw this.#error(`invalid offset ${offset}`);
    }
    this.offset = offset;
    return true;
  }

  get key(): Uint8Array | null {
    return this.#keySize < 0 ? null : this.#view(this.#keyAt, this.#keySize);
  }

  get value(): Uint8Array | null {
    return this.#valueSize < 0 ? null : this.#view(this.#valueAt, this.#valueSize);
  }

  /** The encoded headers of the current record, for `readRecordHeaders`. */
  get headerBytes(): Uint8Array {
    return this.#view(this.#headersAt, this.#recordEnd - this.#headersAt);
  }

  /** The encoded current record, including its length prefix. */
  get raw(): Uint8Array {
    return this.#bytes.subarray(this.#recordAt, this.#recordEnd);
  }

  /** The length of `raw`. */
  get sizeInBytes(): number {
    return this.#recordEnd - this.#recordAt;
  }

  /** The part of `raw` after the timestamp: offset delta, key, value and headers. */
  get rawAfterTimestamp(): Uint8Array {
    return this.#bytes.subarray(this.#afterTimestamp, this.#recordEnd);
  }

  get hasKey(): boolean {
    return this.#keySize >= 0;
  }

  get hasValue(): boolean {
    return this.#valueSize >= 0;
  }

  get headers(): readonly RecordHeader[] {
    return this.headerCount === 0 ? NO_HEADERS : readRecordHeaders(this.headerBytes, this.headerCount);
  }

  /**
   * Returns the value of the last header whose key is `key`, or undefined if there is none. Unlike `headers`,
   * it decodes no header.
   */
  findHeader(key: Uint8Array): Uint8Array | null | undefined {
    const end = this.#recordEnd;
    let foundAt = -1;
    let foundSize = -1;
    this.#at = this.#headersAt;
    for (let index = 0; index < this.headerCount; index++) {
      const keySize = this.#varint(end);
      let matches = keySize === key.length;
      for (let at = 0; matches && at < keySize; at++) matches = this.#bytes[this.#at + at] === key[at];
      this.#at += keySize;
      const valueSize = this.#varint(end);
      if (matches) {
        foundAt = this.#at;
        foundSize = valueSize;
      }
      if (valueSize > 0) this.#at += valueSize;
    }
    if (foundAt < 0) return undefined;
    return foundSize < 0 ? null : this.#view(foundAt, foundSize);
  }

  /** Calls `read` with the position of the key. It allocates no view. A null key has the size -1. */
  readKey<T>(read: (bytes: Uint8Array, at: number, size: number) => T): T {
    return read(this.#bytes, this.#keyAt, this.#keySize);
  }

  /** Calls `read` with the position of the value. It allocates no view. A null value has the size -1. */
  readValue<T>(read: (bytes: Uint8Array, at: number, size: number) => T): T {
    return read(this.#bytes, this.#valueAt, this.#valueSize);
  }

  /**
   * Folds the positions of the headers into a number. It allocates no view. A null value has the size -1.
   */
  foldHeaders(
    initial: number,
    visit: (
      result: number,
      bytes: Uint8Array,
      keyAt: number,
      keySize: number,
      valueAt: number,
      valueSize: number,
    ) => number,
  ): number {
    const end = this.#recordEnd;
    let result = initial;
    this.#at = this.#headersAt;
    for (let index = 0; index < this.headerCount; index++) {
      const keySize = this.#varint(end);
      const keyAt = this.#at;
      this.#at += keySize;
      const valueSize = this.#varint(end);
      result = visit(result, this.#bytes, keyAt, keySize, this.#at, valueSize);
      if (valueSize > 0) this.#at += valueSize;
    }
    return result;
  }

  /** Returns true if the key or value starts with `prefix`. It allocates no view. */
  startsWith(part: 'key' | 'value', prefix: Uint8Array): boolean {
    const start = part === 'key' ? this.#keyAt : this.#valueAt;
    if ((part === 'key' ? this.#keySize : this.#valueSize) < prefix.length) return false;
    for (let at = 0; at < prefix.length; at++) if (this.#bytes[start + at] !== prefix[at]) return false;
    return true;
  }

  /**
   * Returns a view of the record bytes. The view is a plain Uint8Array even if the input is a Buffer.
   * Creating it this way is a third faster than calling `subarray`.
   */
  #view(at: number, size: number): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, size);
  }

  #skipHeaders(end: number): void {
    const count = this.#varint(end);
    // A header takes at least 2 bytes.
    if (count < 0 || count * 2 > end - this.#at) throw this.#error(`invalid header count ${count}`);
    this.headerCount = count;
    this.#headersAt = this.#at;
    for (let index = 0; index < count; index++) {
      const keySize = this.#readFieldSize(end, 'header key');
      if (keySize < 0) throw this.#error('null header key');
      this.#at += keySize;
      const valueSize = this.#readFieldSize(end, 'header value');
      if (valueSize > 0) this.#at += valueSize;
    }
  }

  /** Reads a field length and checks it against `end`. A negative length means null. */
  #readFieldSize(end: number, fieldName: string): number {
    const size = this.#varint(end);
    if (size > end - this.#at)
      throw this.#error(`${fieldName} length ${size} exceeds the remaining ${end - this.#at} bytes`);
    return size;
  }

  #varint(end: number): number {
    const bytes = this.#bytes;
    let at = this.#at;
    let zigzag = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      if (at >= end) throw this.#error('truncated varint');
      const byte = bytes[at++]!;
      zigzag |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        if (shift === 28 && byte > 0x0f) throw this.#error('varint exceeds 32 bits');
        this.#at = at;
        return (zigzag >>> 1) ^ -(zigzag & 1);
      }
    }
    throw this.#error('varint is longer than 5 bytes');
  }

  #varlong(end: number): number {
    const bytes = this.#bytes;
    let at = this.#at;
    let byte = at < end ? bytes[at++]! : -1;
    const negative = (byte & 1) === 1;
    // Zigzag stores -n as n - 1. Adding the 1 here lets the limit below reject -2^53.
    let magnitude = ((byte & 0x7f) >> 1) + (byte & 1);
    for (let scale = 64; byte >= 0x80; scale *= 128) {
      byte = at < end ? bytes[at++]! : -1;
      magnitude += (byte & 0x7f) * scale;
      if (magnitude > Number.MAX_SAFE_INTEGER) throw this.#error('varlong exceeds 53 bits');
      if (at - this.#at > 10) throw this.#error('varlong is longer than 10 bytes');
    }
    if (byte === -1) throw this.#error('truncated varlong');
    this.#at = at;
    return negative ? -magnitude : magnitude;
  }

  #error(detail: string): RecordError {
    return new RecordError(
      `record ${this.#recordsRead} of ${this.#count} in the batch at offset ${this.#baseOffset}: ${detail} at byte ${this.#at}`,
    );
  }
}

/**
 * Returns a cursor over the batch at `at`, decompressing it if necessary.
 *
 * @throws CompressionError
 */
export function openBatch(bytes: Uint8Array, at = 0, options: ReadOptions = {}): RecordCursor {
  const end = at + batchSizeInBytes(bytes, at);
  const start = at + RECORD_BATCH_OVERHEAD;
  const codec = batchCodecId(bytes, at);
  // An empty batch can specify a codec although it has no compressed data.
  if (codec === 0 || (start === end && batchRecordCount(bytes, at) === 0))
    return new RecordCursor(bytes, at, bytes, start, end);
  const maxSize = options.maxDecompressedSize ?? MAX_DECOMPRESSED_SIZE;
  const records = decompress(codec, bytes.subarray(start, end), maxSize);
  return new RecordCursor(bytes, at, records, 0, records.length);
}

/**
 * Like `openBatch`, but decompression does not block the event loop for long. Rejects with CompressionError.
 */
export async function openBatchAsync(
  bytes: Uint8Array,
  at = 0,
  options: ReadOptions = {},
): Promise<RecordCursor> {
  const codec = batchCodecId(bytes, at);
  if (codec === 0 || batchRecordCount(bytes, at) === 0) return openBatch(bytes, at, options);
  const body = bytes.subarray(at + RECORD_BATCH_OVERHEAD, at + batchSizeInBytes(bytes, at));
  const records = await decompressAsync(codec, body, options.maxDecompressedSize);
  return new RecordCursor(bytes, at, records, 0, records.length);
}

/**
 * Lazily yields the records of a batch as objects.
 *
 * @throws RecordError or CompressionError
 */
export function* readRecords(
  bytes: Uint8Array,
  at = 0,
  options: ReadOptions = {},
): Generator<RecordView, void, void> {
  const cursor = openBatch(bytes, at, options);
  while (cursor.next()) {
    yield {
      offset: cursor.offset,
      timestamp: cursor.timestamp,
      key: cursor.key,
      value: cursor.value,
      headers: cursor.headers,
    };
  }
}

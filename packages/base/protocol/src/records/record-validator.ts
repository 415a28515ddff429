// Validates that the records of a batch match its header. It skips over keys and values by their length
// fields, without allocating or copying. The decompressed records can arrive in chunks that are split
// anywhere. See record-writer.ts for the layout.
//
//   [ record ][ record ][ rec | ord ][ record ]        complete records: `#fastPath`, the hot loop
//                           ^ chunk boundary           anything else: `#slowPath`, a resumable state machine
//
// Only `#slowPath` reports errors. `#fastPath` stops before any record that it cannot prove valid.
//
// Invariants, for any input:
// - If `finish` returns, `RecordCursor` can read all records without an error, and their offset deltas are 0,
//   1, 2 and so on.
// - Memory use is constant.
import { MAX_INT32 } from '../int32.ts';
import { NO_TIMESTAMP, batchBaseTimestamp, batchRecordCount } from './batch-header.ts';
import { RecordError } from './record-error.ts';
import { MAX_RECORD_HEADERS } from './record-headers.ts';

/** The rule in `RecordRules` that a well-formed record violates. */
export type RecordViolation = 'no-key' | 'too-old' | 'too-new';

/** The rules that each record must meet. */
export interface RecordRules {
  readonly requiresKey: boolean;
  /**
   * The allowed timestamp range, in ms. A missing timestamp (-1) is always allowed. A timestamp that is not a
   * safe integer is always outside the range.
   */
  readonly minAllowedTimestamp: number;
  readonly maxAllowedTimestamp: number;
  /**
   * The maximum size of a record body in bytes (`max.decompressed.message.bytes`). A larger record causes a
   * RecordError. Unlimited by default.
   */
  readonly maxRecordBytes?: number;
  /** Called for each record that violates a rule. `index` starts at 0. */
  onViolation(index: number, violation: RecordViolation, timestamp: number): void;
}

/** One byte each for size, attributes, timestamp, offset, key length, value length and header count. */
const MIN_RECORD_SIZE = 7;

/**
 * The states of the slow path, each named after the next expected field. HEADER_KEY and HEADER_VALUE repeat
 * for each header.
 */
const SIZE = 0;
const ATTRIBUTES = 1;
const TIMESTAMP = 2;
const OFFSET = 3;
const KEY = 4;
const VALUE = 5;
const HEADER_COUNT = 6;
const HEADER_KEY = 7;
const HEADER_VALUE = 8;
const RECORD_END = 9;

/**
 * A record with at least this many headers counts towards MAX_BATCH_HEADERS. Such a record never takes the
 * fast path.
 */
const MANY_HEADERS = 64;
/**
 * Maximum total number of headers in one batch. Only records with at least MANY_HEADERS headers count towards
 * this limit.
 */
const MAX_BATCH_HEADERS = 1_048_576;

const MIN_INT32 = -(2 ** 31);
/** The maximum encoded sizes of int32 and int64, in bytes. */
const MAX_VARINT_SIZE = 5;
const MAX_VARLONG_SIZE = 10;

export class RecordValidator {
  readonly #count: number;
  readonly #baseTimestamp: number;
  readonly #rules: RecordRules;
  readonly #minAllowedTimestamp: number;
  readonly #maxAllowedTimestamp: number;
  readonly #maxRecordBytes: number;
  #maxTimestamp = NO_TIMESTAMP;
  /** The number of records validated so far. */
  #recordsRead = 0;
  #batchHeaderCount = 0;

  // The state of the record that the slow path is parsing. It is kept between chunks.
  #state = SIZE;
  /** The remaining bytes of the current key or value. */
  #bytesToSkip = 0;
  /** The remaining bytes of the current record, including `#bytesToSkip`. */
  #recordBytesLeft = 0;
  #headersLeft = 0;
  #timestamp = NO_TIMESTAMP;
  #hasKey = false;
  /** The state of the current varint: the number of bytes read, and the sign and magnitude so far. */
  #varintBytes = 0;
  #negative = false;
  #magnitude = 0;
  #scale = 1;

  /** @param at the start of a batch that has passed `checkBatchHeader` */
  constructor(batch: Uint8Array, at: number, rules: RecordRules) {
    this.#count = batchRecordCount(batch, at);
    this.#baseTimestamp = batchBaseTimestamp(batch, at);
    this.#rules = rules;
    this.#maxRecordBytes = rules.maxRecordBytes ?? MAX_INT32;
    this.#minAllowedTimestamp = Math.max(rules.minAllowedTimestamp, Number.MIN_SAFE_INTEGER);
    this.#maxAllowedTimestamp = Math.min(rules.maxAllowedTimestamp, Number.MAX_SAFE_INTEGER);
  }

  /** The highest timestamp seen so far, in ms, or -1 if no record has one. */
  get maxTimestamp(): number {
    return this.#maxTimestamp;
  }

  /**
   * Validates the next chunk of records, `bytes[at, end)`.
   *
   * @throws RecordError if the records do not match the header. The validator is unusable afterwards.
   */
  push(bytes: Uint8Array, at: number, end: number): void {
    while (at < end) {
      if (this.#state === SIZE && this.#varintBytes === 0) {
        at = this.#fastPath(bytes, at, end);
        if (at === end) return;
        if (this.#recordsRead === this.#count) throw this.#error('unexpected bytes after the last record');
      }
      at = this.#slowPath(bytes, at, end);
    }
  }

  /**
   * Signals the end of the input.
   *
   * @throws RecordError if records are missing
   */
  finish(): void {
    if (this.#recordsRead !== this.#count) throw this.#error('the batch ends before this record is complete');
  }

  /**
   * Skips records that are complete within the chunk and clearly valid. Returns the position of the first
   * record that it does not skip.
   *
   * Varints of up to 4 bytes are decoded without a helper function, because a function call doubles the run
   * time. The continuation bit of the last byte read stays in the accumulated value, so comparing that value
   * with a threshold shows whether another byte follows.
   */
  #fastPath(bytes: Uint8Array, at: number, end: number): number {
    const count = this.#count;
    // Compare timestamps as deltas from the base timestamp.
    const minAllowedDelta = this.#minAllowedTimestamp - this.#baseTimestamp;
    const maxAllowedDelta = this.#maxAllowedTimestamp - this.#baseTimestamp;
    const { requiresKey } = this.#rules;
    // The size limit is zigzag-encoded, because it is compared with the undecoded record size.
    const maxSize = Math.min(this.#maxRecordBytes, 0x7ff_ffff) * 2;
    let recordsRead = this.#recordsRead;
    let maxDelta = MIN_INT32;
    while (recordsRead < count && end - at >= MIN_RECORD_SIZE) {
      let next = at;
      let size = bytes[next++]!;
      if (size >= 0x80) size = (size & 0x7f) | (bytes[next++]! << 7);
      if (size >= 0x4000) size = (size & 0x3fff) | (bytes[next++]! << 14);
      if (size >= 0x20_0000) size = (size & 0x1f_ffff) | (bytes[next++]! << 21);
      const recordEnd = next + (size >> 1);
      if ((size & 1) === 1 || size > maxSize || recordEnd > end) break;
      next++;

      let time = bytes[next++]!;
      if (time >= 0x80) time = (time & 0x7f) | (bytes[next++]! << 7);
      if (time >= 0x4000) time = (time & 0x3fff) | (bytes[next++]! << 14);
      if (time >= 0x20_0000) time = (time & 0x1f_ffff) | (bytes[next++]! << 21);
      if (time >= 0x1000_0000) break;
      const timestampDelta = (time >> 1) ^ -(time & 1);
      if (timestampDelta < minAllowedDelta || timestampDelta > maxAllowedDelta) break;

      let offset = bytes[next++]!;
      if (offset >= 0x80) offset = (offset & 0x7f) | (bytes[next++]! << 7);
      if (offset >= 0x4000) offset = (offset & 0x3fff) | (bytes[next++]! << 14);
      if (offset >= 0x20_0000) offset = (offset & 0x1f_ffff) | (bytes[next++]! << 21);
      if (offset >= 0x1000_0000 || offset !== recordsRead << 1) break;

      let keySize = bytes[next++]!;
      if (keySize >= 0x80) keySize = (keySize & 0x7f) | (bytes[next++]! << 7);
      if (keySize >= 0x4000) keySize = (keySize & 0x3fff) | (bytes[next++]! << 14);
      if (keySize >= 0x20_0000 || (requiresKey && (keySize & 1) === 1)) break;
      if ((keySize & 1) === 0) next += keySize >> 1;

      if (next >= recordEnd) break;
      let valueSize = bytes[next++]!;
      if (valueSize >= 0x80) valueSize = (valueSize & 0x7f) | (bytes[next++]! << 7);
      if (valueSize >= 0x4000) valueSize = (valueSize & 0x3fff) | (bytes[next++]! << 14);
      if (valueSize >= 0x20_0000) valueSize = (valueSize & 0x1f_ffff) | (bytes[next++]! << 21);
      if (valueSize >= 0x1000_0000) break;
      if ((valueSize & 1) === 0) next += valueSize >> 1;

      if (next >= recordEnd) break;
      const zigzagCount = bytes[next++]!;
      if (zigzagCount !== 0) next = skipHeaders(bytes, next, recordEnd, zigzagCount);
      if (next !== recordEnd) break;
      if (timestampDelta > maxDelta) maxDelta = timestampDelta;
      at = recordEnd;
      recordsRead++;
    }
    this.#recordsRead = recordsRead;
    if (maxDelta > MIN_INT32)
      this.#maxTimestamp = Math.max(this.#maxTimestamp, this.#baseTimestamp + maxDelta);
    return at;
  }

  /** Parses field by field up to the end of the record or the chunk, and returns that position. */
  #slowPath(bytes: Uint8Array, at: number, end: number): number {
    for (;;) {
      if (this.#bytesToSkip > 0) {
        const skipped = Math.min(this.#bytesToSkip, end - at);
        this.#bytesToSkip -= skipped;
        this.#recordBytesLeft -= skipped;
        at += skipped;
      }
      // Complete a record as soon as its last byte is consumed. If the chunk ends inside a record, the next
      // chunk continues that record. If there is no next chunk, `finish` throws.
      if (this.#bytesToSkip === 0 && this.#state === RECORD_END) {
        this.#endRecord();
        return at;
      }
      if (at === end) return at;
      if (this.#state !== SIZE && this.#recordBytesLeft === 0)
        throw this.#error('the record size is too small for its fields');
      const byte = bytes[at++]!;
      this.#recordBytesLeft--;
      if (this.#state === ATTRIBUTES) this.#state = TIMESTAMP;
      else if (this.#readVarintByte(byte))
        this.#onField(this.#negative ? -this.#magnitude - 1 : this.#magnitude);
    }
  }

  /** Consumes one byte of a varint. Returns true if it was the last byte. */
  #readVarintByte(byte: number): boolean {
    if (this.#varintBytes === 0) {
      this.#negative = (byte & 1) === 1;
      this.#magnitude = (byte & 0x7f) >> 1;
      this.#scale = 64;
    } else {
      this.#magnitude += (byte & 0x7f) * this.#scale;
      this.#scale *= 128;
    }
    this.#varintBytes++;
    const isLong = this.#state === TIMESTAMP;
    if (!isLong && this.#magnitude >= 2 ** 31) throw this.#error('a varint exceeds 32 bits');
    if (byte < 0x80) {
      this.#varintBytes = 0;
      return true;
    }
    if (this.#varintBytes === (isLong ? MAX_VARLONG_SIZE : MAX_VARINT_SIZE))
      throw this.#error(`a varint is longer than ${this.#varintBytes} bytes`);
    return false;
  }

  /** Handles the decoded varint of the current field. */
  #onField(value: number): void {
    switch (this.#state) {
      case SIZE:
        if (value <= 0) throw this.#error(`its size ${value} is not positive`);
        if (value > this.#maxRecordBytes)
          throw this.#error(
            `its size is ${value} bytes, which exceeds max.decompressed.message.bytes (${this.#maxRecordBytes})`,
          );
        this.#recordBytesLeft = value;
        this.#state = ATTRIBUTES;
        return;
      case TIMESTAMP:
        // A delta beyond 2^53 is inexact and must be rejected. Do not add the base timestamp to such a delta,
        // because the sum could be a safe integer again.
        this.#timestamp = Number.isSafeInteger(value) ? this.#baseTimestamp + value : value;
        this.#state = OFFSET;
        return;
      case OFFSET:
        if (value !== this.#recordsRead)
          throw this.#error(`its offset delta is ${value}, expected ${this.#recordsRead}`);
        this.#state = KEY;
        return;
      case KEY:
        this.#hasKey = value >= 0;
        this.#skipField(value, 'key');
        this.#state = VALUE;
        return;
      case VALUE:
        this.#skipField(value, 'value');
        this.#state = HEADER_COUNT;
        return;
      case HEADER_COUNT:
        // A header takes at least 2 bytes.
        if (value < 0 || value * 2 > this.#recordBytesLeft)
          throw this.#error(
            `its header count ${value} is negative or too large for the remaining ${this.#recordBytesLeft} bytes`,
          );
        if (value > MAX_RECORD_HEADERS)
          throw this.#error(`it has ${value} headers, and the limit is ${MAX_RECORD_HEADERS}`);
        if (value >= MANY_HEADERS) this.#batchHeaderCount += value;
        if (this.#batchHeaderCount > MAX_BATCH_HEADERS)
          throw this.#error(`the batch has more than ${MAX_BATCH_HEADERS} headers; send smaller batches`);
        this.#headersLeft = value;
        this.#state = value === 0 ? RECORD_END : HEADER_KEY;
        return;
      case HEADER_KEY:
        if (value < 0) throw this.#error('a header has a null key');
        this.#skipField(value, 'header key');
        this.#state = HEADER_VALUE;
        return;
      default:
        this.#skipField(value, 'header value');
        this.#headersLeft--;
        this.#state = this.#headersLeft === 0 ? RECORD_END : HEADER_KEY;
    }
  }

  #skipField(size: number, fieldName: string): void {
    if (size > this.#recordBytesLeft)
      throw this.#error(
        `its ${fieldName} length ${size} exceeds the remaining ${this.#recordBytesLeft} bytes`,
      );
    this.#bytesToSkip = Math.max(size, 0);
  }

  #endRecord(): void {
    if (this.#recordBytesLeft !== 0)
      throw this.#error(`${this.#recordBytesLeft} unexpected bytes after its last field`);
    const timestamp = this.#timestamp;
    const index = this.#recordsRead;
    if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp;
    this.#recordsRead++;
    this.#state = SIZE;
    if (this.#rules.requiresKey && !this.#hasKey) this.#rules.onViolation(index, 'no-key', timestamp);
    else if (timestamp === NO_TIMESTAMP) return;
    else if (timestamp < this.#minAllowedTimestamp) this.#rules.onViolation(index, 'too-old', timestamp);
    else if (timestamp > this.#maxAllowedTimestamp) this.#rules.onViolation(index, 'too-new', timestamp);
  }

  #error(detail: string): RecordError {
    return new RecordError(`record ${this.#recordsRead} of ${this.#count}: ${detail}`);
  }
}

/**
 * Skips the headers at `at` and returns their end position. Handles only a header count whose varint is one
 * byte, and key and value lengths whose varints are at most two bytes. For any other input, returns a
 * position other than `end`.
 * @param end the end of the record
 * @param zigzagCount the first byte of the zigzag-encoded header count
 */
function skipHeaders(bytes: Uint8Array, at: number, end: number, zigzagCount: number): number {
  if (zigzagCount >= 0x80 || (zigzagCount & 1) === 1) return -1;
  // `zigzagCount` is twice the header count, so it equals the number of keys plus values.
  for (let fields = zigzagCount; fields > 0; fields--) {
    if (at >= end) return -1;
    let size = bytes[at++]!;
    if (size >= 0x80) size = (size & 0x7f) | (bytes[at++]! << 7);
    if (size >= 0x4000) return -1;
    if ((size & 1) === 0) at += size >> 1;
    else if ((fields & 1) === 0) return -1;
  }
  return at;
}

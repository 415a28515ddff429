// Whether the records of a batch are what its header says, without reading any: a walk over their lengths, which makes no objects and copies nothing.
// The records, decompressed, may come in pieces, cut anywhere. The layout is drawn in `record-writer.ts`.
//
//   [ record ][ record ][ rec | ord ][ record ]        whole records: `#walkWhole`, where the broker's time goes
//                           ^ a piece ends             anything else: `#step`, one field after the other, which remembers where it is
//
// Only `#step` ever refuses: `#walkWhole` stops in front of a record that it cannot vouch for.
//
// Must stay true, whatever the bytes: when `finish` has returned, `RecordCursor` reads the same bytes to their end without an error, and their offsets are
// 0, 1, 2 ... behind the base offset. The memory taken does not depend on the bytes.
import { NO_TIMESTAMP, batchBaseTimestamp, batchRecordCount } from './batch-header.ts';
import { RecordError } from './record-error.ts';
import { MAX_RECORD_HEADERS } from './record-headers.ts';

/** What may be wrong with a record that is one. */
export type RecordRefusal = 'no-key' | 'too-old' | 'too-new';

/** What is asked of single records. */
export interface RecordRules {
  readonly needsKey: boolean;
  /** The timestamps that are allowed, in ms; a record without one (-1) always is, one that is no safe integer never. */
  readonly oldest: number;
  readonly newest: number;
  /** `max.decompressed.message.bytes`: a larger record body ends the walk with a RecordError. Default: no limit. */
  readonly maxRecordBytes?: number;
  /** Called for each record that breaks one of them; `index` counts from 0. */
  refuse(index: number, why: RecordRefusal, timestamp: number): void;
}

/** Of one byte each: size, attributes, timestamp, offset, the sizes of key and value, the number of headers. */
const MIN_RECORD_SIZE = 7;

/** What comes next in a record. Behind the value of a header comes the key of the next one. */
const SIZE = 0;
const ATTRIBUTES = 1;
const TIMESTAMP = 2;
const OFFSET = 3;
const KEY = 4;
const VALUE = 5;
const HEADER_COUNT = 6;
const HEADER_KEY = 7;
const HEADER_VALUE = 8;
const NOTHING = 9;

/** A record with fewer headers than this does not count towards MAX_BATCH_HEADERS, and may take the fast path. */
const MANY_HEADERS = 64;
/** Maximum total number of headers in the records of one batch that have MANY_HEADERS or more. */
const MAX_BATCH_HEADERS = 1_048_576;

const LOWEST_INT32 = -(2 ** 31);
/** Longest encodings of int32 and int64, in bytes. */
const MAX_VARINT_SIZE = 5;
const MAX_VARLONG_SIZE = 10;
/**
 * Where the headers end that begin at `at`, or some other place when they may be none. Their number, in one byte, is `zigzag`; their keys and values
 * are short.
 */
function behindHeaders(bytes: Uint8Array, at: number, end: number, zigzag: number): number {
  if (zigzag >= 0x80 || (zigzag & 1) === 1) return -1;
  // Each header is a key and a value.
  for (let fields = zigzag; fields > 0; fields--) {
    if (at >= end) return -1;
    let size = bytes[at++]!;
    if (size >= 0x80) size = (size & 0x7f) | (bytes[at++]! << 7);
    if (size >= 0x4000) return -1;
    if ((size & 1) === 0) at += size >> 1;
    else if ((fields & 1) === 0) return -1;
  }
  return at;
}

export class RecordWalk {
  readonly #count: number;
  readonly #baseTimestamp: number;
  readonly #rules: RecordRules;
  readonly #oldest: number;
  readonly #newest: number;
  readonly #maxRecordBytes: number;
  #maxTimestamp = NO_TIMESTAMP;
  /** Records that have been walked over. */
  #read = 0;
  #batchHeaders = 0;

  // Of the record in which the last piece ended.
  #next = SIZE;
  /** Bytes of a key or value that are still to come. */
  #skip = 0;
  /** Bytes of the record that are still to come, those of `#skip` included. */
  #left = 0;
  #headers = 0;
  #timestamp = NO_TIMESTAMP;
  #hasKey = false;
  /** The number that is being read: how many bytes of it have been, and its sign and magnitude so far. */
  #digits = 0;
  #negative = false;
  #magnitude = 0;
  #scale = 1;

  /** `at`: where the batch begins, whose header has passed `checkBatchHeader`. */
  constructor(batch: Uint8Array, at: number, rules: RecordRules) {
    this.#count = batchRecordCount(batch, at);
    this.#baseTimestamp = batchBaseTimestamp(batch, at);
    this.#rules = rules;
    this.#maxRecordBytes = rules.maxRecordBytes ?? 2 ** 31 - 1;
    this.#oldest = Math.max(rules.oldest, Number.MIN_SAFE_INTEGER);
    this.#newest = Math.min(rules.newest, Number.MAX_SAFE_INTEGER);
  }

  /** Of the records walked over the newest timestamp, in ms; -1 when none has one. */
  get maxTimestamp(): number {
    return this.#maxTimestamp;
  }

  /**
   * Walks over the next piece of the records, `bytes[at, end)`.
   * @throws RecordError when they are not those of the header; the walk is over then
   */
  push(bytes: Uint8Array, at: number, end: number): void {
    while (at < end) {
      if (this.#next === SIZE && this.#digits === 0) {
        at = this.#walkWhole(bytes, at, end);
        if (at === end) return;
        if (this.#read === this.#count) throw this.#error('there are bytes behind the last one');
      }
      at = this.#step(bytes, at, end);
    }
  }

  /** There are no more pieces. @throws RecordError when there should be */
  finish(): void {
    if (this.#read !== this.#count) throw this.#error('the batch ends before it does');
  }

  /**
   * Over records that lie in the piece with all their bytes and break no rule, up to the first that may not; returns where that begins.
   *
   * Its numbers are read right here, in up to 4 bytes: a function for them makes it take twice as long. What a number is besides its 7 bits a byte shows
   * in its size: the top bit of a byte lands where the next byte begins.
   */
  #walkWhole(bytes: Uint8Array, at: number, end: number): number {
    const count = this.#count;
    // Timestamps are compared as they stand there: as distances from the base timestamp.
    const lowest = this.#oldest - this.#baseTimestamp;
    const highest = this.#newest - this.#baseTimestamp;
    const { needsKey } = this.#rules;
    // Zigzag-encoded, like the size that it is compared with.
    const maxSize = Math.min(this.#maxRecordBytes, 0x7ff_ffff) * 2;
    let read = this.#read;
    let newest = LOWEST_INT32;
    while (read < count && end - at >= MIN_RECORD_SIZE) {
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
      const timestamp = (time >> 1) ^ -(time & 1);
      if (timestamp < lowest || timestamp > highest) break;

      let offset = bytes[next++]!;
      if (offset >= 0x80) offset = (offset & 0x7f) | (bytes[next++]! << 7);
      if (offset >= 0x4000) offset = (offset & 0x3fff) | (bytes[next++]! << 14);
      if (offset >= 0x20_0000) offset = (offset & 0x1f_ffff) | (bytes[next++]! << 21);
      if (offset >= 0x1000_0000 || offset !== read << 1) break;

      let key = bytes[next++]!;
      if (key >= 0x80) key = (key & 0x7f) | (bytes[next++]! << 7);
      if (key >= 0x4000) key = (key & 0x3fff) | (bytes[next++]! << 14);
      if (key >= 0x20_0000 || (needsKey && (key & 1) === 1)) break;
      if ((key & 1) === 0) next += key >> 1;

      if (next >= recordEnd) break;
      let value = bytes[next++]!;
      if (value >= 0x80) value = (value & 0x7f) | (bytes[next++]! << 7);
      if (value >= 0x4000) value = (value & 0x3fff) | (bytes[next++]! << 14);
      if (value >= 0x20_0000) value = (value & 0x1f_ffff) | (bytes[next++]! << 21);
      if (value >= 0x1000_0000) break;
      if ((value & 1) === 0) next += value >> 1;

      if (next >= recordEnd) break;
      const headers = bytes[next++]!;
      if (headers !== 0) next = behindHeaders(bytes, next, recordEnd, headers);
      if (next !== recordEnd) break;
      if (timestamp > newest) newest = timestamp;
      at = recordEnd;
      read++;
    }
    this.#read = read;
    if (newest > LOWEST_INT32)
      this.#maxTimestamp = Math.max(this.#maxTimestamp, this.#baseTimestamp + newest);
    return at;
  }

  /** On by one field after the other, to the end of a record or of the piece; returns where that is. */
  #step(bytes: Uint8Array, at: number, end: number): number {
    for (;;) {
      if (this.#skip > 0) {
        const skipped = Math.min(this.#skip, end - at);
        this.#skip -= skipped;
        this.#left -= skipped;
        at += skipped;
      }
      // What ends here with the piece is looked at with the next one, or by `finish`: only a record is complete at once.
      if (this.#skip === 0 && this.#next === NOTHING) {
        this.#endRecord();
        return at;
      }
      if (at === end) return at;
      if (this.#next !== SIZE && this.#left === 0) throw this.#error('it ends before all its fields');
      const byte = bytes[at++]!;
      this.#left--;
      if (this.#next === ATTRIBUTES) this.#next = TIMESTAMP;
      else if (this.#digit(byte)) this.#field(this.#negative ? -this.#magnitude - 1 : this.#magnitude);
    }
  }

  /** One more byte of a number; true when it is the last. */
  #digit(byte: number): boolean {
    if (this.#digits === 0) {
      this.#negative = (byte & 1) === 1;
      this.#magnitude = (byte & 0x7f) >> 1;
      this.#scale = 64;
    } else {
      this.#magnitude += (byte & 0x7f) * this.#scale;
      this.#scale *= 128;
    }
    this.#digits++;
    const isLong = this.#next === TIMESTAMP;
    if (!isLong && this.#magnitude >= 2 ** 31) throw this.#error('a number in it has more than 32 bits');
    if (byte < 0x80) {
      this.#digits = 0;
      return true;
    }
    if (this.#digits === (isLong ? MAX_VARLONG_SIZE : MAX_VARINT_SIZE))
      throw this.#error(`a number in it is longer than ${this.#digits} bytes`);
    return false;
  }

  /** The number that the next field consists of, or begins with. */
  #field(value: number): void {
    switch (this.#next) {
      case SIZE:
        if (value <= 0) throw this.#error(`its size is ${value}`);
        if (value > this.#maxRecordBytes)
          throw this.#error(
            `its size is ${value} bytes, which exceeds max.decompressed.message.bytes (${this.#maxRecordBytes})`,
          );
        this.#left = value;
        this.#next = ATTRIBUTES;
        return;
      case TIMESTAMP:
        // Beyond 2^53 it is not exact, and refused for that: a sum must not bring it back.
        this.#timestamp = Number.isSafeInteger(value) ? this.#baseTimestamp + value : value;
        this.#next = OFFSET;
        return;
      case OFFSET:
        if (value !== this.#read)
          throw this.#error(`its offset is ${value} behind the base offset, not ${this.#read}`);
        this.#next = KEY;
        return;
      case KEY:
        this.#hasKey = value >= 0;
        this.#skipField(value, 'key');
        this.#next = VALUE;
        return;
      case VALUE:
        this.#skipField(value, 'value');
        this.#next = HEADER_COUNT;
        return;
      case HEADER_COUNT:
        // A header takes 2 bytes at least.
        if (value < 0 || value * 2 > this.#left)
          throw this.#error(`it has ${value} headers in ${this.#left} bytes`);
        if (value > MAX_RECORD_HEADERS)
          throw this.#error(`it has ${value} headers, and the limit is ${MAX_RECORD_HEADERS}`);
        if (value >= MANY_HEADERS) this.#batchHeaders += value;
        if (this.#batchHeaders > MAX_BATCH_HEADERS)
          throw this.#error(`the batch has more than ${MAX_BATCH_HEADERS} headers; send smaller batches`);
        this.#headers = value;
        this.#next = value === 0 ? NOTHING : HEADER_KEY;
        return;
      case HEADER_KEY:
        if (value < 0) throw this.#error('a header of it has no key');
        this.#skipField(value, 'header key');
        this.#next = HEADER_VALUE;
        return;
      default:
        this.#skipField(value, 'header value');
        this.#headers--;
        this.#next = this.#headers === 0 ? NOTHING : HEADER_KEY;
    }
  }

  #skipField(size: number, what: string): void {
    if (size > this.#left) throw this.#error(`its ${what} has ${size} bytes where ${this.#left} are left`);
    this.#skip = Math.max(size, 0);
  }

  #endRecord(): void {
    if (this.#left !== 0) throw this.#error(`there are ${this.#left} bytes behind its last field`);
    const timestamp = this.#timestamp;
    const index = this.#read;
    if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp;
    this.#read++;
    this.#next = SIZE;
    if (this.#rules.needsKey && !this.#hasKey) this.#rules.refuse(index, 'no-key', timestamp);
    else if (timestamp === NO_TIMESTAMP) return;
    else if (timestamp < this.#oldest) this.#rules.refuse(index, 'too-old', timestamp);
    else if (timestamp > this.#newest) this.#rules.refuse(index, 'too-new', timestamp);
  }

  #error(what: string): RecordError {
    return new RecordError(`record ${this.#read} of ${this.#count}: ${what}`);
  }
}

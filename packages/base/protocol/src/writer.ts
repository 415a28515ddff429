// Writes the primitive types of the Kafka protocol into a growing buffer. The output is a list of chunks,
// suitable for one writev.
//   chunks:   [ ........ ][ records ][ .... ][ records ]     finished. Record batches are held by reference
//   current:  [ start ....... position ........ ]            being filled
//
// Byte fields of at least ZERO_COPY_MIN_BYTES are not copied, so they must not change until the output has
// been sent. A value that does not fit its type throws an EncodeError that names the field.
import { EncodeError, NotInVersion, TooManyElements } from './protocol-error.ts';
import { ELEMENTS_PER_STEP, type UnknownTaggedField } from './reader.ts';
import { type StringLimits, WIRE_STRING_LIMITS } from './string-limits.ts';
import { allocate, encodeUtf8, utf8Length } from './text.ts';
import { UUID_LENGTH } from './uuid.ts';

/**
 * Byte fields of at least this size become separate chunks, except between `beginTag` and `endTag`. Smaller
 * fields are cheaper to copy.
 */
export const ZERO_COPY_MIN_BYTES = 1024;

/**
 * Strings shorter than this take a fast path that assumes ASCII, so that their UTF-8 length need not be
 * computed first.
 */
const SHORT_STRING_LENGTH = 64;

/**
 * The maximum length of an `errorMessage` field, in characters. Even at three bytes per character, the text
 * fits into a protocol string.
 */
const MAX_ERROR_MESSAGE_LENGTH = 10_000;

/** A buffer of this size is finished instead of copied. Copying 50 MB would block the event loop. */
const MAX_COPIED_BYTES = 1024 * 1024;

const TWO_TO_32 = 2 ** 32;

export class Writer {
  #bytes: Uint8Array;
  /** The start of the part of `#bytes` that is not yet in a chunk. */
  #start = 0;
  #position = 0;
  readonly #chunks: Uint8Array[] = [];
  /** The total size of `#chunks`. */
  #chunkedBytes = 0;
  /**
   * The number of `beginTag` calls that have no matching `endTag` yet. The content of an open tagged field
   * must stay in one buffer, so that `endTag` can insert its size.
   */
  #openTags = 0;
  readonly #stringLimits: StringLimits;
  #elementsLeft: number;
  #elementsSinceYield = 0;

  /** @param maxElements the maximum total number of array elements. Writing more throws TooManyElements. */
  constructor(initialSize = 512, maxElements = Infinity, stringLimits: StringLimits = WIRE_STRING_LIMITS) {
    this.#bytes = allocate(initialSize);
    this.#elementsLeft = maxElements;
    this.#stringLimits = stringLimits;
  }

  /** Counts one element and returns whether an incremental codec should yield now. */
  shouldYield(): boolean {
    this.#elementsSinceYield = (this.#elementsSinceYield + 1) % ELEMENTS_PER_STEP;
    return this.#elementsSinceYield === 0;
  }

  /** The number of bytes written so far. */
  get length(): number {
    return this.#chunkedBytes + this.#position - this.#start;
  }

  /** Returns the output as a list of chunks. The writer must not be used afterwards. */
  finish(): Uint8Array[] {
    this.#closeChunk();
    return this.#chunks;
  }

  /** Returns the output as one buffer. The writer must not be used afterwards. */
  toBytes(): Uint8Array {
    this.#closeChunk();
    if (this.#chunks.length === 1) return this.#chunks[0]!;
    const bytes = allocate(this.#chunkedBytes);
    let at = 0;
    for (const chunk of this.#chunks) {
      bytes.set(chunk, at);
      at += chunk.length;
    }
    return bytes;
  }

  /**
   * Overwrites four bytes at `offset` in the output. Use it for a size prefix whose value is known only after
   * the content has been written.
   */
  patchInt32(offset: number, value: number): void {
    let bytes = this.#bytes;
    let at = offset - this.#chunkedBytes + this.#start;
    if (offset < this.#chunkedBytes) {
      at = offset;
      for (const chunk of this.#chunks) {
        bytes = chunk;
        if (at < chunk.length) break;
        at -= chunk.length;
      }
    }
    for (let i = 0; i < 4; i++) bytes[at + i] = value >>> (24 - 8 * i);
  }

  bool(value: boolean, field: string): void {
    if (typeof value !== 'boolean') throw new EncodeError(field, `${String(value)} is not a boolean`);
    this.#reserve(1);
    this.#bytes[this.#position++] = value ? 1 : 0;
  }

  int8(value: number, field: string): void {
    if ((value << 24) >> 24 !== value) throw outOfRange(value, 'int8', field);
    this.#reserve(1);
    this.#bytes[this.#position++] = value;
  }

  int16(value: number, field: string): void {
    if ((value << 16) >> 16 !== value) throw outOfRange(value, 'int16', field);
    this.#reserve(2);
    this.#put16(value);
  }

  uint16(value: number, field: string): void {
    if ((value & 0xffff) !== value) throw outOfRange(value, 'uint16', field);
    this.#reserve(2);
    this.#put16(value);
  }

  int32(value: number, field: string): void {
    if ((value | 0) !== value) throw outOfRange(value, 'int32', field);
    this.#reserve(4);
    this.#put32(value);
  }

  uint32(value: number, field: string): void {
    if (value >>> 0 !== value) throw outOfRange(value, 'uint32', field);
    this.#reserve(4);
    this.#put32(value);
  }

  /**
   * Writes a safe integer. The minimum and maximum safe integers are written as the int64 limits, which
   * mirrors the clamping in Reader.
   */
  int64(value: number, field: string): void {
    if (!Number.isSafeInteger(value)) throw outOfRange(value, 'safe integer', field);
    this.#reserve(8);
    if (value === Number.MAX_SAFE_INTEGER) this.#put64(0x7fff_ffff, 0xffff_ffff);
    else if (value === Number.MIN_SAFE_INTEGER) this.#put64(0x8000_0000, 0);
    else {
      this.#put32(Math.floor(value / TWO_TO_32));
      this.#put32(value);
    }
  }

  bits64(value: bigint, field: string): void {
    if (typeof value !== 'bigint' || BigInt.asIntN(64, value) !== value)
      throw outOfRange(value, '64-bit bigint', field);
    this.#reserve(8);
    this.#put32(Number(value >> 32n));
    this.#put32(Number(value & 0xffff_ffffn));
  }

  float64(value: number, field: string): void {
    if (typeof value !== 'number') throw outOfRange(value, 'number', field);
    this.#reserve(8);
    new DataView(this.#bytes.buffer, this.#bytes.byteOffset + this.#position, 8).setFloat64(0, value);
    this.#position += 8;
  }

  uuid(value: Uint8Array, field: string): void {
    if (value.length !== UUID_LENGTH)
      throw new EncodeError(field, `a uuid must have ${UUID_LENGTH} bytes, got ${value.length}`);
    this.#reserve(UUID_LENGTH);
    const bytes = this.#bytes;
    const at = this.#position;
    for (let i = 0; i < UUID_LENGTH; i++) bytes[at + i] = value[i]!;
    this.#position = at + UUID_LENGTH;
  }

  /** Writes an unsigned varint of up to 32 bits. */
  uvarint(value: number): void {
    this.#reserve(5);
    const bytes = this.#bytes;
    let at = this.#position;
    let rest = value;
    while (rest >= 0x80) {
      bytes[at++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    bytes[at++] = rest;
    this.#position = at;
  }

  string(value: string | null, field: string): void {
    const at = this.#tryWriteShortAscii(value, field, 2);
    if (at < 0) {
      const text = truncateErrorMessage(value!, field);
      const length = this.#checkedUtf8Length(text, field);
      this.#reserve(2 + length);
      this.#put16(length);
      this.#writeUtf8(text);
    } else {
      const length = this.#position - at - 2;
      this.#bytes[at] = length >>> 8;
      this.#bytes[at + 1] = length;
    }
  }

  nullableString(value: string | null, field: string): void {
    if (value === null) this.int16(-1, field);
    else this.string(value, field);
  }

  compactString(value: string | null, field: string): void {
    const at = this.#tryWriteShortAscii(value, field, 1);
    if (at < 0) {
      const text = truncateErrorMessage(value!, field);
      const length = this.#checkedUtf8Length(text, field);
      this.#reserve(5 + length);
      this.uvarint(length + 1);
      this.#writeUtf8(text);
    } else {
      this.#bytes[at] = this.#position - at;
    }
  }

  compactNullableString(value: string | null, field: string): void {
    if (value === null) this.uvarint(0);
    else this.compactString(value, field);
  }

  /**
   * Writes a bytes field. If `value` is an array of buffers, this method and its variants below write their
   * concatenation.
   */
  byteString(value: Uint8Array | readonly Uint8Array[] | null, field: string): void {
    if (value === null) throw nullError(field);
    this.int32(totalLength(value), field);
    this.#appendAll(value);
  }

  nullableByteString(value: Uint8Array | readonly Uint8Array[] | null, field: string): void {
    if (value === null) this.int32(-1, field);
    else this.byteString(value, field);
  }

  compactByteString(value: Uint8Array | readonly Uint8Array[] | null, field: string): void {
    if (value === null) throw nullError(field);
    this.uvarint(totalLength(value) + 1);
    this.#appendAll(value);
  }

  compactNullableByteString(value: Uint8Array | readonly Uint8Array[] | null, field: string): void {
    if (value === null) this.uvarint(0);
    else this.compactByteString(value, field);
  }

  arrayLength(array: readonly unknown[] | null, field: string): void {
    if (array === null) throw nullError(field);
    this.#chargeElements(array, field);
    this.int32(array.length, field);
  }

  nullableArrayLength(array: readonly unknown[] | null, field: string): void {
    if (array !== null) this.#chargeElements(array, field);
    this.int32(array === null ? -1 : array.length, field);
  }

  compactArrayLength(array: readonly unknown[] | null, field: string): void {
    if (array === null) throw nullError(field);
    this.#chargeElements(array, field);
    this.uvarint(array.length + 1);
  }

  compactNullableArrayLength(array: readonly unknown[] | null, field: string): void {
    if (array !== null) this.#chargeElements(array, field);
    this.uvarint(array === null ? 0 : array.length + 1);
  }

  /**
   * Writes the elements of an array. For this method and the other array methods below, the caller must
   * already have written the length.
   */
  int8Array(array: readonly number[], field: string): void {
    for (let i = 0; i < array.length; i++) this.int8(array[i]!, field);
  }

  int16Array(array: readonly number[], field: string): void {
    for (let i = 0; i < array.length; i++) this.int16(array[i]!, field);
  }

  int32Array(array: readonly number[], field: string): void {
    for (let i = 0; i < array.length; i++) this.int32(array[i]!, field);
  }

  int64Array(array: readonly number[], field: string): void {
    for (let i = 0; i < array.length; i++) this.int64(array[i]!, field);
  }

  float64Array(array: readonly number[], field: string): void {
    for (let i = 0; i < array.length; i++) this.float64(array[i]!, field);
  }

  uuidArray(array: readonly Uint8Array[], field: string): void {
    for (let i = 0; i < array.length; i++) this.uuid(array[i]!, field);
  }

  stringArray(array: readonly string[], field: string, compact: boolean): void {
    for (let i = 0; i < array.length; i++) {
      if (compact) this.compactString(array[i]!, field);
      else this.string(array[i]!, field);
    }
  }

  /**
   * Starts a tagged field and returns the output offset to pass to `endTag`. Everything written before the
   * `endTag` call is the field's content.
   */
  beginTag(tag: number): number {
    this.uvarint(tag);
    this.#openTags++;
    this.#reserve(1);
    this.#position++;
    return this.length;
  }

  /** Ends the tagged field that started at `begin`, and inserts its size before the content. */
  endTag(begin: number): void {
    const size = this.length - begin;
    if (size < 0x80) {
      this.#bytes[this.#position - size - 1] = size;
      this.#openTags--;
      return;
    }
    let sizeLength = 1;
    for (let rest = size >>> 7; rest > 0; rest >>>= 7) sizeLength++;
    // The tag must still be open, so that its content moves to a new buffer.
    this.#reserve(sizeLength);
    this.#openTags--;
    const end = this.#position;
    const sizePosition = end - size - 1;
    this.#bytes.copyWithin(sizePosition + sizeLength, sizePosition + 1, end);
    this.#position = sizePosition;
    this.uvarint(size);
    this.#position = end + sizeLength - 1;
  }

  /**
   * Writes the tagged-field section of a struct whose schema defines no tags: the number of `fields`, then
   * the fields.
   */
  unknownTags(fields: readonly UnknownTaggedField[] | undefined): void {
    if (fields === undefined) {
      this.#reserve(1);
      this.#bytes[this.#position++] = 0;
      return;
    }
    this.uvarint(fields.length);
    this.unknownTagsBetween(fields, -1, Infinity);
  }

  /**
   * Writes the unknown tagged fields whose tags are greater than `after` and less than `before`, in ascending
   * order.
   */
  unknownTagsBetween(fields: readonly UnknownTaggedField[], after: number, before: number): void {
    const between = fields.filter(({ tag }) => tag > after && tag < before);
    for (const { tag, bytes } of between.sort((a, b) => a.tag - b.tag)) {
      this.uvarint(tag);
      this.uvarint(bytes.length);
      this.#append(bytes);
    }
  }

  #chargeElements(array: readonly unknown[], field: string): void {
    this.#elementsLeft -= array.length;
    if (this.#elementsLeft < 0)
      throw new TooManyElements(
        field,
        'the message has more array elements than maxElements allows',
        this.length,
      );
  }

  #appendAll(value: Uint8Array | readonly Uint8Array[]): void {
    if (value instanceof Uint8Array) this.#append(value);
    else for (const buffer of value) this.#append(buffer);
  }

  #append(value: Uint8Array): void {
    const length = value.length;
    if (length >= ZERO_COPY_MIN_BYTES && this.#openTags === 0) {
      this.#closeChunk();
      this.#chunks.push(value);
      this.#chunkedBytes += length;
      return;
    }
    this.#reserve(length);
    this.#bytes.set(value, this.#position);
    this.#position += length;
  }

  /**
   * Reserves `prefixSize` bytes for the length and writes a short ASCII string after them. Returns the
   * position of the reserved bytes. Returns -1 without advancing if the string is long or not ASCII.
   */
  #tryWriteShortAscii(value: string | null, field: string, prefixSize: number): number {
    if (value === null) throw nullError(field);
    if (typeof value !== 'string') throw new EncodeError(field, `${String(value)} is not a string`);
    const length = value.length;
    if (length >= SHORT_STRING_LENGTH) return -1;
    this.#reserve(prefixSize + length);
    const bytes = this.#bytes;
    const at = this.#position;
    const start = at + prefixSize;
    for (let i = 0; i < length; i++) {
      const code = value.charCodeAt(i);
      if (code >= 0x80) return -1;
      bytes[start + i] = code;
    }
    this.#position = start + length;
    return at;
  }

  #checkedUtf8Length(value: string, field: string): number {
    const length = utf8Length(value);
    const limit = this.#stringLimits.maxLength(field);
    if (length > limit) {
      throw new EncodeError(field, `a string of ${length} bytes is too long (more than ${limit})`);
    }
    return length;
  }

  #writeUtf8(value: string): void {
    this.#position += encodeUtf8(value, this.#bytes, this.#position);
  }

  #put16(value: number): void {
    const bytes = this.#bytes;
    const at = this.#position;
    bytes[at] = value >>> 8;
    bytes[at + 1] = value;
    this.#position = at + 2;
  }

  #put32(value: number): void {
    const bytes = this.#bytes;
    const at = this.#position;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
    this.#position = at + 4;
  }

  #put64(high: number, low: number): void {
    this.#put32(high);
    this.#put32(low);
  }

  #reserve(size: number): void {
    if (this.#position + size > this.#bytes.length) this.#grow(size);
  }

  /**
   * Switches to a new buffer. Only the bytes that are not yet in a chunk are copied. Finished chunks keep
   * referring to the old buffer.
   */
  #grow(size: number): void {
    if (this.#bytes.length >= MAX_COPIED_BYTES && this.#openTags === 0) this.#closeChunk();
    const filled = this.#position - this.#start;
    const bytes = allocate(Math.max(Math.min(2 * this.#bytes.length, MAX_COPIED_BYTES), 2 * (filled + size)));
    bytes.set(this.#bytes.subarray(this.#start, this.#position), 0);
    this.#bytes = bytes;
    this.#start = 0;
    this.#position = filled;
  }

  #closeChunk(): void {
    if (this.#position === this.#start && this.#chunkedBytes > 0) return;
    const chunk = this.#bytes.subarray(this.#start, this.#position);
    this.#chunks.push(chunk);
    this.#chunkedBytes += chunk.length;
    this.#start = this.#position;
  }
}

/**
 * Truncates the value if the field is `errorMessage`. An error message can quote a maximum-length name from
 * the client. Without truncation, such a response would be impossible to encode.
 */
function truncateErrorMessage(value: string, field: string): string {
  return field === 'errorMessage' && value.length > MAX_ERROR_MESSAGE_LENGTH
    ? value.slice(0, MAX_ERROR_MESSAGE_LENGTH)
    : value;
}

function nullError(field: string): EncodeError {
  return new NotInVersion(field, 'null is not allowed in this version');
}

function outOfRange(value: unknown, type: string, field: string): EncodeError {
  return new EncodeError(field, `${String(value)} is not a valid ${type}`);
}

function totalLength(value: Uint8Array | readonly Uint8Array[]): number {
  if (value instanceof Uint8Array) return value.length;
  let length = 0;
  for (const buffer of value) length += buffer.length;
  return length;
}

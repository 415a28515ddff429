// Reads the primitive types of the Kafka protocol from a byte array. The `field` parameter of a method is the
// name of the field being read. It is used only in errors.
// Invariants, for any input:
// - No read goes past `end`. A truncated field throws a DecodeError that names it.
// - Memory is allocated for an array only after checking that the remaining bytes can hold that many
//   elements.
// - One reader returns at most `maxElements` array elements, so that a frame of one-byte elements cannot
//   expand into gigabytes of objects.
// - Bytes, records and UUIDs are views of the input. They share its lifetime and must not be modified.
import { DecodeError, TooManyElements } from './protocol-error.ts';
import { MAX_SHORT_LENGTH, type StringLimits, WIRE_STRING_LIMITS } from './string-limits.ts';
import { decodeUtf8, utf8Length } from './text.ts';
import { UUID_LENGTH } from './uuid.ts';

/** A tagged field that is not in the schema. It is preserved and written back on encoding. */
export interface UnknownTaggedField {
  readonly tag: number;
  readonly bytes: Uint8Array;
}

/**
 * The default limit on array elements per reader, including nested arrays. One element can use about 150
 * bytes of memory, regardless of its wire size. A client that reads the metadata of a very large cluster
 * needs a higher limit.
 */
const DEFAULT_MAX_ELEMENTS = 1_000_000;

/**
 * Each tagged field counts as this many elements towards `maxElements`. The weight is high because legitimate
 * messages have only a few tagged fields.
 */
const ELEMENTS_PER_TAG = 16;

/** The number of elements that an incremental codec processes between yields. */
export const ELEMENTS_PER_STEP = 250;

const TWO_TO_32 = 2 ** 32;

export class Reader {
  readonly bytes: Uint8Array;
  /** The index of the next byte to read. */
  position: number;
  /** The index after the last readable byte. */
  readonly end: number;
  readonly #stringLimits: StringLimits;
  #elementsLeft: number;
  #elementsSinceYield = 0;
  #longStringBytes = 0;

  constructor(
    bytes: Uint8Array,
    start = 0,
    end: number = bytes.length,
    maxElements: number = DEFAULT_MAX_ELEMENTS,
    stringLimits: StringLimits = WIRE_STRING_LIMITS,
  ) {
    if (!(start >= 0 && start <= end && end <= bytes.length)) {
      throw new RangeError(`range ${start} to ${end} is outside the ${bytes.length} input bytes`);
    }
    this.bytes = bytes;
    this.position = start;
    this.end = end;
    this.#elementsLeft = maxElements;
    this.#stringLimits = stringLimits;
  }

  /** Counts one element and returns whether an incremental codec should yield now. */
  shouldYield(): boolean {
    this.#elementsSinceYield = (this.#elementsSinceYield + 1) % ELEMENTS_PER_STEP;
    return this.#elementsSinceYield === 0;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  /** Throws a DecodeError if unread bytes remain. */
  expectEnd(): void {
    if (this.position !== this.end) {
      throw new DecodeError(
        '',
        `${this.end - this.position} bytes left over after the message`,
        this.position,
      );
    }
  }

  bool(field: string): boolean {
    return this.int8(field) !== 0;
  }

  int8(field: string): number {
    const at = this.position;
    if (at >= this.end) throw this.#truncatedError(field, 1);
    this.position = at + 1;
    return (this.bytes[at]! << 24) >> 24;
  }

  int16(field: string): number {
    const at = this.position;
    if (at + 2 > this.end) throw this.#truncatedError(field, 2);
    this.position = at + 2;
    return (((this.bytes[at]! << 8) | this.bytes[at + 1]!) << 16) >> 16;
  }

  uint16(field: string): number {
    const at = this.position;
    if (at + 2 > this.end) throw this.#truncatedError(field, 2);
    this.position = at + 2;
    return (this.bytes[at]! << 8) | this.bytes[at + 1]!;
  }

  int32(field: string): number {
    const at = this.position;
    if (at + 4 > this.end) throw this.#truncatedError(field, 4);
    this.position = at + 4;
    const bytes = this.bytes;
    return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
  }

  uint32(field: string): number {
    return this.int32(field) >>> 0;
  }

  /** Reads an int64 and clamps it to the safe integer range, so that any value from a peer can be handled. */
  int64(field: string): number {
    const at = this.position;
    if (at + 8 > this.end) throw this.#truncatedError(field, 8);
    this.position = at + 8;
    const bytes = this.bytes;
    const high = (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
    const low = (bytes[at + 4]! << 24) | (bytes[at + 5]! << 16) | (bytes[at + 6]! << 8) | bytes[at + 7]!;
    const value = high * TWO_TO_32 + (low >>> 0);
    if (Number.isSafeInteger(value)) return value;
    return value < 0 ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
  }

  /** Reads an int64 as a bigint, without loss of precision. Used for hashes. */
  bits64(field: string): bigint {
    const high = this.int32(field);
    return (BigInt(high) << 32n) | BigInt(this.uint32(field));
  }

  float64(field: string): number {
    const at = this.position;
    if (at + 8 > this.end) throw this.#truncatedError(field, 8);
    this.position = at + 8;
    return new DataView(this.bytes.buffer, this.bytes.byteOffset + at, 8).getFloat64(0);
  }

  uuid(field: string): Uint8Array {
    return this.#view(UUID_LENGTH, field);
  }

  /** Reads an unsigned varint of up to 32 bits. */
  uvarint(field: string): number {
    const at = this.position;
    if (at < this.end) {
      const first = this.bytes[at]!;
      if (first < 0x80) {
        this.position = at + 1;
        return first;
      }
    }
    return this.#longUvarint(field);
  }

  string(field: string): string {
    const length = this.int16(field);
    if (length < 0) throw this.#unexpectedNullError(field, 2);
    return this.#text(length, field);
  }

  nullableString(field: string): string | null {
    const length = this.int16(field);
    if (length < 0) return length === -1 ? null : this.#throwInvalidLength(field, length, 2);
    return this.#text(length, field);
  }

  compactString(field: string): string {
    const length = this.uvarint(field) - 1;
    if (length < 0) throw this.#unexpectedNullError(field, 1);
    return this.#text(length, field);
  }

  compactNullableString(field: string): string | null {
    const length = this.uvarint(field) - 1;
    return length < 0 ? null : this.#text(length, field);
  }

  byteString(field: string): Uint8Array {
    const length = this.int32(field);
    if (length < 0) throw this.#unexpectedNullError(field, 4);
    return this.#view(length, field);
  }

  nullableByteString(field: string): Uint8Array | null {
    const length = this.int32(field);
    if (length < 0) return length === -1 ? null : this.#throwInvalidLength(field, length, 4);
    return this.#view(length, field);
  }

  compactByteString(field: string): Uint8Array {
    const length = this.uvarint(field) - 1;
    if (length < 0) throw this.#unexpectedNullError(field, 1);
    return this.#view(length, field);
  }

  compactNullableByteString(field: string): Uint8Array | null {
    const length = this.uvarint(field) - 1;
    return length < 0 ? null : this.#view(length, field);
  }

  /** Reads the length of an array whose elements are at least `elementSize` bytes each. */
  arrayLength(field: string, elementSize: number): number {
    const length = this.int32(field);
    if (length < 0) throw this.#unexpectedNullError(field, 4);
    return this.#checkArrayLength(length, elementSize, field);
  }

  /** Like `arrayLength`, but returns -1 for null. */
  nullableArrayLength(field: string, elementSize: number): number {
    const length = this.int32(field);
    if (length < 0) return length === -1 ? -1 : this.#throwInvalidLength(field, length, 4);
    return this.#checkArrayLength(length, elementSize, field);
  }

  compactArrayLength(field: string, elementSize: number): number {
    const length = this.uvarint(field) - 1;
    if (length < 0) throw this.#unexpectedNullError(field, 1);
    return this.#checkArrayLength(length, elementSize, field);
  }

  compactNullableArrayLength(field: string, elementSize: number): number {
    const length = this.uvarint(field) - 1;
    return length < 0 ? -1 : this.#checkArrayLength(length, elementSize, field);
  }

  /**
   * Reads `length` elements. For this method and the other array methods below, the caller must already have
   * read and validated the length.
   */
  int8Array(length: number, field: string): number[] {
    const array: number[] = [];
    for (let i = 0; i < length; i++) array.push(this.int8(field));
    return array;
  }

  int8ArrayOrNull(length: number, field: string): number[] | null {
    return length < 0 ? null : this.int8Array(length, field);
  }

  int16Array(length: number, field: string): number[] {
    const array: number[] = [];
    for (let i = 0; i < length; i++) array.push(this.int16(field));
    return array;
  }

  int16ArrayOrNull(length: number, field: string): number[] | null {
    return length < 0 ? null : this.int16Array(length, field);
  }

  int32Array(length: number, field: string): number[] {
    const array: number[] = [];
    for (let i = 0; i < length; i++) array.push(this.int32(field));
    return array;
  }

  int32ArrayOrNull(length: number, field: string): number[] | null {
    return length < 0 ? null : this.int32Array(length, field);
  }

  int64Array(length: number, field: string): number[] {
    const array: number[] = [];
    for (let i = 0; i < length; i++) array.push(this.int64(field));
    return array;
  }

  int64ArrayOrNull(length: number, field: string): number[] | null {
    return length < 0 ? null : this.int64Array(length, field);
  }

  float64Array(length: number, field: string): number[] {
    const array: number[] = [];
    for (let i = 0; i < length; i++) array.push(this.float64(field));
    return array;
  }

  uuidArray(length: number, field: string): Uint8Array[] {
    const array: Uint8Array[] = [];
    for (let i = 0; i < length; i++) array.push(this.uuid(field));
    return array;
  }

  uuidArrayOrNull(length: number, field: string): Uint8Array[] | null {
    return length < 0 ? null : this.uuidArray(length, field);
  }

  stringArray(length: number, field: string, compact: boolean): string[] {
    const array: string[] = [];
    for (let i = 0; i < length; i++) array.push(compact ? this.compactString(field) : this.string(field));
    return array;
  }

  stringArrayOrNull(length: number, field: string, compact: boolean): string[] | null {
    return length < 0 ? null : this.stringArray(length, field, compact);
  }

  /**
   * Reads the marker byte of a nullable struct (1 for present, -1 for null). Returns true if the struct is
   * present.
   */
  present(field: string): boolean {
    return this.int8(field) >= 0;
  }

  /** Like `present`, but for a tagged field, where Kafka encodes null as 0. */
  presentInTag(field: string): boolean {
    return this.uvarint(field) > 0;
  }

  /** Reads the number of tagged fields. */
  tagCount(): number {
    const count = this.uvarint('tagged fields');
    if (count > 0) {
      this.#checkArrayLength(count, 2, 'tagged fields');
      this.#chargeElements(count * ELEMENTS_PER_TAG, 'tagged fields');
    }
    return count;
  }

  /** Reads the size of a tagged field and returns its end position. */
  tagEnd(field: string): number {
    const size = this.uvarint(field);
    const end = this.position + size;
    if (end > this.end) throw this.#truncatedError(field, size);
    return end;
  }

  /** Throws unless the tagged field ended at the position that its size declared. */
  expectTagEnd(end: number, field: string): void {
    if (this.position !== end) {
      throw new DecodeError(
        field,
        `tagged field ends at byte ${this.position}, but according to its size it should end at byte ${end}`,
        end,
      );
    }
  }

  /**
   * Reads the tagged fields of a struct whose schema defines no tags. Returns undefined if the input has no
   * tagged fields for this struct.
   */
  unknownTags(): UnknownTaggedField[] | undefined {
    let fields: UnknownTaggedField[] | undefined;
    for (let count = this.tagCount(); count > 0; count--) {
      const tag = this.uvarint('tag');
      fields = this.unknownTag(fields, tag, this.tagEnd('tag'));
    }
    return fields;
  }

  /**
   * Reads the bytes of an unknown tagged field, up to `end`, and appends the field to `fields`. Returns
   * `fields`, or a new array if `fields` is undefined.
   */
  unknownTag(fields: UnknownTaggedField[] | undefined, tag: number, end: number): UnknownTaggedField[] {
    const field = { tag, bytes: this.#view(end - this.position, 'tag') };
    if (fields === undefined) return [field];
    fields.push(field);
    return fields;
  }

  /** Creates the error for a known tag in a version that does not have it. */
  misplacedTag(field: string, version: number): DecodeError {
    return new DecodeError(
      field,
      `tagged field in version ${version}, which does not have it`,
      this.position,
    );
  }

  #longUvarint(field: string): number {
    const start = this.position;
    let value = 0;
    for (let i = 0; i < 5; i++) {
      if (start + i >= this.end) throw this.#truncatedError(field, i + 1);
      const byte = this.bytes[start + i]!;
      if (i === 4 && byte > 0x0f) break;
      value += (byte & 0x7f) * 2 ** (7 * i);
      if (byte < 0x80) {
        this.position = start + i + 1;
        return value;
      }
    }
    throw new DecodeError(field, 'an unsigned varint exceeds 32 bits', start);
  }

  #text(length: number, field: string): string {
    const at = this.position;
    const limit = this.#stringLimits.maxLength(field);
    if (length > limit) {
      throw new DecodeError(field, `a string of ${length} bytes is too long (more than ${limit})`, at);
    }
    if (at + length > this.end) throw this.#truncatedError(field, length);
    if (length > MAX_SHORT_LENGTH) this.#chargeLongString(length, field);
    this.position = at + length;
    const text = decodeUtf8(this.bytes, at, at + length);
    // Every decoded string must be encodable again, for example into a record or a response. Decoding can
    // make a string too long for that, because each invalid UTF-8 byte becomes a three-byte replacement
    // character.
    if (length * 3 > limit && utf8Length(text) > limit)
      throw new DecodeError(
        field,
        `the string contains invalid UTF-8 and expands to more than ${limit} bytes when decoded`,
        at,
      );
    return text;
  }

  #chargeLongString(length: number, field: string): void {
    const { maxLongBytes } = this.#stringLimits;
    this.#longStringBytes += length;
    if (this.#longStringBytes > maxLongBytes)
      throw new DecodeError(
        field,
        `the strings of more than ${MAX_SHORT_LENGTH} bytes exceed ${maxLongBytes} bytes in total`,
        this.position,
      );
  }

  #view(length: number, field: string): Uint8Array {
    const at = this.position;
    if (at + length > this.end) throw this.#truncatedError(field, length);
    this.position = at + length;
    return this.bytes.subarray(at, at + length);
  }

  #checkArrayLength(length: number, elementSize: number, field: string): number {
    if (length * elementSize > this.end - this.position) {
      const requirementText = `the array has ${length} elements of at least ${elementSize} bytes each`;
      throw new DecodeError(
        field,
        `${requirementText}, but only ${this.end - this.position} bytes are left`,
        this.position,
      );
    }
    this.#chargeElements(length, field);
    return length;
  }

  #chargeElements(elements: number, field: string): void {
    this.#elementsLeft -= elements;
    if (this.#elementsLeft < 0) {
      throw new TooManyElements(
        field,
        'the message has more array elements than maxElements allows',
        this.position,
      );
    }
  }

  #truncatedError(field: string, neededBytes: number): DecodeError {
    const left = this.end - this.position;
    return new DecodeError(field, `${left} bytes left, ${neededBytes} needed`, this.position);
  }

  #unexpectedNullError(field: string, lengthSize: number): DecodeError {
    return new DecodeError(
      field,
      'null (a negative length) where a value is required',
      this.position - lengthSize,
    );
  }

  #throwInvalidLength(field: string, length: number, lengthSize: number): never {
    throw new DecodeError(field, `invalid length ${length}`, this.position - lengthSize);
  }
}

// AvroReader and AvroWriter implement the primitives of Avro's binary encoding (Avro specification 1.12,
// "Binary Encoding").
//
// Invariants:
// - The reader checks every length against the remaining input before it allocates.
// - All 64 bits of a long are kept.
// - Malformed input causes a DataError.

import { DataError } from '../data/data-error.ts';
import { type ExactNumber, fromBigInt } from '../data/exact-number.ts';
import { decodeUtf8, encodeUtf8 } from '../data/value-text.ts';

/**
 * The longest varint that can be accumulated in a `number` without loss, in bytes. Seven bytes hold 49 bits.
 */
const SAFE_VARINT_BYTES = 7;
const MAX_VARINT_BYTES = 10;

export class AvroReader {
  readonly #bytes: Buffer;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get remaining(): number {
    return this.#bytes.length - this.#position;
  }

  boolean(): boolean {
    const byte = this.#bytes[this.#advance(1)]!;
    if (byte > 1) throw new DataError(`Invalid Avro data: ${byte} is not a boolean.`);
    return byte === 1;
  }

  long(): number | ExactNumber {
    let zigzag = 0;
    for (let count = 0, factor = 1; count < SAFE_VARINT_BYTES; count++, factor *= 128) {
      const byte = this.#bytes[this.#advance(1)]!;
      zigzag += (byte & 0x7f) * factor;
      if (byte < 0x80) return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
    }
    let big = BigInt(zigzag);
    for (let count = SAFE_VARINT_BYTES; count < MAX_VARINT_BYTES; count++) {
      const byte = this.#bytes[this.#advance(1)]!;
      big |= BigInt(byte & 0x7f) << BigInt(7 * count);
      if (byte < 0x80 && big >> 64n === 0n) return fromBigInt((big >> 1n) ^ -(big & 1n));
    }
    throw new DataError('Invalid Avro data: an integer has more than 64 bits.');
  }

  float(): number {
    return this.#bytes.readFloatLE(this.#advance(4));
  }

  double(): number {
    return this.#bytes.readDoubleLE(this.#advance(8));
  }

  /**
   * Reads a `bytes` or `fixed` value, and returns it as a view of the input.
   *
   * @param size the size of a `fixed`. By default, the size is read from a length prefix.
   */
  bytes(size = Number(this.long())): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#advance(size), size);
  }

  string(): string {
    const size = Number(this.long());
    const start = this.#advance(size);
    const text = this.#bytes.toString('utf8', start, start + size);
    // The strict decoder is slower. It is needed only if a byte might have been replaced.
    return text.includes('\uFFFD') ? decodeUtf8(this.#bytes.subarray(start, start + size)) : text;
  }

  /** @throws DataError if any bytes remain */
  end(): void {
    const { remaining } = this;
    if (remaining > 0) throw new DataError(`Invalid Avro data: ${remaining} bytes remain after the value.`);
  }

  /**
   * Returns the number of items in the next block of an array or map. A count of 0 marks the end of the array
   * or map.
   */
  blockCount(): number {
    const count = Number(this.long());
    // A negative count is followed by the block's size in bytes.
    if (count < 0) this.long();
    return Math.abs(count);
  }

  /** Consumes `length` bytes and returns the position of the first one. */
  #advance(length: number): number {
    if (length < 0 || length > this.remaining)
      throw new DataError(`Invalid Avro data: a value needs ${length} bytes, but ${this.remaining} remain.`);
    this.#position += length;
    return this.#position - length;
  }
}

export class AvroWriter {
  #bytes = Buffer.allocUnsafe(256);
  #length = 0;

  boolean(value: boolean): void {
    this.#byte(Number(value));
  }

  long(value: number | bigint): void {
    if (typeof value === 'number' && Math.abs(value) < 2 ** 52) {
      let zigzag = value < 0 ? -2 * value - 1 : 2 * value;
      for (; zigzag >= 0x80; zigzag = Math.floor(zigzag / 128)) this.#byte((zigzag % 128) | 0x80);
      return this.#byte(zigzag);
    }
    const big = BigInt(value);
    let zigzag = (big << 1n) ^ (big >> 63n);
    for (; zigzag >= 0x80n; zigzag >>= 7n) this.#byte(Number(zigzag & 0x7fn) | 0x80);
    this.#byte(Number(zigzag));
  }

  float(value: number): void {
    const position = this.#reserve(4);
    this.#bytes.writeFloatLE(value, position);
  }

  double(value: number): void {
    const position = this.#reserve(8);
    this.#bytes.writeDoubleLE(value, position);
  }

  bytes(value: Uint8Array): void {
    this.long(value.length);
    this.fixed(value);
  }

  /** @throws DataError if the text has an unpaired surrogate */
  string(value: string): void {
    const size = Buffer.byteLength(value);
    if (size !== value.length) return this.bytes(encodeUtf8(value));
    this.long(size);
    const position = this.#reserve(size);
    this.#bytes.write(value, position, 'latin1');
  }

  fixed(value: Uint8Array): void {
    const position = this.#reserve(value.length);
    this.#bytes.set(value, position);
  }

  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  #byte(value: number): void {
    const position = this.#reserve(1);
    this.#bytes[position] = value;
  }

  /**
   * Reserves `length` bytes and returns the position of the first one. This can replace `#bytes`, so callers
   * must read that field only after the call.
   */
  #reserve(length: number): number {
    const position = this.#length;
    this.#length += length;
    if (this.#length > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(2 * this.#length);
      this.#bytes.copy(larger, 0, 0, position);
      this.#bytes = larger;
    }
    return position;
  }
}

// The primitives of Avro's binary encoding (Avro specification 1.12, "Binary Encoding").
//
// Invariants: the reader checks every length against the remaining input before it allocates. All 64 bits of a
// long are kept. Malformed input is a DataError.

import { DataError } from '../../data/data-error.ts';
import { type ExactNumber, fromBigInt } from '../../data/exact-number.ts';

/** A varint of this many bytes has 49 bits, so it can be accumulated in a `number`. */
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

  /** Returns a view of the input. @param size the size of a `fixed`. Default: read a length prefix. */
  bytes(size = Number(this.long())): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#advance(size), size);
  }

  /** Returns the number of items in the next block of an array or map. 0 ends it. */
  blockCount(): number {
    const count = Number(this.long());
    // A negative count is followed by the block's size in bytes.
    if (count < 0) this.long();
    return Math.abs(count);
  }

  /** Consumes `length` bytes and returns their position. */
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

  /** Can replace the buffer, so callers must read `#bytes` afterwards. */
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

// A minimal Protocol Buffers reader for OTLP metrics. Fields may come in any order, and unknown fields can be
// skipped.
//
//   message:  [tag][value] [tag][value] ...       tag: (field number << 3) | wire type, a varint
//   types:    0 varint    1 eight bytes    2 length, then that many bytes    5 four bytes
//
// Invariants: for any input, reading terminates and either yields fields or throws ProtobufError.

export class ProtobufError extends Error {
  override readonly name = 'ProtobufError';
}

export const WireType = { VARINT: 0, I64: 1, LEN: 2, I32: 5 } as const;

/** A 64-bit varint has at most ten bytes. */
const MAX_VARINT_BYTES = 10;

/**
 * The number of fields that may still be read, shared by a message and its nested messages. A field can be as
 * small as two bytes, but costs time and memory.
 */
export interface FieldBudget {
  remaining: number;
}

/** Iterates over the fields of one message. Call `next`, then either the matching `read` method or `skip`. */
export class ProtobufReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #budget: FieldBudget;
  #position = 0;
  /** The number and wire type of the current field. */
  field = 0;
  wireType = 0;

  constructor(bytes: Uint8Array, budget: FieldBudget) {
    this.#bytes = bytes;
    this.#budget = budget;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** Moves to the next field. Returns false at the end. */
  next(): boolean {
    if (this.#position >= this.#bytes.length) return false;
    if (this.#budget.remaining === 0) throw new ProtobufError('the message has too many fields');
    this.#budget.remaining -= 1;
    const tag = this.#varint();
    this.field = Math.floor(tag / 8);
    this.wireType = tag % 8;
    if (this.field === 0) throw new ProtobufError('invalid field number 0');
    return true;
  }

  /** Loses precision above 2^53. Negative values are read as unsigned. */
  readVarint(): number {
    this.#expect(WireType.VARINT);
    return this.#varint();
  }

  readDouble(): number {
    this.#expect(WireType.I64);
    return this.#view.getFloat64(this.#advance(8), true);
  }

  /** Reads a signed 64-bit integer. Loses precision above 2^53. */
  readFixed64(): number {
    this.#expect(WireType.I64);
    return Number(this.#view.getBigInt64(this.#advance(8), true));
  }

  /** Returns a view, not a copy. */
  readBytes(): Uint8Array {
    this.#expect(WireType.LEN);
    const length = this.#varint();
    const start = this.#advance(length);
    return this.#bytes.subarray(start, start + length);
  }

  readString(): string {
    const bytes = this.readBytes();
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
  }

  skip(): void {
    switch (this.wireType) {
      case WireType.VARINT:
        this.#varint();
        break;
      case WireType.I64:
        this.#advance(8);
        break;
      case WireType.LEN:
        this.#advance(this.#varint());
        break;
      case WireType.I32:
        this.#advance(4);
        break;
      default:
        throw new ProtobufError(`invalid wire type ${this.wireType}`);
    }
  }

  #expect(wireType: number): void {
    if (this.wireType !== wireType)
      throw new ProtobufError(`field ${this.field} has wire type ${this.wireType}, not ${wireType}`);
  }

  #varint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < MAX_VARINT_BYTES; count++) {
      const byte = this.#bytes[this.#advance(1)] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
      scale *= 128;
    }
    throw new ProtobufError(`a varint has more than ${MAX_VARINT_BYTES} bytes`);
  }

  /** Advances by `count` bytes and returns their start position. */
  #advance(count: number): number {
    const start = this.#position;
    if (count > this.#bytes.length - start)
      throw new ProtobufError(
        `${count} bytes are needed at position ${start}, but only ${this.#bytes.length - start} remain`,
      );
    this.#position = start + count;
    return start;
  }
}

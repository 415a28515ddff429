// 32-bit xxHash with seed 0, the checksum of LZ4 frames.

const PRIME_1 = 0x9e3779b1;
const PRIME_2 = 0x85ebca77;
const PRIME_3 = 0xc2b2ae3d;
const PRIME_4 = 0x27d4eb2f;
const PRIME_5 = 0x165667b1;

/** Computes the hash incrementally. */
export class Xxh32 {
  #acc1 = (PRIME_1 + PRIME_2) | 0;
  #acc2 = PRIME_2 | 0;
  #acc3 = 0;
  #acc4 = -PRIME_1 | 0;
  #size = 0;
  /** The buffered input that does not yet fill a 16-byte stripe. */
  readonly #rest = new Uint8Array(16);
  #restSize = 0;

  update(bytes: Uint8Array, start: number, end: number): void {
    this.#size += end - start;
    let at = start;
    if (this.#restSize > 0) {
      while (this.#restSize < 16 && at < end) this.#rest[this.#restSize++] = bytes[at++]!;
      if (this.#restSize < 16) return;
      this.#processStripes(this.#rest, 0, 16);
      this.#restSize = 0;
    }
    at = this.#processStripes(bytes, at, end);
    while (at < end) this.#rest[this.#restSize++] = bytes[at++]!;
  }

  /** Returns the hash as an unsigned integer. */
  digest(): number {
    let hash =
      this.#size >= 16
        ? rotate(this.#acc1, 1) + rotate(this.#acc2, 7) + rotate(this.#acc3, 12) + rotate(this.#acc4, 18)
        : PRIME_5;
    hash = (hash + this.#size) | 0;
    const rest = this.#rest;
    const end = this.#restSize;
    let at = 0;
    for (; at + 4 <= end; at += 4) {
      hash = Math.imul(rotate((hash + Math.imul(word(rest, at), PRIME_3)) | 0, 17), PRIME_4);
    }
    for (; at < end; at++) hash = Math.imul(rotate((hash + Math.imul(rest[at]!, PRIME_5)) | 0, 11), PRIME_1);
    hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
    hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
    return (hash ^ (hash >>> 16)) >>> 0;
  }

  /** Processes all complete stripes and returns the position of the remainder. */
  #processStripes(bytes: Uint8Array, start: number, end: number): number {
    let acc1 = this.#acc1;
    let acc2 = this.#acc2;
    let acc3 = this.#acc3;
    let acc4 = this.#acc4;
    let at = start;
    for (const last = end - 16; at <= last; at += 16) {
      acc1 = round(acc1, word(bytes, at));
      acc2 = round(acc2, word(bytes, at + 4));
      acc3 = round(acc3, word(bytes, at + 8));
      acc4 = round(acc4, word(bytes, at + 12));
    }
    this.#acc1 = acc1;
    this.#acc2 = acc2;
    this.#acc3 = acc3;
    this.#acc4 = acc4;
    return at;
  }
}

/** Returns the hash of `bytes[start, end)` as an unsigned integer. */
export function xxh32(bytes: Uint8Array, start: number, end: number): number {
  const hash = new Xxh32();
  hash.update(bytes, start, end);
  return hash.digest();
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}

function word(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function round(acc: number, input: number): number {
  return Math.imul(rotate((acc + Math.imul(input, PRIME_2)) | 0, 13), PRIME_1);
}

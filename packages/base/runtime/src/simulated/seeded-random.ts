// A deterministic Random. It uses sfc32, the Small Fast Counting generator by Chris Doty-Humphrey, which has
// 128 bits of state and a period of at least 2^32. It passes PractRand, but is not cryptographically secure.
//
// Invariants: a seed produces the same sequence on every machine and in every version, so that failing seeds
// stay reproducible. A test pins the first values.

import assert from 'node:assert/strict';

import type { Random } from '../random.ts';

/** The number of initial outputs to discard, so that similar seeds diverge. */
const WARM_UP_ROUNDS = 20;

const TWO_TO_32 = 2 ** 32;

export class SeededRandom implements Random {
  #a: number;
  #b: number;
  #c: number;
  #counter: number;

  /** @param seed a non-negative safe integer */
  constructor(seed: number) {
    assert(Number.isSafeInteger(seed) && seed >= 0, `seed ${seed} is not a non-negative safe integer`);
    this.#a = seed >>> 0;
    this.#b = Math.floor(seed / TWO_TO_32);
    this.#c = 0x9e3779b9;
    this.#counter = 1;
    for (let round = 0; round < WARM_UP_ROUNDS; round++) {
      this.next();
    }
  }

  /** Returns the next 32 bits as an unsigned integer. */
  next(): number {
    const result = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + result) | 0;
    return result >>> 0;
  }

  integer(bound: number): number {
    assert(
      Number.isSafeInteger(bound) && bound > 0 && bound <= TWO_TO_32,
      `bound ${bound} is not in 1..2^32`,
    );
    // Use rejection sampling to avoid modulo bias.
    const limit = TWO_TO_32 - (TWO_TO_32 % bound);
    for (;;) {
      const drawn = this.next();
      if (drawn < limit) {
        return drawn % bound;
      }
    }
  }

  bytes(count: number): Uint8Array {
    const bytes = new Uint8Array(count);
    for (let at = 0; at < count; at++) {
      bytes[at] = this.next() >>> 24;
    }
    return bytes;
  }

  /** Returns true with the given probability, from 0 to 1. */
  chance(probability: number): boolean {
    return this.next() < probability * TWO_TO_32;
  }

  /**
   * Returns an independent generator seeded from this one. Give each component its own fork, so that it does
   * not affect the values that other components draw.
   */
  fork(): SeededRandom {
    return new SeededRandom(this.next() * 2 ** 21 + (this.next() >>> 11));
  }
}

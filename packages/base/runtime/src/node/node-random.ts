// Implements Random with the cryptographic generator of the operating system. A weaker generator is not
// enough, because random IDs such as topic IDs and member IDs must not repeat across processes.
// A client uses random integers only to pick a partition, a broker or a backoff, so those integers do not
// need to be secure. `NodeClientRandom` takes them from Math.random(). Most clients then never load
// node:crypto, which uses 3 MB of memory.

import assert from 'node:assert/strict';
import type * as Crypto from 'node:crypto';

import type { Random } from '../random.ts';

/** The largest `bound` that Random allows. */
const MAX_BOUND = 2 ** 32;

const crypto = (): typeof Crypto => process.getBuiltinModule('node:crypto');

export class NodeRandom implements Random {
  readonly #crypto = crypto();

  integer(bound: number): number {
    checkBound(bound);
    return this.#crypto.randomInt(bound);
  }

  bytes(count: number): Uint8Array {
    return this.#crypto.randomBytes(count);
  }
}

/** A Random for clients. Its bytes are cryptographically secure, but its integers are not. */
export class NodeClientRandom implements Random {
  integer(bound: number): number {
    checkBound(bound);
    return Math.floor(Math.random() * bound);
  }

  bytes(count: number): Uint8Array {
    return crypto().randomBytes(count);
  }
}

function checkBound(bound: number): void {
  assert(Number.isSafeInteger(bound) && bound > 0 && bound <= MAX_BOUND, `bound ${bound} is not in 1..2^32`);
}

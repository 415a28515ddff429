// Maps each key to its latest offset, like Kafka's OffsetMap. It is a fixed-size hash table with linear
// probing, stored in typed arrays. Keys themselves are not stored.
//
//   slot:  uint32 x 4   the first 128 bits of the key's SHA-256
//          float64      the latest offset + 1, or 0 if the slot is free
//
// Invariants:
// - Two keys collide only if 128 bits of their SHA-256 digests match.
// - At most `capacity` keys are stored, so every probe sequence reaches a free slot.
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';

export const KEY_MAP_SLOT_BYTES = 24;
const DIGEST_WORDS = 4;

export class KeyMap {
  /** The maximum number of keys. */
  readonly capacity: number;
  readonly #slots: number;
  readonly #digests: Uint32Array;
  readonly #offsetsPlusOne: Float64Array;
  readonly #digest = new Uint32Array(DIGEST_WORDS);
  #size = 0;

  /**
   * @param maxBytes the memory limit
   * @param loadFactor the maximum fraction of slots in use
   * @param maxKeys an upper bound on the number of keys, which lets a small log use a smaller table
   */
  constructor(maxBytes: number, loadFactor: number, maxKeys = Infinity) {
    const needed = Math.ceil((maxKeys + 1) / loadFactor) + 1;
    this.#slots = Math.max(2, Math.min(Math.floor(maxBytes / KEY_MAP_SLOT_BYTES), needed));
    this.capacity = Math.min(this.#slots - 1, Math.max(1, Math.floor(this.#slots * loadFactor)));
    this.#digests = new Uint32Array(this.#slots * DIGEST_WORDS);
    this.#offsetsPlusOne = new Float64Array(this.#slots);
  }

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#digests.byteLength + this.#offsetsPlusOne.byteLength;
  }

  /** Frees the memory. An idle broker may not collect it for a long time. The map is unusable afterwards. */
  [Symbol.dispose](): void {
    for (const { buffer } of [this.#digests, this.#offsetsPlusOne]) (buffer as ArrayBuffer).transfer(0);
  }

  /**
   * Sets the latest offset of `key`. Offsets must be added in order. Returns false if the key is new and the
   * map is full.
   */
  put(key: Uint8Array, offset: number): boolean {
    const slot = this.#find(key);
    if (this.#offsetsPlusOne[slot] === 0) {
      if (this.#size === this.capacity) return false;
      this.#size += 1;
      this.#digests.set(this.#digest, slot * DIGEST_WORDS);
    }
    assert(offset >= this.#offsetsPlusOne[slot]! - 1, 'keys must be added in offset order');
    this.#offsetsPlusOne[slot] = offset + 1;
    return true;
  }

  /** Returns the latest offset of `key`, or -1 if it is not in the map. */
  get(key: Uint8Array): number {
    return this.#offsetsPlusOne[this.#find(key)]! - 1;
  }

  /** Returns the key's slot, or the free slot where it would be inserted. */
  #find(key: Uint8Array): number {
    const wanted = this.#digest;
    digestInto(wanted, key);
    const digests = this.#digests;
    let slot = wanted[0]! % this.#slots;
    while (this.#offsetsPlusOne[slot] !== 0) {
      const at = slot * DIGEST_WORDS;
      if (
        digests[at] === wanted[0] &&
        digests[at + 1] === wanted[1] &&
        digests[at + 2] === wanted[2] &&
        digests[at + 3] === wanted[3]
      ) {
        return slot;
      }
      slot = slot + 1 === this.#slots ? 0 : slot + 1;
    }
    return slot;
  }
}

/**
 * Writes the first 128 bits of the key's SHA-256 to `target`. The digest is requested as a latin1 string,
 * which is much faster than a Buffer.
 */
function digestInto(target: Uint32Array, key: Uint8Array): void {
  const text = hash('sha256', key, 'latin1');
  for (let word = 0; word < DIGEST_WORDS; word++) {
    const at = word * 4;
    target[word] =
      (text.charCodeAt(at) << 24) |
      (text.charCodeAt(at + 1) << 16) |
      (text.charCodeAt(at + 2) << 8) |
      text.charCodeAt(at + 3);
  }
}

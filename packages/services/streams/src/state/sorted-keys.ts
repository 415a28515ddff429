// An ordered set of strings, as a list of sorted chunks. Keys are sorted only when they are first read, so a
// store that is never scanned pays nothing.
//
// Invariant: no chunk is empty, and each chunk's keys sort before those of the next.

import { binarySearch, InternalLimit, invariant } from '@moldau/primitives';

const MAX_CHUNK_KEYS = new InternalLimit('streams.chunk-keys', 256, [2, 4]);

export class SortedKeys {
  #chunks: string[][] = [];
  #unsorted: string[] = [];

  /** The key must not be in the set yet. */
  add(key: string): void {
    this.#unsorted.push(key);
  }

  /** Calls `keep` once for each key, and removes the keys for which it returns false. */
  retain(keep: (key: string) => boolean): void {
    this.#chunks = this.#chunks.map((chunk) => chunk.filter(keep)).filter(({ length }) => length > 0);
    this.#unsorted = this.#unsorted.filter(keep);
  }

  /** Calls `visit` for each key from `from` on, in order, until it returns false. */
  visit(from: string, visit: (key: string) => boolean): void {
    if (this.#unsorted.length > 0) {
      for (const key of this.#unsorted) this.#insert(key);
      this.#unsorted = [];
    }
    const first = this.#findChunk(from);
    for (let index = first; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!;
      for (let at = index === first ? lowerBound(chunk, from) : 0; at < chunk.length; at++)
        if (!visit(chunk[at]!)) return;
    }
  }

  #insert(key: string): void {
    const index = this.#findChunk(key);
    const chunk = (this.#chunks[index] ??= []);
    const at = lowerBound(chunk, key);
    invariant(chunk[at] !== key, 'key is added twice');
    chunk.splice(at, 0, key);
    if (chunk.length > MAX_CHUNK_KEYS.value)
      this.#chunks.splice(index + 1, 0, chunk.splice(MAX_CHUNK_KEYS.value / 2));
  }

  /** Returns the index of the last chunk that starts at or before `key`, or 0. */
  #findChunk(key: string): number {
    return binarySearch(1, this.#chunks.length, startsAtOrBefore, this.#chunks, key) - 1;
  }
}

/** Returns the index of the first of the sorted `keys` that is not before `key`. */
export function lowerBound(keys: readonly string[], key: string): number {
  return binarySearch(0, keys.length, isBefore, keys, key);
}

function isBefore(index: number, keys: readonly string[], key: string): boolean {
  return keys[index]! < key;
}

function startsAtOrBefore(index: number, chunks: readonly (readonly string[])[], key: string): boolean {
  return chunks[index]![0]! <= key;
}

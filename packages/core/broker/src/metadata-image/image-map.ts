// A map with structural sharing for large metadata images. Each image's map shares all but the most recent
// changes with the previous one, so the cost of a change does not grow with the map. A cluster may have
// hundreds of thousands of topics.
//
//   #base    a snapshot as of some earlier image; shared and never modified
//   #delta   entries set or deleted (undefined) since then; copied for each image
//
// The delta is merged into a new base once its copies have cost as much as a merge does. Small maps stay
// plain Maps, which are cheaper to copy and read.
//
// Invariant: a map does not change once it is part of an image.

/** The number of entries from which sharing a map is cheaper than copying it. */
const SHARING_THRESHOLD = 1000;

/** Returns a writable copy of `map`. Do not modify the copy after its image has been published. */
export function forkMap<Key, Value>(map: ReadonlyMap<Key, Value>): Map<Key, Value> | ImageMap<Key, Value> {
  if (map instanceof ImageMap) return map.fork();
  return map.size < SHARING_THRESHOLD ? new Map(map) : new ImageMap(map, new Map(), map.size);
}

/**
 * A map that consists of a shared base and its own recent changes. Values must not be undefined, which marks
 * a deletion.
 */
class ImageMap<Key, Value> implements ReadonlyMap<Key, Value> {
  readonly #base: ReadonlyMap<Key, Value>;
  readonly #delta: Map<Key, Value | undefined>;
  #size: number;
  /** The number of delta entries that were copied since the base was built. */
  readonly #copied: number;

  constructor(base: ReadonlyMap<Key, Value>, delta: Map<Key, Value | undefined>, size: number, copied = 0) {
    this.#copied = copied;
    this.#base = base;
    this.#delta = delta;
    this.#size = size;
  }

  fork(): ImageMap<Key, Value> {
    const copied = this.#copied + this.#delta.size;
    if (copied < this.#base.size) return new ImageMap(this.#base, new Map(this.#delta), this.#size, copied);
    // Copying a plain Map is faster than iterating over this one. The order is that of `entries`.
    const merged = new Map(this.#base);
    for (const [key, value] of this.#delta) {
      merged.delete(key);
      if (value !== undefined) merged.set(key, value);
    }
    return new ImageMap(merged, new Map(), this.#size);
  }

  get size(): number {
    return this.#size;
  }

  get(key: Key): Value | undefined {
    const latest = this.#delta.get(key);
    return latest !== undefined || this.#delta.has(key) ? latest : this.#base.get(key);
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined;
  }

  set(key: Key, value: Value): void {
    if (!this.has(key)) this.#size += 1;
    this.#delta.set(key, value);
  }

  delete(key: Key): void {
    if (!this.has(key)) return;
    this.#size -= 1;
    this.#delta.set(key, undefined);
  }

  *entries(): MapIterator<[Key, Value]> {
    for (const entry of this.#base) if (!this.#delta.has(entry[0])) yield entry;
    for (const [key, value] of this.#delta) if (value !== undefined) yield [key, value];
  }

  *keys(): MapIterator<Key> {
    for (const [key] of this.entries()) yield key;
  }

  *values(): MapIterator<Value> {
    // A lookup for each key of the base costs more than the rest of the iteration.
    if (this.#delta.keys().some((key) => this.#base.has(key))) {
      for (const [key, value] of this.#base) if (!this.#delta.has(key)) yield value;
    } else yield* this.#base.values();
    for (const value of this.#delta.values()) if (value !== undefined) yield value;
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  forEach(callback: (value: Value, key: Key, map: ReadonlyMap<Key, Value>) => void): void {
    for (const [key, value] of this.entries()) callback(value, key, this);
  }
}

// A map with structural sharing for large metadata images. Each image's map shares all but the most recent
// changes with the previous one, so the cost of a change does not grow with the map. A cluster may have
// hundreds of thousands of topics.
//
//   #base    a snapshot as of some earlier image; shared and never modified
//   #delta   entries set or deleted (undefined) since then; copied for each image
//
// A delta that has grown too large is merged into a new base. Small maps stay plain Maps, which are cheaper
// to copy and read.
//
// Invariant: a map does not change once it is part of an image.

/** From this size on, sharing is cheaper than copying. */
const LARGE = 1000;
/** About the square root of the largest expected map, which balances the costs of copying and merging. */
const MOST_CHANGES = 500;

/** Returns a writable successor of `map`. It may be modified until its image is published. */
export function nextMap<Key, Value>(map: ReadonlyMap<Key, Value>): Map<Key, Value> | ImageMap<Key, Value> {
  if (map instanceof ImageMap) return map.next();
  return map.size < LARGE ? new Map(map) : new ImageMap(map, new Map(), map.size);
}

/** Values must not be undefined. */
class ImageMap<Key, Value> implements ReadonlyMap<Key, Value> {
  readonly #all: ReadonlyMap<Key, Value>;
  readonly #since: Map<Key, Value | undefined>;
  #size: number;

  constructor(all: ReadonlyMap<Key, Value>, since: Map<Key, Value | undefined>, size: number) {
    this.#all = all;
    this.#since = since;
    this.#size = size;
  }

  next(): ImageMap<Key, Value> {
    return this.#since.size < MOST_CHANGES
      ? new ImageMap(this.#all, new Map(this.#since), this.#size)
      : new ImageMap(new Map(this), new Map(), this.#size);
  }

  get size(): number {
    return this.#size;
  }

  get(key: Key): Value | undefined {
    const latest = this.#since.get(key);
    return latest !== undefined || this.#since.has(key) ? latest : this.#all.get(key);
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined;
  }

  set(key: Key, value: Value): void {
    if (!this.has(key)) this.#size += 1;
    this.#since.set(key, value);
  }

  delete(key: Key): void {
    if (!this.has(key)) return;
    this.#size -= 1;
    this.#since.set(key, undefined);
  }

  *entries(): MapIterator<[Key, Value]> {
    for (const entry of this.#all) if (!this.#since.has(entry[0])) yield entry;
    for (const [key, value] of this.#since) if (value !== undefined) yield [key, value];
  }

  *keys(): MapIterator<Key> {
    for (const [key] of this.entries()) yield key;
  }

  *values(): MapIterator<Value> {
    for (const [, value] of this.entries()) yield value;
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }

  forEach(callback: (value: Value, key: Key, map: ReadonlyMap<Key, Value>) => void): void {
    for (const [key, value] of this.entries()) callback(value, key, this);
  }
}

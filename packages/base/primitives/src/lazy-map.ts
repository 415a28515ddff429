// A map that needs almost no memory while it is empty. An empty Map takes 200 bytes, and a broker has several
// mostly empty maps for each of up to 200,000 partitions.
//
// Invariants: entries are iterated in insertion order, and may be deleted meanwhile.

const EMPTY: ReadonlyMap<never, never> = new Map<never, never>();

export class LazyMap<Key, Value> {
  #map: Map<Key, Value> | undefined;

  get size(): number {
    return this.#map?.size ?? 0;
  }

  get(key: Key): Value | undefined {
    return this.#map?.get(key);
  }

  set(key: Key, value: Value): void {
    (this.#map ??= new Map()).set(key, value);
  }

  /** Returns false if the map did not have the key. */
  delete(key: Key): boolean {
    const isDeleted = this.#map?.delete(key) === true;
    if (this.#map?.size === 0) this.clear();
    return isDeleted;
  }

  clear(): void {
    this.#map = undefined;
  }

  keys(): MapIterator<Key> {
    return (this.#map ?? EMPTY).keys();
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return (this.#map ?? EMPTY).entries();
  }
}

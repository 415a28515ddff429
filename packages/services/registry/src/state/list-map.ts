// A map from a key to a short list. It uses less memory than a map of sets.

const NONE: readonly never[] = [];

export class ListMap<Key, Item> {
  readonly #lists = new Map<Key, Item[]>();

  /** The number of keys that have items. */
  get size(): number {
    return this.#lists.size;
  }

  keys(): MapIterator<Key> {
    return this.#lists.keys();
  }

  /** Returns the list itself, which changes with the map. Copy it before an `await`. */
  get(key: Key): readonly Item[] {
    return this.#lists.get(key) ?? NONE;
  }

  /** Inserts the item at `index`, or at the end. */
  add(key: Key, item: Item, index?: number): void {
    const list = this.#lists.get(key);
    if (list === undefined) this.#lists.set(key, [item]);
    else list.splice(index ?? list.length, 0, item);
  }

  remove(key: Key, item: Item): void {
    const list = this.#lists.get(key);
    const index = list?.indexOf(item) ?? -1;
    if (list === undefined || index < 0) return;
    if (list.length === 1) this.#lists.delete(key);
    else list.splice(index, 1);
  }
}

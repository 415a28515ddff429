// Rolls back a coordinator's state when the log discards records that were already applied.
//
// The coordinator handles each request on the latest state, which may not be durable yet. The undo log
// records the previous value of every change. Changes are numbered by position:
//
//        truncated           retained: can be undone
//   ---------------------|--------------------------|
//                  firstRetained                 position
//
//   append becomes durable   -> truncate up to the next pending append
//   append is discarded      -> roll back to the position before that append
//
// Invariants:
// - All mutable coordinator state visible to requests is held in UndoMaps that share one UndoLog.
// - Values in the maps are never mutated in place.
import assert from 'node:assert/strict';

interface Change {
  readonly map: Restorable;
  readonly key: unknown;
  /** The key's value before the change, or ABSENT if the key was not in the map. */
  readonly previous: unknown;
}

interface Restorable {
  restore(key: unknown, previous: unknown): void;
}

const ABSENT: unique symbol = Symbol('absent');

export class UndoLog {
  #changes: Change[] = [];
  #firstRetained = 0;

  /**
   * The position of the next change, which is the number of truncated and retained changes. Pass it to
   * `rollBackTo` later to return to the current state.
   */
  get position(): number {
    return this.#firstRetained + this.#changes.length;
  }

  /** The number of retained changes. */
  get size(): number {
    return this.#changes.length;
  }

  record(map: Restorable, key: unknown, previous: unknown): void {
    this.#changes.push({ map, key, previous });
  }

  /** Undoes every change from `position` on, newest first. */
  rollBackTo(position: number): void {
    assert(
      position >= this.#firstRetained && position <= this.position,
      'cannot roll back to a truncated or future position',
    );
    while (this.position > position) {
      const change = this.#changes.pop();
      assert(change !== undefined);
      change.map.restore(change.key, change.previous);
    }
  }

  /** Drops the changes before `position`. They can no longer be undone. */
  truncateBefore(position: number): void {
    assert(position <= this.position, 'cannot truncate beyond the current position');
    if (position <= this.#firstRetained) return;
    this.#changes = position === this.position ? [] : this.#changes.slice(position - this.#firstRetained);
    this.#firstRetained = position;
  }
}

/** A Map that records its changes in an UndoLog. A rollback restores the entries but not their order. */
export class UndoMap<Key, Value> {
  readonly #log: UndoLog;
  readonly #map = new Map<Key, Value>();
  readonly #onChange: ((before: Value | undefined, after: Value | undefined) => void) | undefined;

  /**
   * @param onChange called before every change, including rollbacks. Use it to maintain totals over the
   *   values.
   */
  constructor(log: UndoLog, onChange?: (before: Value | undefined, after: Value | undefined) => void) {
    this.#log = log;
    this.#onChange = onChange;
  }

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  set(key: Key, value: Value): void {
    this.#log.record(this, key, this.#map.has(key) ? this.#map.get(key) : ABSENT);
    this.#onChange?.(this.#map.get(key), value);
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.#map.has(key)) return false;
    this.#log.record(this, key, this.#map.get(key));
    this.#onChange?.(this.#map.get(key), undefined);
    return this.#map.delete(key);
  }

  keys(): MapIterator<Key> {
    return this.#map.keys();
  }

  values(): MapIterator<Value> {
    return this.#map.values();
  }

  [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.#map[Symbol.iterator]();
  }

  /** Restores an entry's previous value during a rollback. Only the UndoLog may call this. */
  restore(key: unknown, previous: unknown): void {
    this.#onChange?.(this.#map.get(key as Key), previous === ABSENT ? undefined : (previous as Value));
    if (previous === ABSENT) this.#map.delete(key as Key);
    else this.#map.set(key as Key, previous as Value);
  }
}

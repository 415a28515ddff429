// The stores that an instance has on its disk, and the limit on their memory.
//
//   every FLUSH_INTERVAL_MS, or when the cache is full:  flush each store in slices --> evict if it is full
//
// Invariants:
// - The caches exceed their limit only by the changes that are not yet committed, and by one turn of work.
// - Each call of `maintain()` does a bounded amount of work.

import type { StateDatabase } from './state-database.ts';
import { Store } from './store.ts';

/** After a crash, a store is at most this far behind its changelog. */
const FLUSH_INTERVAL_MS = 10_000;
/** How long a store is kept after its task has moved away, like `state.cleanup.delay.ms`. */
const UNUSED_MS = 600_000;

export class LocalState {
  readonly database: StateDatabase;
  readonly #stores = new Map<string, Store>();
  readonly #unusedSince = new Map<Store, number>();
  readonly #cacheBytes: number;
  /** The memory that the last eviction could not free. */
  #pinnedBytes = 0;
  /** The stores that the current round has yet to flush. */
  #flushing: Store[] = [];
  #flushAtMs = 0;
  /** Whether SQLite can still have entries of dropped stores. Each round of flushes checks that again. */
  #needsCleanUp = true;

  constructor(database: StateDatabase, cacheBytes: number) {
    this.database = database;
    this.#cacheBytes = cacheBytes;
    for (const stored of database.listStores())
      this.#stores.set(stored.name, new Store(database, stored.name, stored));
  }

  get stores(): Iterable<Store> {
    return this.#stores.values();
  }

  /** While this is true, the caller must call `maintain()` instead of using the stores. */
  get isFull(): boolean {
    return this.bytes > this.#pinnedBytes + this.#cacheBytes;
  }

  get bytes(): number {
    let bytes = 0;
    for (const store of this.#stores.values()) bytes += store.bytes;
    return bytes;
  }

  /** Returns a partition of a store, and creates it if needed. */
  open(name: string, partition: number): Store {
    const id = storeId(name, partition);
    if (!this.#stores.has(id)) this.#stores.set(id, new Store(this.database, id));
    return this.#stores.get(id)!;
  }

  /** Flushes, evicts and deletes a little. Returns whether it has more to do. */
  maintain(nowMs: number): boolean {
    if (this.#flushing.length === 0) {
      const isFlushDue = nowMs >= this.#flushAtMs || this.isFull;
      if (!isFlushDue) {
        if (this.#needsCleanUp) this.#needsCleanUp = this.database.cleanUp();
        return this.#needsCleanUp;
      }
      this.#flushing = [...this.#stores.values()];
      this.#flushAtMs = nowMs + FLUSH_INTERVAL_MS;
      this.#needsCleanUp = true;
    }
    while (this.#flushing.length > 0) {
      if (this.#flushing.at(-1)!.flush()) return true;
      this.#flushing.pop();
    }
    if (this.isFull) {
      for (const store of this.#stores.values()) store.evict();
      this.#pinnedBytes = this.bytes;
    }
    return false;
  }

  /** Deletes the stores that have not been in `used` for a while. */
  dropUnused(used: ReadonlySet<Store>, nowMs: number): void {
    for (const store of this.#stores.values()) {
      if (used.has(store)) this.#unusedSince.delete(store);
      else if (!this.#unusedSince.has(store)) this.#unusedSince.set(store, nowMs);
      else if (nowMs - this.#unusedSince.get(store)! >= UNUSED_MS) {
        store.drop();
        this.#stores.delete(store.id);
        this.#unusedSince.delete(store);
        this.#flushing = this.#flushing.filter((each) => each !== store);
      }
    }
  }

  /** Writes all committed changes to SQLite. */
  flush(): void {
    // The first round can be the rest of a flush that began earlier.
    for (let round = 0; round < 2; round++) for (const store of this.#stores.values()) while (store.flush());
  }
}

export const storeId = (name: string, partition: number): string => `${name}/${partition}`;

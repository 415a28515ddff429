// Per-client quota state (rates, token buckets) for the clients seen recently. A client can use any number of
// client IDs, so this class limits its memory and expires entries after an hour without use.
//
// Evicting an entry resets its rate. To keep that fair, a principal that cycles through client IDs evicts its
// own entries, not those of other principals.
//
// Invariants: `#entries` is ordered by last use and has the same keys as `#pool`.
import { FairPool } from '../../resources/fair-pool.ts';

/**
 * The measured size of one SampledRate with all its windows, in bytes. The entry's key is counted separately.
 */
const ENTRY_BYTES = 700;
const CHARACTER_BYTES = 2;
/** An entry expires after this long without use, as in Kafka. */
export const TRACKED_CLIENT_IDLE_MS = 3_600_000;

interface Entry<Value> {
  readonly value: Value;
  lastUsedMs: number;
}

export class TrackedClients<Value> {
  readonly #entries = new Map<string, Entry<Value>>();
  readonly #maxBytes: number;
  #pool = new FairPool<string>();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** The estimated memory used by the entries, in bytes. */
  get bytes(): number {
    return this.#pool.weight;
  }

  get size(): number {
    return this.#entries.size;
  }

  /**
   * Returns the value for `key`, creating the value if it is missing.
   * @param principal the principal that is charged for the memory of a new entry
   */
  get(key: string, nowMs: number, create: () => Value, principal = ''): Value {
    let entry = this.#entries.get(key);
    if (entry === undefined) {
      const bytes = ENTRY_BYTES + key.length * CHARACTER_BYTES;
      this.#evict(nowMs, bytes);
      this.#pool.set(key, [principal], bytes);
      entry = { value: create(), lastUsedMs: nowMs };
    } else {
      this.#entries.delete(key);
      this.#pool.touch(key);
      entry.lastUsedMs = nowMs;
    }
    this.#entries.set(key, entry);
    return entry.value;
  }

  clear(): void {
    this.#pool = new FairPool();
    this.#entries.clear();
  }

  #evict(nowMs: number, neededBytes: number): void {
    for (const [key, { lastUsedMs }] of this.#entries) {
      if (nowMs - lastUsedMs < TRACKED_CLIENT_IDLE_MS) break;
      this.#delete(key);
    }
    while (this.size > 0 && this.#pool.weight + neededBytes > this.#maxBytes)
      this.#delete(this.#pool.cacheVictim as string);
  }

  #delete(key: string): void {
    this.#entries.delete(key);
    this.#pool.delete(key);
  }
}

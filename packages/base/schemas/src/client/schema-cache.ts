// Caches what a serde or a converter has loaded from a registry.
//
// A registry can lose a schema in a failover or a restore, and can then assign its id again. An entry that is
// in use is therefore loaded again from time to time, in the background.
//
// Invariants:
// - A cached value is returned without waiting, even while the registry is unavailable.
// - Concurrent loads of one key share a request, and a failed load changes nothing.

import { type RegistryClient, RegistryError } from './registry-client.ts';

export interface SchemaCacheOptions {
  /** When the cache is full, it evicts the oldest entry. */
  readonly capacity: number;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
  /** The age at which an entry is loaded again, in ms. Default: 60,000. */
  readonly refreshMs?: number | undefined;
}

/** Loads a value. `cached` is set for a refresh. */
type Loader<Value> = (cached: Value | undefined) => Promise<Value>;

interface Entry<Value> {
  readonly value: Value;
  readonly loader: Loader<Value>;
  refreshAtMs: number;
}

const DEFAULT_REFRESH_MS = 60_000;

export class SchemaCache<Key, Value> {
  readonly #options: SchemaCacheOptions;
  readonly #entries = new Map<Key, Entry<Value>>();
  readonly #loading = new Map<Key, Promise<Value>>();

  constructor(options: SchemaCacheOptions) {
    this.#options = options;
  }

  /** Returns the cached value, and starts to refresh it if that is due. */
  get(key: Key): Value | undefined {
    const entry = this.#entries.get(key);
    if (entry !== undefined && this.#options.now() >= entry.refreshAtMs) {
      entry.refreshAtMs = this.#nextRefresh();
      this.#load(key, entry.loader, entry.value).catch(() => {});
    }
    return entry?.value;
  }

  /** Returns the cached value, or else loads it. */
  getOrLoad(key: Key, loader: Loader<Value>): Value | Promise<Value> {
    return this.get(key) ?? this.#load(key, loader, undefined);
  }

  delete(key: Key): void {
    this.#entries.delete(key);
  }

  #load(key: Key, loader: Loader<Value>, cached: Value | undefined): Promise<Value> {
    const entries = this.#entries;
    const loading =
      this.#loading.get(key) ??
      loader(cached)
        .then((value) => {
          entries.set(key, { value, loader, refreshAtMs: this.#nextRefresh() });
          if (entries.size > this.#options.capacity) entries.delete(entries.keys().next().value!);
          return value;
        })
        .finally(() => this.#loading.delete(key));
    this.#loading.set(key, loading);
    return loading;
  }

  #nextRefresh(): number {
    return this.#options.now() + (this.#options.refreshMs ?? DEFAULT_REFRESH_MS);
  }
}

/**
 * Returns the id of a schema for a refresh, and registers the schema only if the subject has lost it. Unlike
 * `register()`, it does not bring back a soft-deleted version.
 *
 * @throws RegistryError
 */
export async function registerIfMissing(
  client: RegistryClient,
  ...[subject, schema, options]: Parameters<RegistryClient['register']>
): Promise<{ readonly id: number }> {
  try {
    return await client.lookup(subject, schema, { ...options, deleted: true });
  } catch (error) {
    if (!(error instanceof RegistryError && error.code === 'NOT_FOUND')) throw error;
    return await client.register(subject, schema, options);
  }
}

// Caches the result of an expensive query that several pages poll.
//
// Invariants:
// - At most one load runs at a time, except after `invalidate()`.
// - A slow load runs less often, so that polling takes a bounded share of the cluster's time.
// - After a failed load, callers get the error instead of the old value.
import type { Clock } from '@moldau/runtime';

const MIN_FRESH_MS = 2000;
/** A value stays fresh for this many times as long as it took to load, up to MAX_FRESH_MS. */
const FRESH_PER_LOAD_TIME = 30;
const MAX_FRESH_MS = 20_000;
/** How long a caller waits for a reload before it gets the old value. */
const MAX_WAIT_MS = 50;
/** An older value is never returned. */
const MAX_AGE_MS = 60_000;

export class CachedValue<Value> {
  readonly #clock: Clock;
  readonly #load: () => Promise<Value>;
  #cached: { readonly value: Value; readonly loadedMs: number; readonly freshMs: number } | undefined;
  #loading: Promise<Value> | undefined;

  constructor(clock: Clock, load: () => Promise<Value>) {
    this.#clock = clock;
    this.#load = load;
  }

  get(): Promise<Value> {
    const cached = this.#cached;
    const ageMs = this.#clock.monotonic() - (cached?.loadedMs ?? -Infinity);
    if (cached !== undefined && ageMs < cached.freshMs) return Promise.resolve(cached.value);
    const loading = (this.#loading ??= this.#reload());
    if (cached === undefined || ageMs > MAX_AGE_MS) return loading;
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(MAX_WAIT_MS, () => resolve(cached.value));
      void loading.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  /** Makes the next `get()` wait for a load that starts after this call. */
  invalidate(): void {
    this.#cached = undefined;
    this.#loading = undefined;
  }

  #reload(): Promise<Value> {
    const startedMs = this.#clock.monotonic();
    const loading = this.#load();
    const finish = (loaded?: { readonly value: Value }): void => {
      if (this.#loading !== loading) return;
      const loadedMs = this.#clock.monotonic();
      const freshMs = Math.min((loadedMs - startedMs) * FRESH_PER_LOAD_TIME, MAX_FRESH_MS);
      this.#cached = loaded && { ...loaded, loadedMs, freshMs: Math.max(freshMs, MIN_FRESH_MS) };
      this.#loading = undefined;
    };
    loading.then(
      (value) => finish({ value }),
      () => finish(),
    );
    return loading;
  }
}

// An ObjectStore that hedges slow requests: it sends the same request again and uses the first response. A
// few requests to an object store take many times longer than the others, and a second request is rarely
// slow as well. Ranged GETs and unconditional PUTs are hedged.
//
//   request ----- slower than recent requests of its size -----> hedge --> first success cancels the other
//
// A hedged PUT writes the same bytes to the same key, as a retry does. It needs no second intent, and it is
// harmless if the cancelled request still takes effect.
//
// Invariants:
// - Only successful requests add to the hedge budget. Hedges add at most `HEDGES_PER_SUCCESS` to the load of
//   an overloaded store. After a request has failed, no hedge is sent until a request succeeds.
// - If the first request finishes before its hedge, the whole store has probably become slower. No hedge is
//   sent until the latency tracker has enough new samples.
// - An operation settles only after both of its requests have settled, so the caller can reuse its buffers.
// - The failure of a hedge is ignored. The failure of the first request fails the operation.
import {
  type Clock,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  type RequestOptions,
  type StoredObject,
} from '@moldau/runtime';
import type { BrokerCollection } from '../../instrumentation/metrics/catalog.ts';

const HEDGES_PER_SUCCESS = 0.05;
/** The capacity of the hedge budget. */
const MAX_HEDGE_BURST = 8;
/** The limit for each operation. A hedged GET needs a second buffer, so this also limits memory. */
const MAX_CONCURRENT_HEDGES = { put: 2, get: 4 };
/** This many slow samples out of `MAX_SAMPLES` raise `SLOW_QUANTILE`. */
const SUCCESSES_AFTER_LOST_HEDGE = 5;

/** Latency is tracked separately for requests up to each of these sizes in bytes. */
const SIZE_CLASSES = [2 ** 18, 2 ** 20, 2 ** 22, 2 ** 24, Infinity];
const MAX_SAMPLES = 64;
const MIN_SAMPLES = 3;
/** A request is slow once it has exceeded this quantile, `SLOW_MEDIAN_FACTOR` and `MIN_HEDGE_DELAY_MS`. */
const SLOW_QUANTILE = 0.95;
const SLOW_MEDIAN_FACTOR = 1.5;
const MIN_HEDGE_DELAY_MS = 25;

export class HedgedObjectStore implements ObjectStore {
  readonly name: string;
  readonly #store: ObjectStore;
  readonly #put: Hedger;
  readonly #get: Hedger;

  constructor(store: ObjectStore, clock: Clock) {
    this.name = store.name;
    this.#store = store;
    this.#put = new Hedger(clock, MAX_CONCURRENT_HEDGES.put);
    this.#get = new Hedger(clock, MAX_CONCURRENT_HEDGES.get);
  }

  /** The number of slow requests since startup, by operation and by the outcome of the hedge. */
  get hedges(): Record<'put' | 'get', Readonly<Hedger['outcomes']>> {
    return { put: this.#put.outcomes, get: this.#get.outcomes };
  }

  put(key: string, body: readonly Uint8Array[], options: PutOptions = {}): Promise<void> {
    // The second of two conditional writes would fail with EXISTS.
    if (options.ifAbsent === true) return this.#store.put(key, body, options);
    const bytes = body.reduce((sum, chunk) => sum + chunk.length, 0);
    return this.#put.run(bytes, options.signal, (signal) => this.#store.put(key, body, { signal }));
  }

  async get(key: string, range?: ObjectRange, options: RequestOptions = {}): Promise<Uint8Array> {
    if (range === undefined) return this.#store.get(key, range, options);
    const { start, length, into } = range;
    // The hedge reads into its own buffer, because the first request might still write to `into`.
    const bytes = await this.#get.run(length, options.signal, (signal, isHedge) =>
      this.#store.get(key, isHedge ? { start, length } : range, { signal }),
    );
    if (into === undefined || bytes.buffer === into.buffer) return bytes;
    into.set(bytes);
    return into.subarray(0, bytes.length);
  }

  remove(keys: readonly string[]): Promise<void> {
    return this.#store.remove(keys);
  }

  list(prefix: string, after?: string): Promise<readonly StoredObject[]> {
    return this.#store.list(prefix, after);
  }

  close(): void {
    this.#store.close();
  }

  collect(out: BrokerCollection): void {
    for (const [operation, outcomes] of Object.entries(this.hedges))
      for (const [outcome, count] of Object.entries(outcomes))
        out.set('moldau_objectstore_hedges_total', count, operation, outcome);
  }
}

/** The latencies of the most recent successful requests. */
class LatencyTracker {
  readonly #samples: number[][] = SIZE_CLASSES.map(() => []);

  record(bytes: number, ms: number): void {
    const samples = this.#samples[SIZE_CLASSES.findIndex((limit) => bytes <= limit)]!;
    if (samples.push(ms) > MAX_SAMPLES) samples.shift();
  }

  /**
   * Returns the time after which a request of this size is slow. Falls back to the samples of larger
   * requests, and returns undefined if there are too few of those as well.
   */
  slowAfterMs(bytes: number): number | undefined {
    const samples = this.#samples.find(({ length }, i) => bytes <= SIZE_CLASSES[i]! && length >= MIN_SAMPLES);
    if (samples === undefined) return undefined;
    const sorted = Float64Array.from(samples).toSorted();
    const quantile = (q: number): number => sorted[Math.floor(q * (sorted.length - 1))]!;
    return Math.max(quantile(SLOW_QUANTILE), SLOW_MEDIAN_FACTOR * quantile(0.5), MIN_HEDGE_DELAY_MS);
  }
}

/** Sends one of the two requests of an operation. */
type Send<Result> = (signal: AbortSignal, isHedge: boolean) => Promise<Result>;

/** Hedges the requests of one kind, such as PUT. */
class Hedger {
  readonly outcomes = { won: 0, lost: 0, skipped: 0 };
  readonly #clock: Clock;
  readonly #maxHedgesInFlight: number;
  readonly #latency = new LatencyTracker();
  #budget = MAX_HEDGE_BURST;
  #hedgesInFlight = 0;
  /** The number of requests that must succeed before the next hedge. */
  #successesNeeded = 0;

  constructor(clock: Clock, maxHedgesInFlight: number) {
    this.#maxHedgesInFlight = maxHedgesInFlight;
    this.#clock = clock;
  }

  async run<Result>(bytes: number, signal: AbortSignal | undefined, send: Send<Result>): Promise<Result> {
    const clock = this.#clock;
    const startMs = clock.monotonic();
    const first = new AbortController();
    const cancelFirst = (): void => first.abort();
    signal?.addEventListener('abort', cancelFirst);
    if (signal?.aborted === true) cancelFirst();
    let isSettled = false;
    let hedge:
      | { readonly controller: AbortController; readonly won: Promise<[Result] | undefined> }
      | undefined;
    const sendHedge = (): void => {
      if (isSettled || !this.#takeBudget()) return;
      const controller = new AbortController();
      const won = send(controller.signal, true).then(
        (result): [Result] => {
          cancelFirst();
          return [result];
        },
        () => undefined,
      );
      hedge = { controller, won };
    };
    const delayMs = this.#latency.slowAfterMs(bytes);
    // After the event loop was blocked, timers run before I/O. `defer` lets a waiting response come first.
    const timer = delayMs === undefined ? undefined : clock.setTimer(delayMs, () => clock.defer(sendHedge));
    const [outcome] = await Promise.allSettled([send(first.signal, false)]);
    isSettled = true;
    timer?.cancel();
    signal?.removeEventListener('abort', cancelFirst);
    let success: [Result] | undefined = outcome.status === 'fulfilled' ? [outcome.value] : undefined;
    if (hedge !== undefined) {
      hedge.controller.abort();
      const won = await hedge.won;
      this.#hedgesInFlight -= 1;
      this.outcomes[success === undefined && won !== undefined ? 'won' : 'lost'] += 1;
      if (success !== undefined) this.#successesNeeded = SUCCESSES_AFTER_LOST_HEDGE;
      success ??= won;
    }
    if (success === undefined) {
      const error: unknown = (outcome as PromiseRejectedResult).reason;
      if (error instanceof ObjectStoreError && error.code === 'UNAVAILABLE') this.#successesNeeded ||= 1;
      throw error;
    }
    this.#successesNeeded = Math.max(0, this.#successesNeeded - 1);
    this.#budget = Math.min(this.#budget + HEDGES_PER_SUCCESS, MAX_HEDGE_BURST);
    this.#latency.record(bytes, clock.monotonic() - startMs);
    return success[0];
  }

  #takeBudget(): boolean {
    if (this.#successesNeeded > 0 || this.#budget < 1 || this.#hedgesInFlight >= this.#maxHedgesInFlight) {
      this.outcomes.skipped += 1;
      return false;
    }
    this.#budget -= 1;
    this.#hedgesInFlight += 1;
    return true;
  }
}
